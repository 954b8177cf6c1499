//! Credentials and access control lists.

use super::*;

fn auth(scheme: &str, credentials: &[u8]) -> Vec<u8> {
    let mut body = Encoder::default();
    body.int(0).string(scheme).buffer(credentials);
    request(xid::AUTH, op::AUTH, &body.0)
}

fn create_with_acl(xid: i32, path: &str, data: &[u8], acl: &[(i32, &str, &str)]) -> Vec<u8> {
    let mut body = Encoder::default();
    body.string(path).buffer(data).acl(acl).int(0);
    request(xid, op::CREATE, &body.0)
}

#[test]
fn digest_credentials_grant_access_and_hashes_are_masked_for_other_clients() {
    with_server(config(), |server| {
        let mut owner = connect(server);
        let mut other = connect(server);
        let reply = owner.exchange_ok(&auth("digest", b"u:p"));
        assert_eq!((reply.xid, reply.zxid), (xid::AUTH, 0));
        let list = [(31, "auth", ""), (1, "world", "anyone")];
        owner.exchange_ok(&create_with_acl(1, "/masked", b"", &list));
        owner.exchange_ok(&create_with_acl(2, "/secret", b"s", &[(31, "auth", "")]));
        let get_acl = |xid| request(xid, op::GET_ACL, &Encoder::default().string("/masked").0);
        let digest_id = |reply: Reply| {
            let list = Decoder(&reply.body).acl().unwrap();
            let entry = list.into_iter().find(|(_, scheme, _)| scheme == "digest");
            entry.map(|(_, _, id)| id)
        };
        // Base64 of the SHA-1 of "u:p". Source: `DigestAuthenticationProvider.java` generateDigest.
        let hash = "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=";
        let seen_by_owner = digest_id(owner.exchange_ok(&get_acl(3)));
        assert_eq!(seen_by_owner.as_deref(), Some(hash));
        let seen_by_other = digest_id(other.exchange_ok(&get_acl(1)));
        assert_eq!(seen_by_other.as_deref(), Some("u:x"));
        for (xid, op) in [(2, op::GET_DATA), (3, op::EXISTS), (4, op::GET_CHILDREN2)] {
            let refused = other.exchange(&read(xid, op, "/secret", true));
            assert_eq!((refused.error, refused.body.len()), (code::NO_AUTH, 0));
        }
        // A client that may not read the node gets no events of it either.
        let missing = other.exchange(&read(5, op::EXISTS, "/secret2", true));
        assert_eq!(missing.error, code::NO_NODE);
        owner.exchange_ok(&create_with_acl(4, "/secret2", b"", &[(31, "auth", "")]));
        assert_eq!(other.exchange(&ping()).xid, xid::PING);
        let reply = other.exchange(&auth("nonsense", b"x"));
        assert_eq!((reply.xid, reply.error), (xid::AUTH, code::AUTH_FAILED));
        assert_closed(&mut other.stream);
    });
}

#[test]
fn the_superuser_may_read_any_node() {
    let mut config = config();
    config.auth.super_digest = Some("super:gG7s8t3oDEtIqF6DM9LlI/R+9Ss=".to_owned());
    with_server(config, |server| {
        let mut owner = connect(server);
        owner.exchange_ok(&auth("digest", b"u:p"));
        owner.exchange_ok(&create_with_acl(1, "/s", b"s", &[(31, "auth", "")]));
        let mut superuser = connect(server);
        superuser.exchange_ok(&auth("digest", b"super:super"));
        superuser.exchange_ok(&read(1, op::GET_DATA, "/s", false));
    });
}
