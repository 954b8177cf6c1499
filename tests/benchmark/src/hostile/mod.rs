//! What one hostile client costs all others: scenarios with an ensemble of three, each with a
//! writer at every member.

mod memory;
mod requests;
mod sessions;
mod trial;

use harness::{Client, Outcome, Programs};
use std::time::Duration;
use trial::{Costs, Trial};

/// What a scenario may cost the others.
#[derive(Clone, Copy, Debug)]
enum Limit {
    /// The longest time that a writer is without an acknowledged write, in milliseconds.
    GapMs(u64),
    /// The 99th percentile of the latency of writes, in milliseconds.
    WriteP99Ms(u64),
    /// The growth of a member's resident memory, in MiB.
    MemoryMib(u64),
}

impl Limit {
    fn holds(self, costs: &Costs) -> bool {
        match self {
            Limit::GapMs(limit) => costs.longest_gap <= Duration::from_millis(limit),
            Limit::WriteP99Ms(limit) => costs.write_p99 <= Duration::from_millis(limit),
            Limit::MemoryMib(limit) => costs.growth_bytes >> 20 <= limit,
        }
    }
}

impl std::fmt::Display for Limit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Limit::GapMs(limit) => write!(f, "gap {limit} ms"),
            Limit::WriteP99Ms(limit) => write!(f, "p99 {limit} ms"),
            Limit::MemoryMib(limit) => write!(f, "memory {limit} MiB"),
        }
    }
}

/// Connections that stay open until the costs are measured.
type Connections = Vec<Client>;

struct Scenario {
    name: &'static str,
    /// What the hostile client does.
    what: &'static str,
    limit: Limit,
    run: fn(&mut Trial) -> Outcome<Connections>,
}

const SCENARIOS: [Scenario; 13] = [
    Scenario {
        name: "nothing",
        what: "does nothing",
        limit: Limit::GapMs(100),
        run: requests::send_nothing,
    },
    Scenario {
        name: "reconfig",
        what: "sends a 1 MB `reconfig` without permission",
        limit: Limit::GapMs(100),
        run: requests::send_long_reconfigs,
    },
    Scenario {
        name: "acl",
        what: "sends a 1 MB access list in create and setACL",
        limit: Limit::GapMs(100),
        run: requests::send_long_access_lists,
    },
    Scenario {
        name: "expiry",
        what: "lets 19,500 sessions expire at once, one ephemeral each",
        limit: Limit::GapMs(250),
        run: sessions::expire_together,
    },
    Scenario {
        name: "close",
        what: "closes 19,500 sessions at once, one ephemeral each",
        limit: Limit::GapMs(250),
        run: sessions::close_together,
    },
    Scenario {
        name: "member",
        what: "has 19,500 sessions at a follower that is killed, and disconnects",
        limit: Limit::GapMs(250),
        run: sessions::lose_their_member,
    },
    Scenario {
        name: "nodes",
        what: "closes a session with 100,000 ephemerals",
        limit: Limit::GapMs(250),
        run: sessions::close_with_many_nodes,
    },
    Scenario {
        name: "addauth",
        what: "sends 1,000 `addauth` of 1 MB before any login",
        limit: Limit::MemoryMib(16),
        run: memory::add_long_identities,
    },
    Scenario {
        name: "watches",
        what: "sets 800 watches on missing paths of 1 MB each",
        // watchMaxBytes, and connectionMemoryMaxBytes for the requests that set them.
        limit: Limit::MemoryMib(128),
        run: memory::watch_long_paths,
    },
    Scenario {
        name: "unread-data",
        what: "requests data of 1 MB on 200 connections and never reads",
        limit: Limit::MemoryMib(256),
        run: memory::leave_data_unread,
    },
    Scenario {
        name: "unread-lists",
        what: "requests lists of 500,000 children on 200 connections and never reads",
        limit: Limit::MemoryMib(256),
        run: memory::leave_lists_unread,
    },
    Scenario {
        name: "unread-events",
        what: "watches long paths on 200 connections and never reads",
        limit: Limit::MemoryMib(256),
        run: memory::leave_events_unread,
    },
    Scenario {
        name: "lists",
        what: "lists 500,000 children in a loop",
        limit: Limit::WriteP99Ms(20),
        run: requests::list_in_a_loop,
    },
];

/// Runs the scenarios, or the one with this name.
pub(crate) fn run(programs: &Programs, only: Option<&str>) -> Outcome {
    let chosen: Vec<_> =
        SCENARIOS.iter().filter(|scenario| only.is_none_or(|only| only == scenario.name)).collect();
    if chosen.is_empty() {
        let names = SCENARIOS.map(|scenario| scenario.name).join(", ");
        return Err(format!("unknown scenario; the scenarios are {names}"));
    }
    println!("| one client | longest gap | write p99 | memory | limit | holds |");
    println!("| --- | --- | --- | --- | --- | --- |");
    for scenario in chosen {
        eprintln!("{}: {}", scenario.name, scenario.what);
        let mut trial = Trial::new(programs)?;
        let connections = (scenario.run)(&mut trial)?;
        let costs = trial.finish()?;
        drop(connections);
        println!(
            "| {} | {} ms | {} ms | {} MiB | {} | {} |",
            scenario.what,
            costs.longest_gap.as_millis(),
            costs.write_p99.as_millis(),
            costs.growth_bytes >> 20,
            scenario.limit,
            if scenario.limit.holds(&costs) { "yes" } else { "no" }
        );
    }
    Ok(())
}
