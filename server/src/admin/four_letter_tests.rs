//! Limits of the four-letter words.

use super::{AdminContext, four_letter};
use std::sync::Arc;
use zk_frontend::ports::WordAnswer;
use zk_frontend::testing::{new_frontend, open_connection};
use zk_frontend::{FrontendConfig, Serving};
use zk_protocol::ids::SessionId;
use zk_tree::WatchMode;

const LONG: usize = 10_000;

fn context() -> AdminContext {
    let mut config = FrontendConfig::default();
    config.client.connection_bytes_max = 1 << 20;
    config.client.max_client_cnxns = 0;
    config.client.four_letter_words = vec!["*".to_owned()];
    let frontend = new_frontend(config);
    frontend.start_serving(Serving::Follower);
    AdminContext::new(frontend)
}

fn add_watchers(context: &AdminContext, count: usize, path: &str) {
    for _ in 0..count {
        let conn = open_connection(&context.frontend, SessionId(0)).id;
        context.frontend.replica.watches().add(path, conn, WatchMode::Persistent);
    }
}

#[tokio::test]
async fn slow_words_wait_for_a_permit_and_only_listings_keep_theirs() {
    let context = Arc::new(context());
    let handler = four_letter::handler(Arc::clone(&context));
    let words = [("cons", &context.listing_word_permits), ("dirs", &context.slow_word_permits)];
    for (word, permits) in words {
        permits.forget_permits(permits.available_permits());
        let Some(WordAnswer::Slow(mut answer)) = handler(word.as_bytes()) else {
            panic!("{word} is answered on the connection's thread");
        };
        assert!(futures::poll!(&mut answer).is_pending());
        permits.add_permits(1);
        assert_eq!(permits.available_permits(), 0);
        let (text, permit) = answer.await;
        assert_eq!(text, four_letter::execute(&context, word, &[]));
        assert_eq!(permit.is_some(), word == "cons");
    }
}

#[test]
fn a_list_of_paths_is_omitted_if_it_is_far_longer_than_the_stored_paths() {
    let context = context();
    let long = format!("/{}", "x".repeat(LONG));
    add_watchers(&context, 10, &long);
    let page = four_letter::execute(&context, "wchc", &[]);
    assert!(page.len() > 10 * LONG, "{page}");
    add_watchers(&context, 100, &long);
    let page = four_letter::execute(&context, "wchc", &[]);
    assert!(page.len() < LONG, "{} bytes", page.len());
    assert!(four_letter::execute(&context, "wchp", &[]).len() > LONG);
}

#[test]
fn mntr_has_all_metrics_named_in_the_document_on_limits() {
    let mntr = four_letter::execute(&context(), "mntr", &[]);
    let page = include_str!("../../../docs/reference/limits.md");
    let rows = page.lines().filter(|line| line.starts_with('|'));
    // The last cell; the page's other tables have no metrics there.
    let cells = rows.filter_map(|row| row.trim_end_matches([' ', '|']).rsplit('|').next());
    let names = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    let is_metric = |name: &&str| name.chars().all(|c| c.is_ascii_lowercase() || c == '_');
    let names: Vec<_> = names.filter(is_metric).collect();
    assert!(names.len() >= 7, "{names:?}");
    for name in names {
        assert!(mntr.contains(&format!("zk_{name}\t")), "{name}");
    }
}
