//! Errors of libraries as text for logs and status.

use std::error::Error;
use std::iter;

/// The error and its causes. hyper's own text names only the step that failed, and kube's has a dump
/// of the API server's answer.
pub(crate) fn describe(error: &(dyn Error + 'static)) -> String {
    if let Some(kube::Error::Api(status)) = error.downcast_ref() {
        return format!("{} ({} {})", status.message, status.code, status.reason);
    }
    let mut text = error.to_string();
    for cause in iter::successors(error.source(), |&cause| cause.source()) {
        let cause = cause.to_string();
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    #[derive(Debug, thiserror::Error)]
    #[error("client error (Connect)")]
    struct Connect(#[source] io::Error);

    #[test]
    fn each_cause_is_named_once() {
        let error = kube::Error::Service(Box::new(Connect(io::ErrorKind::TimedOut.into())));
        let expected = "ServiceError: client error (Connect): timed out";
        assert_eq!(describe(&error), expected);
    }
}
