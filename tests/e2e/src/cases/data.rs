//! Writes with kazoo, and compares the data of all members.

use crate::suite::Suite;
use crate::wait::ensure;
use crate::writer::verify;
use harness::Outcome;
use std::fs::OpenOptions;
use std::io::Write;

/// An acknowledgement in the writer's journal, for a write that never happened.
const FALSE_EVENT: &str = r#"{"e":"ack","t":0,"seq":900000000,"op":"create","path":"c/n900000000","zxid":"0x7fffffff00000000"}"#;

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let ensemble = suite.ensemble()?;
    let mut writer = suite.start_writer(&ensemble, "data", 400)?;
    writer.wait_for_writes(600)?;
    let journal = writer.journal.clone();
    suite.stop_and_verify(writer, &ensemble)?;
    suite.begin_idle_period()?;

    // Tests the verification itself: it has to notice a missing write.
    OpenOptions::new()
        .append(true)
        .open(&journal)
        .and_then(|mut file| writeln!(file, "{FALSE_EVENT}"))
        .map_err(|error| format!("append to {}: {error}", journal.display()))?;
    match verify(&suite.environment, &journal, &ensemble.members, None) {
        Ok(_) => Err("the verification did not notice a missing write".to_owned()),
        Err(error) => {
            let mut pods = ensemble.pods().into_iter();
            ensure(pods.all(|pod| error.contains(&format!("{pod}: c/n900000000"))), || {
                format!("the verification failed for another reason: {error}")
            })
        }
    }
}
