//! Election notifications. Source: `FastLeaderElection.java` buildMsg and WorkerReceiver.

use crate::consensus::{Notification, PeerState, Vote};
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::jute::{JuteError, Reader, Writer};
use zk_protocol::program::Program;

/// The form with the configuration, since ZooKeeper 3.5.
const VERSION: i32 = 2;
/// Length of the form without peer epoch.
const LEGACY_28: usize = 28;
/// Length of the form without version.
const LEGACY_40: usize = 40;

/// Separates the active configuration from the proposed one. Each line of the latter is a comment,
/// so Apache's members ignore it.
/// Source: `FastLeaderElection.java` WorkerReceiver, `QuorumPeer.java` configFromString.
const PROPOSED_MARKER: &str = "\n#proposed\n#";

/// Ends Zabra's notifications. Apache's members read nothing after the configuration, whose
/// text never ends with this byte. Source: `FastLeaderElection.java` WorkerReceiver.
const OUR_MARK: u8 = 1;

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

/// Encodes a notification as the body of an election frame.
#[must_use]
pub fn encode_notification(notification: &Notification) -> Vec<u8> {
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
    out.int(VERSION);
    if notification.proposed_text.is_empty() {
        out.string(&notification.config_text);
    } else {
        let proposed = notification.proposed_text.replace('\n', "\n#");
        out.string(&format!("{}{PROPOSED_MARKER}{proposed}", notification.config_text));
    }
    out.raw(&[OUR_MARK]);
    out.into_vec()
}

/// The server that has sent the body of an election frame.
#[must_use]
pub fn sender_program(body: &[u8]) -> Program {
    match body {
        _ if body.len() <= LEGACY_40 => Program::Apache34,
        [.., OUR_MARK] => Program::Ours,
        _ => Program::Apache,
    }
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

/// Decodes the body of an election frame, in the current form or one of the two older ones.
///
/// # Errors
/// [`NotificationError`].
pub fn decode_notification(body: &[u8]) -> Result<Notification, NotificationError> {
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
    Ok(Notification { state, vote, config_text, proposed_text })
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
        }
    }

    #[test]
    fn a_proposed_configuration_is_read_back_but_a_comment_to_apache_members() {
        let mut notification = sample();
        notification.proposed_text =
            "server.1=a:2888:3888:participant\nserver.2=b:2888:3888:participant\nversion=100000007"
                .into();
        let bytes = encode_notification(&notification);
        assert_eq!(decode_notification(&bytes).as_ref(), Ok(&notification));
        let text = std::str::from_utf8(&bytes[44..bytes.len() - 1]).unwrap();
        let read = |text| zk_protocol::server_list::Ensemble::parse(text).unwrap();
        assert_eq!(read(text), read(&notification.config_text));
        assert_eq!(read(text).members.len(), 1);
    }

    #[test]
    fn a_notification_is_read_back_as_written() {
        let bytes = encode_notification(&sample());
        assert_eq!(decode_notification(&bytes), Ok(sample()));
    }

    #[test]
    fn both_legacy_forms_are_read() {
        let bytes = encode_notification(&sample());
        let mut expected = sample();
        expected.config_text.clear();
        // The last 4 of the 40 bytes are ignored, as in Java.
        let mut forty = bytes[..36].to_vec();
        forty.extend([0; 4]);
        assert_eq!(decode_notification(&forty), Ok(expected.clone()));
        assert_eq!(decode_notification(&bytes[..28]), Ok(expected));
    }

    #[test]
    fn a_cut_notification_is_an_error_at_every_length() {
        let bytes = encode_notification(&sample());
        for end in (0..28).chain(41..bytes.len() - 1) {
            assert!(decode_notification(&bytes[..end]).is_err(), "{end}");
        }
    }
}
