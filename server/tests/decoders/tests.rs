//! Runs the fuzz targets' functions on their corpus, on random bytes, and on the corpus with random
//! changes. They panic if a decoder panics or if a decoded value changes when it is encoded again.

use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, any, prop_assume};
use proptest::test_runner::TestRunner;
use std::fs;
use std::path::Path;

type Decoder = fn(&[u8]);

const TARGETS: [(&str, Decoder); 8] = [
    ("requests", crate::requests),
    ("transactions", crate::transactions),
    ("quorum", crate::quorum),
    ("snapshots", crate::snapshots),
    ("logs", crate::logs),
    ("credentials", crate::credentials),
    ("configuration", crate::configuration),
    ("kerberos", crate::kerberos),
];

/// A case is cheap, so these tests have ten times as many as `PROPTEST_CASES` says.
fn runner() -> TestRunner {
    TestRunner::new(ProptestConfig::with_cases(10 * ProptestConfig::default().cases))
}

fn corpus(target: &str) -> Vec<Vec<u8>> {
    let dir = Path::new("../../fuzz/corpus").join(target);
    let files = fs::read_dir(&dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display()));
    let mut paths: Vec<_> = files.map(|file| file.expect("a file of the corpus").path()).collect();
    paths.sort();
    assert!(!paths.is_empty(), "the corpus of {target} is empty");
    paths.iter().map(|path| fs::read(path).expect("a file of the corpus")).collect()
}

#[test]
fn no_input_of_the_corpus_makes_a_decoder_panic() {
    for (target, decode) in TARGETS {
        for bytes in corpus(target) {
            decode(&bytes);
        }
    }
}

#[test]
fn no_random_bytes_make_a_decoder_panic() {
    for (target, decode) in TARGETS {
        let mut runner = runner();
        runner
            .run(&vec(any::<u8>(), 0..512), |bytes| {
                decode(&bytes);
                Ok(())
            })
            .unwrap_or_else(|failure| panic!("{target}: {failure}"));
    }
}

#[test]
fn no_change_to_the_corpus_makes_a_decoder_panic() {
    for (target, decode) in TARGETS {
        let corpus = corpus(target);
        let damage = (
            any::<proptest::sample::Index>(),
            any::<proptest::sample::Index>(),
            any::<proptest::sample::Index>(),
            vec(any::<u8>(), 0..12),
        );
        let mut runner = runner();
        runner
            .run(&damage, |(index, from, to, replacement)| {
                let mut bytes = index.get(&corpus).clone();
                prop_assume!(!bytes.is_empty());
                let (from, to) = (from.index(bytes.len()), to.index(bytes.len() + 1));
                bytes.splice(from.min(to)..from.max(to).min(from.min(to) + 12), replacement);
                decode(&bytes);
                Ok(())
            })
            .unwrap_or_else(|failure| panic!("{target}: {failure}"));
    }
}
