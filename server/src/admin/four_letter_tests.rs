//! Limits of the four-letter words.

use super::{AdminContext, four_letter};
use std::sync::Arc;
use zk_frontend::ports::WordAnswer;
use zk_frontend::{Connection, Phase, Service, Serving, Settings};
use zk_tree::{Database, WatchMode};

const LONG: usize = 10_000;

fn service() -> AdminContext {
    let mut settings = Settings::default();
    settings.client.connection_bytes_max = 1 << 20;
    settings.output_bytes_max = 1 << 18;
    settings.client.max_client_cnxns = 0;
    settings.client.four_letter_words = vec!["*".to_owned()];
    let service = Service::new(settings, Database::new(), 0);
    service.start_serving(Serving::Follower);
    AdminContext::new(service)
}

fn watcher(service: &Service, path: &str) -> Arc<Connection> {
    let connection = service.accept(([127, 0, 0, 1], 1).into()).unwrap();
    connection.state.lock().phase = Phase::Open;
    service.watches.lock().add(path, connection.id, WatchMode::Persistent).unwrap();
    connection
}

#[tokio::test]
async fn slow_words_wait_for_a_permit_and_only_listings_keep_theirs() {
    let context = Arc::new(service());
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
    let service = service();
    let long = format!("/{}", "x".repeat(LONG));
    let _few: Vec<_> = (0..10).map(|_| watcher(&service, &long)).collect();
    let page = four_letter::execute(&service, "wchc", &[]);
    assert!(page.len() > 10 * LONG, "{page}");
    let _many: Vec<_> = (0..100).map(|_| watcher(&service, &long)).collect();
    let page = four_letter::execute(&service, "wchc", &[]);
    assert!(page.len() < LONG, "{} bytes", page.len());
    assert!(four_letter::execute(&service, "wchp", &[]).len() > LONG);
}

#[test]
fn mntr_has_all_metrics_named_in_the_document_on_limits() {
    let mntr = four_letter::execute(&service(), "mntr", &[]);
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
