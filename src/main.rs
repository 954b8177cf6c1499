//! The program `zabra-operator`.

use clap::{Args, Parser, Subcommand};
use futures::FutureExt;
use k8s_openapi::jiff::Timestamp;
use std::collections::BTreeSet;
use std::future::Future;
use std::io::{IsTerminal, Write};
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::EnvFilter;
use zabra_operator::clients::Clients;
use zabra_operator::controller::{self, Operator};
use zabra_operator::lease::Election;
use zabra_operator::members::zookeeper::EnsembleClient;
use zabra_operator::metrics::Metrics;
use zabra_operator::observe::HttpMemberReader;
use zabra_operator::spec::OperatorSettings;
use zabra_operator::{crd, health, platform};
use zk_admin_api::api_group::DOMAIN;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Runs Zabra ensembles on Kubernetes and keeps their quorum.
#[derive(Parser)]
#[command(version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Reconcile ZooKeeperClusters until stopped.
    Run(Box<Run>),
    /// Print the CustomResourceDefinition as YAML.
    Crd,
    /// Print all fields of ZooKeeperCluster as Markdown.
    Reference,
}

#[derive(Args)]
struct Run {
    /// Namespaces to watch, separated by commas. Unset: all namespaces.
    #[arg(long, env = "WATCH_NAMESPACE", value_delimiter = ',')]
    watch_namespace: Vec<String>,
    /// More namespaces, in which only ZooKeeperUsers are watched.
    #[arg(long, env = "USER_NAMESPACE", value_delimiter = ',')]
    user_namespace: Vec<String>,
    /// Server image of clusters that do not set `spec.image`.
    #[arg(long, env = "DEFAULT_SERVER_IMAGE", default_value_t = format!("{DOMAIN}/zabra:{}", env!("CARGO_PKG_VERSION")))]
    default_image: String,
    /// DNS domain of the Kubernetes cluster.
    #[arg(long, env = "CLUSTER_DOMAIN", default_value = "cluster.local")]
    cluster_domain: String,
    /// How many clusters are updated at the same time after an upgrade of the operator. 0 turns
    /// automatic updates off.
    #[arg(long, env = "MAX_CONCURRENT_UPDATES", default_value_t = 1)]
    max_concurrent_updates: usize,
    /// Serve each ZookeeperCluster of zookeeper.pravega.io by a ZooKeeperCluster of the same name.
    #[arg(long, env = "SERVE_PRAVEGA")]
    serve_pravega: bool,
    /// Namespace of this operator. It holds the Lease for leader election. Unset: no election.
    #[arg(long, env = "POD_NAMESPACE")]
    operator_namespace: Option<String>,
    /// Label `app.kubernetes.io/name` of this operator's pods. Unset: the members' NetworkPolicy admits
    /// its whole namespace.
    #[arg(long, env = "POD_APP_NAME")]
    app_name: Option<String>,
    /// Name of this operator in the Lease and in Events.
    #[arg(long, env = "POD_NAME")]
    identity: Option<String>,
    /// Address that serves /metrics, /healthz and /readyz. `[::]` means all addresses, also IPv4.
    #[arg(long, env = "LISTEN", default_value = "[::]:8080")]
    listen: SocketAddr,
    /// Log format. Unset: text on a terminal, JSON elsewhere.
    #[arg(long, env = "LOG_FORMAT", value_enum)]
    log_format: Option<LogFormat>,
    /// Log filter, such as `info` or `zabra_operator=debug,warn`.
    #[arg(long, env = "LOG_LEVEL", default_value = "info")]
    log_level: String,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum LogFormat {
    Text,
    Json,
}

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("cannot print the CRD: {0}")]
    Yaml(#[from] serde_norway::Error),
    #[error("cannot write to standard output: {0}")]
    Print(std::io::Error),
    #[error("--log-level '{0}' is not a log filter. Try 'info'")]
    LogLevel(String),
    #[error("cannot start the async runtime: {0}")]
    Runtime(std::io::Error),
    #[error("cannot find the Kubernetes API server: {0}. Set KUBECONFIG, or run in a pod")]
    Cluster(Box<kube::Error>),
    #[error("cannot listen on {address}: {source}. Choose another address with --listen")]
    Listen { address: SocketAddr, source: std::io::Error },
    #[error("cannot install the signal handlers: {0}")]
    Signals(std::io::Error),
}

