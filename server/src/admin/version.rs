//! The version that the server reports.

pub use zk_admin_api::member::VERSION;

/// [`VERSION`] with the date that `build.rs` sets. Some clients parse it only in the form that Java
/// used until 3.5 (MM/DD/YYYY and GMT).
#[must_use]
pub fn full_version() -> String {
    let seconds = env!("BUILD_TIME").parse().unwrap_or_default();
    let built = jiff::Timestamp::from_second(seconds).unwrap_or_default();
    format!("{VERSION}, built on {}", built.strftime("%m/%d/%Y %H:%M GMT"))
}
