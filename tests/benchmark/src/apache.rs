//! The best settings that we know for Apache's server. `docs/inside/performance.md` explains them.

/// For all measurements. The harness chooses options for a quick start, which the first ones revoke.
pub(crate) const JVM_OPTIONS: [&str; 6] = [
    "-XX:-UseSerialGC",
    "-XX:TieredStopAtLevel=4",
    "-XX:+UseParallelGC",
    "-Xmx2g",
    // The warm-up would miss the CPU time of a compiler thread that has ended.
    "-XX:-UseDynamicNumberOfCompilerThreads",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
];

pub(crate) const NETTY: &str =
    "-Dzookeeper.serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory";

/// On two cores, the default network layer is faster without worker threads.
pub(crate) const NO_WORKERS: [&str; 2] =
    ["-Dzookeeper.nio.numWorkerThreads=0", "-Dzookeeper.commitProcessor.numWorkerThreads=0"];

/// Lines of `zoo.cfg` in the comparison. A silent leader is noticed after 1.25 s, as by Zabra. The
/// other timeouts are those of a tick of 2 s.
pub(crate) const COMPARISON_CONFIG: &str = "tickTime=250\nsyncLimit=5\ninitLimit=80\n\
    maxSessionTimeout=40000\nsnapCount=400000\n\
    metricsProvider.className=org.apache.zookeeper.metrics.impl.NullMetricsProvider\n";

/// Further options in the comparison.
pub(crate) const COMPARISON_OPTIONS: &[&str] = &[
    "-Xms1g",
    "-Xmx1g",
    // Each connection that a member refuses during an election is a warning with a stack trace.
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
];

/// Added to those with [`NETTY`], for batches and fail-overs. They slow ordinary loads down.
pub(crate) const BATCH_AND_FAIL_OVER_OPTIONS: &[&str] = &[
    "-Dzookeeper.commitProcessor.numWorkerThreads=0",
    // A follower forwards several requests in one packet, and they skip the leader's queue.
    "-Dzookeeper.learner.asyncSending=true",
    "-Dzookeeper.forward_learner_requests_to_commit_processor_disabled=true",
    "-Dzookeeper.commitProcessor.maxCommitBatchSize=64",
    // A follower dials the winner of an election five times. If the winner is later than that, it
    // would wait for `initLimit`. Source: `Learner.java` connectToLeader, ZOOKEEPER-3109.
    "-Dzookeeper.leaderConnectDelayDuringRetryMs=250",
    "-Dzookeeper.leader.maxTimeToWaitForEpoch=500",
    // A member reads its last log file before it votes. Source: `ZKDatabase.java` fastForwardDataBase.
    "-Dzookeeper.txnLogSizeLimitInKb=2048",
];

/// The values of `zoo.cfg` that the benchmark would otherwise replace.
pub(crate) const DEFAULT_CONFIG: &str =
    "snapCount=100000\nsnapSizeLimitInKb=4194304\nglobalOutstandingLimit=1000\n";

/// After [`JVM_OPTIONS`]: the JVM's own choice of a collector, and the heap of `zkEnv.sh`.
pub(crate) const DEFAULT_OPTIONS: &[&str] = &["-XX:-UseParallelGC", "-Xmx1000m"];
