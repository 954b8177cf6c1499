//! Answers the browser's requests.
//!
//! The body of a part begins with lines of progress, `THOUSANDTHS LABEL`. An empty line ends them, and HTML
//! follows. The body itself does the work, so that ends when the browser leaves the page.

use crate::address::Address;
use crate::ensembles::Ensembles;
use crate::guard::{Token, is_own};
use crate::pages;
use bytes::Bytes;
use futures::stream::{self, LocalBoxStream};
use futures::{FutureExt as _, StreamExt as _};
use http_body_util::StreamBody;
use hyper::body::{Frame, Incoming};
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::future::ready;
use std::rc::Rc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use zk_commands::text::printable;

const TEXT: &str = "text/plain; charset=utf-8";
const ASSETS: [(&str, &str, &str); 3] = [
    ("/console.css", "text/css; charset=utf-8", include_str!("../assets/console.css")),
    ("/console.js", "text/javascript; charset=utf-8", include_str!("../assets/console.js")),
    ("/icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];
const HEADERS: [(HeaderName, &str); 5] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::CACHE_CONTROL, "no-store"),
];
const PROGRESS_INTERVAL: Duration = Duration::from_millis(300);
/// The pause after a failed `accept`, such as for too many open files.
const ACCEPT_DELAY: Duration = Duration::from_millis(100);

type Body = StreamBody<LocalBoxStream<'static, Result<Frame<Bytes>, Infallible>>>;

/// Serves for ever.
pub(crate) async fn serve(listener: TcpListener, token: Token, ensembles: Rc<Ensembles>) {
    let token = Rc::new(token);
    loop {
        let Ok((connection, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_DELAY).await;
            continue;
        };
        let _only_delays_replies = connection.set_nodelay(true);
        let (token, ensembles) = (Rc::clone(&token), Rc::clone(&ensembles));
        let service = service_fn(move |request| {
            ready(Ok::<_, Infallible>(answer(&request, &token, &ensembles)))
        });
        let mut server = http1::Builder::new();
        server.timer(TokioTimer::new());
        tokio::task::spawn_local(server.serve_connection(TokioIo::new(connection), service));
    }
}

fn answer(request: &Request<Incoming>, token: &Token, ensembles: &Rc<Ensembles>) -> Response<Body> {
    let whole =
        |status, kind, text: String| respond(status, kind, stream::iter([text]).boxed_local());
    let refuse = |status, text: &str| whole(status, TEXT, text.to_owned());
    if !is_own(request.headers()) {
        return refuse(StatusCode::FORBIDDEN, "Open the console at 127.0.0.1 or localhost.");
    }
    if request.method() != Method::GET {
        return refuse(StatusCode::METHOD_NOT_ALLOWED, "The console only reads.");
    }
    if let Some((_, kind, text)) =
        ASSETS.into_iter().find(|(path, ..)| request.uri().path() == *path)
    {
        return whole(StatusCode::OK, kind, text.to_owned());
    }

    match Address::parse(request.uri()) {
        None => refuse(StatusCode::NOT_FOUND, "The console has no such page."),
        Some(address) if address.part.is_none() => {
            let frame = pages::frame(address, ensembles.has_fleet());
            whole(StatusCode::OK, "text/html; charset=utf-8", frame.into_string())
        }
        Some(address) if token.is_in(request.headers()) => {
            respond(StatusCode::OK, TEXT, stream_part(address, Rc::clone(ensembles)))
        }
        Some(_) => refuse(
            StatusCode::UNAUTHORIZED,
            "Open the address that the console has printed at its start. It changes with each start, \
             and this page then works again.",
        ),
    }
}

/// Lines of progress while the part is being read, and then the part.
fn stream_part(address: Address, ensembles: Rc<Ensembles>) -> LocalBoxStream<'static, String> {
    let (sender, progress) = watch::channel(("reading".to_owned(), 0));
    let work = async move { pages::part(address, &ensembles, sender).await }.boxed_local();
    let pieces = stream::unfold(Some((work, progress)), |state| async move {
        let (mut work, progress) = state?;
        Some(match tokio::time::timeout(PROGRESS_INTERVAL, &mut work).await {
            Ok(part) => (format!("\n{}", part.into_string()), None),
            Err(_) => {
                let (label, done) = progress.borrow().clone();
                (format!("{done} {}\n", printable(&label)), Some((work, progress)))
            }
        })
    });
    pieces.boxed_local()
}

fn respond(
    status: StatusCode,
    kind: &'static str,
    pieces: LocalBoxStream<'static, String>,
) -> Response<Body> {
    let frames = pieces.map(|piece| Ok(Frame::data(Bytes::from(piece))));
    let mut response = Response::new(StreamBody::new(frames.boxed_local()));
    *response.status_mut() = status;
    for (name, value) in HEADERS.into_iter().chain([(header::CONTENT_TYPE, kind)]) {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
