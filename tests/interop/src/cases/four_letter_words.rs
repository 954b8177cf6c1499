//! Tools parse the answers to four-letter words, so both programs must give them the same form.

use super::{Case, swap_program};
use crate::connection::{expect, open};
use harness::wire::{code, create_mode::EPHEMERAL, op};
use harness::{Context, Encoder, Ensemble, Outcome, Server};
use std::collections::BTreeMap;

/// Those that reset counters come last. Source: `FourLetterCommands.java`.
const WORDS: [&str; 18] = [
    "conf",
    "cons",
    "dirs",
    "dump",
    "envi",
    "gtmk",
    "hash",
    "isro",
    "mntr",
    "ruok",
    "srvr",
    "stat",
    "wchc",
    "wchp",
    "wchs",
    "stmk\0\0\0\0\0\0\0\x02",
    "crst",
    "srst",
];

/// The forms of the lines, by the server's mode and the word.
type Answers = BTreeMap<(String, &'static str), Vec<String>>;

pub(super) fn cases() -> Vec<Case> {
    vec![
        Case::new("four-letter words of a standalone server".into(), "J", test)
            .with_config("standaloneEnabled=true\n")
            .short(),
        Case::new("four-letter words of members".into(), "SJs", test),
    ]
}

async fn test(ensemble: &mut Ensemble) -> Outcome<String> {
    let (mut ours, mut apaches) = (Answers::new(), Answers::new());
    for _ in 0..2 {
        ensemble.start_all()?;
        for server in &ensemble.members {
            ask_all(server, if server.is_java() { &mut apaches } else { &mut ours })?;
        }
        for server in &mut ensemble.members {
            server.kill();
            std::fs::remove_dir_all(server.dir.join("data/version-2")).context(&server)?;
            swap_program(server)?;
        }
    }
    let differing = apaches.iter().filter(|(key, lines)| ours.get(key) != Some(lines));
    let differences: Vec<_> = differing
        .map(|(key, lines)| format!("{key:?}\n  Java: {lines:?}\n  ours: {:?}", ours.get(key)))
        .collect();
    if !differences.is_empty() {
        return Err(differences.join("\n"));
    }
    Ok(format!("{} answers have the same form", apaches.len()))
}

fn ask_all(server: &Server, answers: &mut Answers) -> Outcome {
    let mut client = open(server)?;
    // `hash` has a line for every 128th transaction.
    for number in 0..128 {
        let created = client.create(&format!("/{}-{number}", server.id), b"", EPHEMERAL);
        expect(server, "create", created, code::OK)?;
    }
    let watched = client.ask(op::EXISTS, &Encoder::default().string("/").boolean(true).0);
    expect(server, "exists", watched.map(|reply| reply.error), code::OK)?;
    let mode = server.mode().ok_or_else(|| format!("{server} does not serve"))?;
    for word in WORDS {
        let answer = server.ask(word).ok_or_else(|| format!("{server} does not answer {word}"))?;
        let mut lines = Vec::new();
        for line in answer.split_inclusive('\n').filter_map(|line| form(word, line)) {
            if !lines.contains(&line) {
                lines.push(line);
            }
        }
        // Java's connections have no order.
        if matches!(word, "cons" | "mntr") {
            lines.sort();
        }
        answers.insert((mode.clone(), word), lines);
    }
    expect(server, "close", client.close(), code::OK)
}

/// A line without the values that may differ. `None` if only one program needs to have it.
fn form(word: &str, line: &str) -> Option<String> {
    let before = |separator| line.split(separator).next().map(str::to_owned);
    match word {
        "conf" if line.contains("MaxBytes=") => None,
        "conf" if !line.contains("Size=") => Some(line.to_owned()),
        "gtmk" | "wchs" => Some(line.to_owned()),
        "envi" => before('='),
        // The cases of `metrics` compare the names.
        "mntr" if line.starts_with("zk_server_state") || line.starts_with("zk_peer_state") => {
            Some(line.to_owned())
        }
        "mntr" => Some(format!("{:.3} in {} columns", line, line.split('\t').count())),
        "hash" => Some(mask_numbers(&format!("0x{line}"))),
        _ if line.starts_with("Zookeeper version: ") => {
            before('-').map(|version| mask_numbers(&version))
        }
        // The date has names, and Java's time zone.
        _ if line.contains(" expire at ") => {
            Some(format!("expiry in {} words", line.split(' ').count()))
        }
        _ => Some(mask_numbers(line)),
    }
}

/// Replaces each decimal number by `#`, and each hexadecimal one by `#x#`.
fn mask_numbers(line: &str) -> String {
    let mut masked = String::new();
    for letter in line.chars() {
        let is_hex = masked.ends_with("#x") || masked.ends_with("#x#");
        if !letter.is_digit(if is_hex { 16 } else { 10 }) {
            masked.push(letter);
        } else if !masked.ends_with('#') {
            masked.push('#');
        }
    }
    masked
}
