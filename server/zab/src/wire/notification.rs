//! Election notifications. Source: `FastLeaderElection.java` buildMsg and WorkerReceiver.

use crate::consensus::{Notification, PeerState, Reach, Vote};
use std::collections::BTreeSet;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::jute::{JuteError, Reader, Writer};

/// The form with the configuration, since ZooKeeper 3.5.
const VERSION: i32 = 2;
/// The form without it. Apache's server can't parse an empty configuration, and its thread for
/// elections would end. Source: `QuorumPeerConfig.java` parseDynamicConfig.
const VERSION_WITHOUT_CONFIG: i32 = 1;
/// Length of the form without peer epoch.
const LEGACY_28: usize = 28;
/// Length of the form without version.
const LEGACY_40: usize = 40;

/// Separates the active configuration from the proposed one. Each line of the latter is a comment,
/// so Apache's members ignore it.
/// Source: `FastLeaderElection.java` WorkerReceiver, `QuorumPeer.java` configFromString.
const PROPOSED_MARKER: &str = "\n#proposed\n#";

/// Why a notification is ignored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotificationError {
    /// It is too short, or contains an invalid length.
    #[error("a malformed election notification of {len} bytes: {source}")]
    Malformed {
        /// The notification's length in bytes.
        len: usize,
        /// The problem.
        source: JuteError,
    },
    /// An unknown peer state.
    #[error("an election notification with the unknown state {0}")]
    State(i32),
}

/// Encodes a notification as the body of an election frame. The sender's dialect and its reach
/// follow the configuration, where Apache's members stop reading. Source: `FastLeaderElection.java` WorkerReceiver.
#[must_use]
pub fn encode_notification(notification: &Notification, dialect: Dialect) -> Vec<u8> {
    let mut out = Writer::new();
    out.int(match notification.state {
        PeerState::Looking => 0,
        PeerState::Following => 1,
        PeerState::Leading => 2,
        PeerState::Observing => 3,
    });
    out.long(notification.vote.leader.0);
    out.long(notification.vote.zxid.0);
    out.long(notification.vote.round);
    out.long(notification.vote.peer_epoch.0);
    let Notification { config_text, proposed_text, .. } = notification;
    if !proposed_text.is_empty() {
        let proposed = proposed_text.replace('\n', "\n#");
        out.int(VERSION);
        out.string(&format!("{config_text}{PROPOSED_MARKER}{proposed}"));
    } else if !config_text.is_empty() {
        out.int(VERSION);
        out.string(config_text);
    } else {
        out.int(VERSION_WITHOUT_CONFIG);
    }
    if let Some(reach) = &notification.reach {
        out.nested(|announcement| dialect.write_announcement(announcement));
        write_reach(reach, &mut out);
    }
    out.into_vec()
}

fn write_reach(reach: &Reach, out: &mut Writer) {
    let (epoch, zxid) = reach.history;
    out.long(epoch.0);
    out.long(zxid.0);
    out.boolean(reach.can_lead);
    for ids in [&reach.can_follow, &reach.hears] {
        out.count(ids.len());
        ids.iter().for_each(|id| out.long(id.0));
    }
}

fn read_reach(input: &mut Reader<'_>) -> Result<Reach, JuteError> {
    let history = (Epoch(input.long()?), Zxid(input.long()?));
    let can_lead = input.boolean()?;
    let (can_follow, hears) = (read_ids(input)?, read_ids(input)?);
    Ok(Reach { history, can_follow, hears, can_lead })
}

fn read_ids(input: &mut Reader<'_>) -> Result<BTreeSet<ServerId>, JuteError> {
    (0..input.count()?).map(|_| input.long().map(ServerId)).collect()
}

/// Separates the active configuration from the proposed one, which may be empty.
fn split_texts(mut text: String) -> (String, String) {
    let Some(at) = text.find(PROPOSED_MARKER) else {
        return (text, String::new());
    };
    let proposed = text[at + PROPOSED_MARKER.len()..].replace("\n#", "\n");
    text.truncate(at);
    (text, proposed)
}

