//! The whole controller, with its watches and its queue, and many ensembles. All times are simulated.

pub(crate) mod usage;

use crate::reconcile::fake_api::fleet::{Fleet, LATENCY, Server};
use crate::reconcile::fake_api::{path, pod_path};
use crate::reconcile::test_cluster::{CLUSTER, TestCluster};
use futures::FutureExt;
use futures::future::join_all;
use http::Method;
use serde_json::json;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use usage::{operator_cpu, take_heap};
use zabra_operator::controller;

const SECOND: Duration = Duration::from_secs(1);

/// Runs a new operator until `work` is done.
async fn with_operator(fleet: &Fleet, work: impl Future<Output = ()>) {
    let (stop, stopped) = oneshot::channel::<()>();
    let operator = Arc::new(fleet.new_operator());
    let running = tokio::spawn(controller::run(operator, &[], &[], stopped.map(drop)));
    work.await;
    drop(stop);
    running.await.expect("the controller does not panic");
}

async fn wait_until(fleet: &Fleet, step: Duration, is_done: impl Fn(&mut Server) -> bool) {
    let begun = Instant::now();
    while !fleet.with(&is_done) {
        assert!(begun.elapsed() < 3600 * SECOND, "not done after an hour");
        sleep(step).await;
    }
}

/// Waits until these ensembles are Ready, and the operator has stopped reading objects.
async fn settle(fleet: &Fleet, ensembles: Range<usize>) {
    let is_ready = |cluster: &TestCluster| {
        cluster.resource().status.is_some_and(|status| {
            let generation = cluster.object(CLUSTER)["metadata"]["generation"].clone();
            json!(status.observed_generation) == generation
                && cluster.is_true("Ready")
                && !cluster.is_true("Progressing")
        })
    };
    for index in ensembles {
        wait_until(fleet, SECOND, |server| is_ready(server.cluster(index))).await;
    }
    loop {
        let requests = request_count(fleet);
        sleep(2 * SECOND).await;
        if request_count(fleet) == requests {
            return;
        }
    }
}

fn request_count(fleet: &Fleet) -> usize {
    fleet.with(|server| server.requests.len())
}

fn change_all(fleet: &Fleet, ensembles: Range<usize>, change: impl Fn(&TestCluster)) {
    fleet.with(|server| ensembles.for_each(|index| server.change(index, &change)));
}

fn start_rollout(cluster: &TestCluster) {
    cluster.set("config", json!({"snapCount": 5000}));
}

fn isolate_member(cluster: &TestCluster) {
    cluster.state().unreachable.insert(1);
    cluster.state().update(&pod_path(0), |_| {});
}

/// Deletes an ensemble's Service. Returns the time until it exists again.
async fn repair(fleet: &Fleet, index: usize) -> Duration {
    let (begun, service) = (Instant::now(), path("services", "demo-client"));
    change_all(fleet, index..index + 1, |cluster| {
        cluster.state().objects.remove(&service).expect("the Service exists");
    });
    let exists = |server: &mut Server| server.cluster(index).state().objects.contains_key(&service);
    wait_until(fleet, 5 * LATENCY, exists).await;
    begun.elapsed()
}

/// The ensembles whose passes began before the operator's first write.
fn read_before_first_write(fleet: &Fleet) -> BTreeSet<usize> {
    fleet.with(|server| {
        let reads = server.requests.iter().take_while(|(_, method)| method == Method::GET);
        reads.filter_map(|(index, _)| *index).collect()
    })
}