fn print(text: &str) -> Result<(), Failure> {
    std::io::stdout().write_all(text.as_bytes()).map_err(Failure::Print)
}

fn main() -> ExitCode {
    let result = match Cli::parse().command {
        Command::Crd => crd::definitions_yaml()
            .map_err(Failure::from)
            .and_then(|all| print(&all.map(|(_, yaml)| yaml).join("---\n"))),
        Command::Reference => print(&crd::reference()),
        // One thread: the operator is idle most of the time, and handing work to another thread
        // costs more than the work.
        Command::Run(run) => tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(Failure::Runtime)
            .and_then(|runtime| runtime.block_on(run_operator(*run))),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("zabra-operator: {failure}");
            ExitCode::FAILURE
        }
    }
}

fn init_logging(run: &Run) -> Result<(), Failure> {
    let filter =
        EnvFilter::try_new(&run.log_level).map_err(|_| Failure::LogLevel(run.log_level.clone()))?;
    let terminal = std::io::stderr().is_terminal();
    let format = run.log_format.unwrap_or(if terminal { LogFormat::Text } else { LogFormat::Json });
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        // Reporting a closed stderr on stderr would panic.
        .log_internal_errors(false)
        .with_writer(std::io::stderr);
    match format {
        LogFormat::Text => builder.with_ansi(terminal).init(),
        LogFormat::Json => builder.json().flatten_event(true).init(),
    }
    Ok(())
}

async fn kubernetes_clients() -> Result<Clients, kube::Error> {
    Clients::new(
        &kube::Config::infer().await.map_err(kube::Error::InferConfig)?,
        controller::READ_TIMEOUT,
    )
}

async fn run_operator(run: Run) -> Result<(), Failure> {
    init_logging(&run)?;
    let stop = stop_signal()?.shared();
    let clients = kubernetes_clients().await.map_err(|error| Failure::Cluster(Box::new(error)))?;
    let client = clients.patient.clone();
    let metrics = Arc::new(Metrics::default());
    let listener = health::bind(run.listen)
        .await
        .map_err(|source| Failure::Listen { address: run.listen, source })?;
    tokio::spawn(health::serve(listener, metrics.clone()));
    let assigns_user_ids = tokio::select! {
        () = stop.clone() => return Ok(()),
        found = platform::assigns_user_ids(&client) => found,
    };
    let settings = OperatorSettings {
        default_image: run.default_image.clone(),
        cluster_domain: run.cluster_domain.clone(),
        operator_namespace: run.operator_namespace.clone(),
        operator_app_name: run.app_name.clone().filter(|name| !name.is_empty()),
        max_concurrent_updates: run.max_concurrent_updates,
        assigns_user_ids,
        serves_pravega: run.serve_pravega,
    };
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        default_image = run.default_image,
        assigns_user_ids,
        "starting"
    );
    let [namespaces, user_namespaces] = [run.watch_namespace, run.user_namespace].map(|names| {
        // A variable may be set and empty.
        BTreeSet::from_iter(names).into_iter().filter(|name| !name.is_empty()).collect::<Vec<_>>()
    });

    // Each term begins without caches, because another operator may have worked in between.
    let work = async || {
        let operator = Arc::new(Operator::new(
            clients.clone(),
            settings.clone(),
            Arc::new(HttpMemberReader),
            Arc::new(EnsembleClient),
            metrics.clone(),
            run.identity.clone(),
            Arc::new(Timestamp::now),
        ));
        let _active = metrics.activate();
        controller::run(operator, &namespaces, &user_namespaces, stop.clone()).await;
    };
    match &run.operator_namespace {
        Some(namespace) => {
            let identity =
                run.identity.clone().unwrap_or_else(|| format!("process-{}", std::process::id()));
            Election::new(client.clone(), namespace, identity).lead(stop.clone(), work).await;
        }
        None => work().await,
    }
    Ok(())
}

/// Resolves at SIGTERM or SIGINT.
fn stop_signal() -> Result<impl Future<Output = ()> + Send + Sync + 'static, Failure> {
    let mut terminate = signal(SignalKind::terminate()).map_err(Failure::Signals)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Failure::Signals)?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        tracing::info!("stopping");
    })
}