/// Decodes the body of an election frame, in the current form or one of the two older ones. Also
/// returns the sender's dialect.
///
/// # Errors
/// [`NotificationError`].
pub fn decode_notification(body: &[u8]) -> Result<(Notification, Dialect), NotificationError> {
    let malformed = |source| NotificationError::Malformed { len: body.len(), source };
    let mut input = Reader::new(body);
    let mut head = || -> Result<_, JuteError> {
        let state = input.int()?;
        let leader = ServerId(input.long()?);
        let zxid = Zxid(input.long()?);
        let round = input.long()?;
        let peer_epoch = if body.len() == LEGACY_28 { zxid.epoch() } else { Epoch(input.long()?) };
        let version = if body.len() <= LEGACY_40 { 0 } else { input.int()? };
        let config_text = if version >= VERSION { input.string()? } else { String::new() };
        let vote = Vote { leader, zxid, peer_epoch, round };
        Ok((state, vote, config_text))
    };
    let (state, vote, config_text) = head().map_err(malformed)?;
    let state = match state {
        0 => PeerState::Looking,
        1 => PeerState::Following,
        2 => PeerState::Leading,
        3 => PeerState::Observing,
        other => return Err(NotificationError::State(other)),
    };
    let (config_text, proposed_text) = split_texts(config_text);
    let dialect = if body.len() <= LEGACY_40 {
        Dialect::Apache34
    } else {
        input.buffer().ok().and_then(Dialect::read_announcement).unwrap_or(Dialect::Apache35)
    };
    let reach = if Dialect::OWN.common(dialect).is_apache() {
        None
    } else {
        Some(read_reach(&mut input).map_err(malformed)?)
    };
    Ok((Notification { state, vote, config_text, proposed_text, reach }, dialect))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Notification {
        Notification {
            state: PeerState::Following,
            vote: Vote {
                leader: ServerId(2),
                zxid: Zxid(0x5_0000_0007),
                peer_epoch: Epoch(5),
                round: 9,
            },
            config_text: "server.1=a:2888:3888:participant\nversion=0".into(),
            proposed_text: String::new(),
            reach: None,
        }
    }

    #[test]
    fn a_proposed_configuration_is_read_back_but_a_comment_to_apache_members() {
        let mut notification = sample();
        notification.proposed_text =
            "server.1=a:2888:3888:participant\nserver.2=b:2888:3888:participant\nversion=100000007"
                .into();
        let bytes = encode_notification(&notification, Dialect::Apache35);
        assert_eq!(decode_notification(&bytes).unwrap().0, notification);
        let text = std::str::from_utf8(&bytes[44..]).unwrap();
        let read = |text| zk_protocol::server_list::Ensemble::parse(text).unwrap();
        assert_eq!(read(text), read(&notification.config_text));
        assert_eq!(read(text).members.len(), 1);
    }

    #[test]
    fn a_notification_is_read_back_as_written() {
        let can_follow = [ServerId(1), ServerId(3)].into();
        let reach = Reach {
            history: (Epoch(5), Zxid(0x5_0000_0006)),
            can_follow,
            hears: [ServerId(4)].into(),
            can_lead: true,
        };
        for (reach, dialect) in [(None, Dialect::Apache35), (Some(reach), Dialect::OWN)] {
            let notification = Notification { reach, ..sample() };
            let bytes = encode_notification(&notification, dialect);
            assert_eq!(decode_notification(&bytes), Ok((notification, dialect)));
        }
    }

    #[test]
    fn a_notification_without_a_configuration_has_the_version_at_which_apache_reads_none() {
        let (can_follow, hears) = Default::default();
        let reach = Reach { history: (Epoch(1), Zxid(1)), can_follow, hears, can_lead: false };
        let notification =
            Notification { config_text: String::new(), reach: Some(reach), ..sample() };
        let bytes = encode_notification(&notification, Dialect::OWN);
        assert_eq!(bytes[36..40], VERSION_WITHOUT_CONFIG.to_be_bytes());
        assert_eq!(decode_notification(&bytes), Ok((notification, Dialect::OWN)));
    }

    #[test]
    fn both_legacy_forms_are_read() {
        let bytes = encode_notification(&sample(), Dialect::Apache35);
        let mut expected = sample();
        expected.config_text.clear();
        // The last 4 of the 40 bytes are ignored, as in Java.
        let mut forty = bytes[..36].to_vec();
        forty.extend([0; 4]);
        assert_eq!(decode_notification(&forty), Ok((expected.clone(), Dialect::Apache34)));
        assert_eq!(decode_notification(&bytes[..28]), Ok((expected, Dialect::Apache34)));
    }

    #[test]
    fn a_cut_notification_is_an_error_at_every_length() {
        let bytes = encode_notification(&sample(), Dialect::Apache35);
        for end in (0..28).chain(41..bytes.len()) {
            assert!(decode_notification(&bytes[..end]).is_err(), "{end}");
        }
    }
}
