//! Checks whether members may change from one server version to another.
//!
//! Versions are those of this project's releases. They come from the image's tag, or from the part
//! after the dash in a member's report: `3.9.5-0.1.0` has the protocol's version and ours.

use super::observed::Observed;
use crate::spec::RequestedCluster;
use std::fmt;
use zk_protocol::server_list::Role;

/// A version `major.minor.patch`.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct Version(u32, u32, u32);

impl fmt::Display for Version {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}.{}", self.0, self.1, self.2)
    }
}

fn parse(text: &str) -> Option<Version> {
    let mut numbers = text.trim_start_matches('v').split('.');
    let mut number = || numbers.next()?.parse().ok();
    let version = Version(number()?, number()?, number()?);
    numbers.next().is_none().then_some(version)
}

/// The version in an image's tag. None if the tag is no version.
pub(crate) fn of_image(image: &str) -> Option<Version> {
    let name = image.split('@').next()?.rsplit('/').next()?;
    let (_, tag) = name.split_once(':')?;
    // Builds of one version, such as `0.1.0-4f2a`, have the same disk format.
    parse(tag.split('-').next()?)
}

/// A requested version that may not follow the running one.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct UnsupportedVersion {
    /// The running version.
    pub from: Version,
    /// The requested version.
    pub to: Version,
    /// The running image, which stays.
    pub image: String,
    /// Whether the request comes from the spec, and not from this release of the operator.
    pub by_spec: bool,
}

impl fmt::Display for UnsupportedVersion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, image, .. } = self;
        let who = if self.by_spec {
            "spec.image asks for"
        } else {
            "this release of the operator installs"
        };
        let advice = if to < from {
            "a server reads only what the next release has written: restore a backup into a new cluster"
        } else {
            "go through every minor version in between, or stop the ensemble with replicas: 0 first"
        };
        write!(
            formatter,
            "{who} version {to} while {from} runs, so {image} stays: {advice}, or set \
             the annotation {}={to} to change the version anyway",
            crate::crd::names::ANNOTATION_ALLOW_VERSION
        )
    }
}

/// Members of neighbouring minor versions work together, in both directions. Every later version
/// opens the stored data, so a stopped ensemble may also skip versions.
fn is_supported(from: Version, to: Version, is_stopped: bool) -> bool {
    let are_neighbours = from.0 == to.0 && from.1.abs_diff(to.1) <= 1;
    are_neighbours || (is_stopped && to > from)
}

/// The requested version, if it may not follow the running one.
pub(crate) fn unsupported(
    cluster: &RequestedCluster,
    observed: &Observed,
) -> Option<UnsupportedVersion> {
    // A webhook may have changed the StatefulSet's image.
    let rendered = observed.objects.config.rendered.as_ref().and_then(|rendered| rendered.image());
    let image = rendered.or_else(|| observed.objects.voter_set()?.image.as_deref())?;
    if image == cluster.image {
        return None;
    }
    let to = of_image(&cluster.image)?;
    if cluster.allowed_version == Some(to.to_string()) {
        return None;
    }

    let is_stopped =
        observed.pods.is_empty() && observed.objects.pod_count(Role::Participant) == Some(0);
    // During a rolling restart, both running versions have to allow the change. The StatefulSet's image
    // stands for the members that do not report theirs.
    let reports = observed.reports.values().flatten();
    let running = reports.filter_map(|report| parse(report.version.rsplit_once('-')?.1));
    let mut versions = running.chain(of_image(image));
    let from = versions.find(|from| !is_supported(*from, to, is_stopped))?;
    Some(UnsupportedVersion {
        from,
        to,
        image: image.to_owned(),
        by_spec: cluster.spec.image.is_some(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tags_with_three_numbers_are_versions() {
        for (image, version) in [
            ("registry:5000/zookeeper:0.2.1", Some("0.2.1")),
            ("ensemble.dev/zabra:v1.2.3-ab", Some("1.2.3")),
            ("zookeeper", None),
            ("registry:5000/zookeeper", None),
            ("zookeeper:latest", None),
            ("zookeeper@sha256:00", None),
            ("registry:5000/zabra:0.4.0@sha256:00", Some("0.4.0")),
        ] {
            let parsed = of_image(image).map(|version| version.to_string());
            assert_eq!(parsed.as_deref(), version, "{image}");
        }
    }

    #[test]
    fn running_members_move_by_one_minor_version_and_stopped_ones_up_by_any_number() {
        for (from, to, while_running, while_stopped) in [
            ("0.2.0", "0.2.7", true, true),
            ("0.2.7", "0.2.0", true, true),
            ("0.2.7", "0.3.0", true, true),
            ("0.3.0", "0.2.9", true, true),
            ("0.2.0", "0.4.0", false, true),
            ("0.4.0", "0.2.0", false, false),
            ("0.9.0", "1.0.0", false, true),
        ] {
            let [old, new] = [from, to].map(|text| parse(text).expect("a version"));
            let found = [false, true].map(|is_stopped| is_supported(old, new, is_stopped));
            assert_eq!(found, [while_running, while_stopped], "{from} to {to}");
        }
    }
}