#[tokio::test(start_paused = true)]
async fn a_repair_does_not_wait_for_the_rollouts_of_other_ensembles() {
    let fleet = Fleet::new(18);
    with_operator(&fleet, async {
        settle(&fleet, 0..18).await;
        fleet.with(|server| server.requests.clear());
        change_all(&fleet, 0..17, start_rollout);
        sleep(LATENCY).await;
        repair(&fleet, 17).await;
        // Sixteen rollouts and the repair have begun. The last rollout waits for a slot.
        let begun = read_before_first_write(&fleet);
        assert!(begun.contains(&17) && begun.len() == 17, "{begun:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn passes_that_wait_for_unreachable_members_do_not_delay_the_next_pass() {
    let fleet = Fleet::new(18);
    with_operator(&fleet, async {
        settle(&fleet, 0..18).await;
        fleet.with(|server| server.requests.clear());
        change_all(&fleet, 0..18, isolate_member);
        sleep(3 * SECOND).await;
        // Each pass writes the status after its member's timeout.
        assert_eq!(read_before_first_write(&fleet), (0..18).collect());
    })
    .await;
}

/// Prints a row of the table for `work`, which returns the delays of its repairs.
async fn measure(fleet: &Fleet, name: &str, work: impl Future<Output = [Vec<Duration>; 2]>) {
    let (begun, cpu, requests) = (Instant::now(), operator_cpu(), request_count(fleet));
    take_heap();
    let [idle, affected] = work.await.map(|mut delays| {
        delays.sort();
        let median_and_longest = delays.get(delays.len() / 2).zip(delays.last());
        median_and_longest.map_or(String::new(), |(median, longest)| {
            format!("{:.1} s, {:.1} s", median.as_secs_f64(), longest.as_secs_f64())
        })
    });
    let (seconds, cpu) = (begun.elapsed().as_secs_f64(), (operator_cpu() - cpu).as_secs_f64());
    let rate = (request_count(fleet) - requests) as f64 / seconds;
    let [heap, peak] = <[isize; 2]>::from(take_heap()).map(|bytes| bytes as f64 / 1024.0 / 1024.0);
    println!(
        "| {name} | {seconds:.0} s | {cpu:.1} s | {rate:.1} | {heap:.1} MiB, {peak:.1} MiB | {idle} | {affected} |"
    );
}

/// Repairs ten of each group of ensembles, one every three seconds.
async fn repair_some(fleet: &Fleet, groups: [Range<usize>; 2]) -> [Vec<Duration>; 2] {
    let [one, other] = groups.map(|group| {
        join_all(group.zip(0..10).map(async |(index, turn)| {
            sleep(SECOND + 3 * turn * SECOND).await;
            repair(fleet, index).await
        }))
    });
    futures::join!(one, other).into()
}

#[tokio::test(start_paused = true)]
#[ignore = "needs minutes of CPU time: a benchmark"]
async fn benchmark() {
    let size = std::env::var("FLEET_SIZE").map_or(1000, |size| size.parse().expect("a number"));
    let (fleet, part) = (Fleet::new(size), (size - 20).min(200));
    fleet.with(|server| server.charged_cpu = Some(Duration::ZERO));
    println!(
        "| {size} ensembles | duration | CPU time | API requests per second | heap: end, peak \
         | repair of an idle ensemble: median, longest | of an affected one |\n|{}",
        " --- |".repeat(7)
    );
    let settled = || settle(&fleet, 0..size).map(|()| Default::default());
    with_operator(&fleet, measure(&fleet, "all are created", settled())).await;
    // From now on, the pods of the affected ensembles take time to restart.
    change_all(&fleet, 0..part, |cluster| {
        cluster.state().delays();
        (0..10).for_each(|_| cluster.state().run_controllers());
    });
    with_operator(&fleet, async {
        measure(&fleet, "the operator restarts", settled()).await;
        // Long enough to read all objects of each ensemble again.
        let idle = sleep(4000 * SECOND).map(|()| Default::default());
        measure(&fleet, "all are idle", idle).await;
        let failure = async {
            change_all(&fleet, 0..part, isolate_member);
            let repairs = repair_some(&fleet, [part..size, 0..part]);
            futures::join!(repairs, sleep(60 * SECOND)).0
        };
        measure(&fleet, &format!("{part} have an unreachable member"), failure).await;
        change_all(&fleet, 0..part, |cluster| cluster.state().unreachable.clear());
        settled().await;
        let rollouts = async {
            change_all(&fleet, 0..part, start_rollout);
            let delays = repair_some(&fleet, [part + 10..size, 0..part]).await;
            settle(&fleet, 0..part).await;
            delays
        };
        measure(&fleet, &format!("{part} restart their members"), rollouts).await;
        change_all(&fleet, 0..part, |cluster| cluster.assert_restarts(3));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_operator_stops_although_it_has_not_listed_the_clusters_yet() {
    let fleet = Fleet::new(1);
    let stopped = with_operator(&fleet, sleep(LATENCY / 2));
    tokio::time::timeout(60 * SECOND, stopped).await.expect("the operator stops");
}
