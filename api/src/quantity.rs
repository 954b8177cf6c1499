//! Kubernetes' quantities, such as `100Mi`.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;

/// The size that a claim requests.
pub fn requested_size(claim: &PersistentVolumeClaim) -> Option<&str> {
    Some(&claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?.get("storage")?.0)
}

/// Parses a Kubernetes quantity into thousandths: `1.5` gives 1500. None for an unknown suffix, or
/// for a number that is malformed or too large.
pub fn parse_quantity(text: &str) -> Option<i128> {
    let split = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, suffix) = text.split_at(split);
    let factor: i128 = match suffix {
        "m" => 1,
        "" => 1000,
        "k" => 1_000_000,
        "M" => 1_000_000_000,
        "G" => 1_000_000_000_000,
        "T" => 1_000_000_000_000_000,
        "P" => 1_000_000_000_000_000_000,
        "Ki" => 1000 << 10,
        "Mi" => 1000 << 20,
        "Gi" => 1000 << 30,
        "Ti" => 1000 << 40,
        "Pi" => 1000 << 50,
        _ => {
            let exponent: u32 = suffix.strip_prefix(['e', 'E'])?.parse().ok()?;
            (exponent <= 18).then(|| 1000 * 10_i128.pow(exponent))?
        }
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.len() + fraction.len() > 18 || whole.is_empty() {
        return None;
    }
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    Some(digits.checked_mul(factor)? / 10_i128.pow(u32::try_from(fraction.len()).ok()?))
}

/// Parses a Kubernetes quantity into whole bytes. None if it is invalid, below one byte, or too
/// large.
pub fn parse_bytes(text: &str) -> Option<i64> {
    i64::try_from(parse_quantity(text)? / 1000).ok().filter(|bytes| *bytes > 0)
}
