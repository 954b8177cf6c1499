//! Options and values that several commands have.

use clap::{Args, ValueEnum};
use zk_protocol::ids::{SessionId, Zxid};
use zk_protocol::moment::{InvalidMoment, Moment};

/// The format of results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// The option `--output`.
#[derive(Args)]
pub struct Printing {
    /// Output format.
    #[arg(short, long, value_enum, default_value = "text")]
    pub output: Output,
}

/// Parses a hexadecimal zxid, with or without `0x`.
pub fn zxid(text: &str) -> Result<Zxid, String> {
    let digits = text.strip_prefix("0x").unwrap_or(text);
    i64::from_str_radix(digits, 16)
        .map(Zxid)
        .map_err(|_| format!("`{text}` is not a zxid, a hexadecimal number such as 0x100000002"))
}

/// Parses a hexadecimal session id, with or without `0x`.
pub(crate) fn session(text: &str) -> Result<SessionId, String> {
    u64::from_str_radix(text.strip_prefix("0x").unwrap_or(text), 16)
        .map(|id| SessionId(id.cast_signed()))
        .map_err(|_| format!("`{text}` is not a session id, such as 0x1000a3f2c4d0007"))
}

/// Parses a moment. An age counts from now.
pub fn moment(text: &str) -> Result<Moment, InvalidMoment> {
    Moment::parse(text, zk_os::now())
}
