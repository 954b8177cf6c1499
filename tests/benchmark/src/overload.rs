//! Ten times the writes that an ensemble can take. [`harness::overload`] describes the clients.

use crate::ensemble::configure;
use crate::options::{Options, no_match};
use harness::http::SUPER_DIGEST;
use harness::overload::{Overload, USERS};
use harness::{Memory, Outcome, Programs};
use std::time::Duration;

/// The default of both servers, which the other topics raise.
const CONFIG: &str = "globalOutstandingLimit=1000\n";
/// The budgets of a pod with 256 MiB.
const BUDGETS: &str = "connectionMemoryMaxBytes=33554432\ncommitLogMaxBytes=33554432\n";

/// An ensemble to overload.
#[derive(Clone, Copy)]
struct Subject {
    name: &'static str,
    layout: &'static str,
    is_shared: bool,
}

const SERVERS: [Subject; 3] = [
    Subject { name: "Zabra", layout: "SSS", is_shared: false },
    Subject { name: "Zabra, shared", layout: "SSS", is_shared: true },
    Subject { name: "Apache", layout: "JJJ", is_shared: false },
];

pub(crate) fn run(programs: &Programs, options: &Options) -> Outcome {
    let only = options.only.as_deref().unwrap_or_default();
    let selected: Vec<_> =
        SERVERS.into_iter().filter(|subject| subject.name.contains(only)).collect();
    if selected.is_empty() {
        return Err(no_match(&SERVERS.map(|subject| subject.name.to_owned())));
    }
    let users = USERS.map(|(key, password)| format!("{key}={password}\n")).concat();

    let runs = selected.repeat(options.runs);
    for (done, Subject { name, layout, is_shared }) in runs.iter().copied().enumerate() {
        eprintln!("overloading {name}; about {} min left", 2 * (runs.len() - done));
        let mut ensemble =
            configure(programs, layout, &[CONFIG, BUDGETS, SUPER_DIGEST, &users].concat())?;
        ensemble.start_all()?;
        let overload = Overload {
            members: ensemble.members.iter().map(|member| member.client).collect(),
            is_shared,
            writers: 60,
            peak_queue: 50,
            queue_max: 1000,
            value_bytes: 100,
            // The JVM compiles meanwhile.
            warm_up: Duration::from_secs(if ensemble.members[0].is_java() { 45 } else { 3 }),
        };
        let effects = overload.run()?;

        let mut peak_bytes = 0;
        for member in &ensemble.members {
            peak_bytes = member.memory_bytes(Memory::Peak)?.max(peak_bytes);
        }
        println!("{name}: {effects}; the largest member had {} MiB", peak_bytes >> 20);
    }
    Ok(())
}
