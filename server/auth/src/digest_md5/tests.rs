use super::hash::{Login, Side};
use super::*;
use crate::{Credentials, Users};

const NONCE: &str = "DdqFVGjvs4mcQopLQRsnzDTztarrVOpTpiwpKDFN";

fn users() -> Users {
    let mut users = Users::default();
    users.insert("user", "pass");
    users
}

fn challenged() -> Exchange {
    let mut exchange = Exchange::new(CLIENT_REALM, NONCE.to_owned());
    exchange.respond(&users(), b"").expect("a challenge");
    exchange
}

/// The response of a client that knows the password.
fn response(nonce: &str, password: &str) -> String {
    let login = Login {
        name: "user",
        realm: "zk-sasl-md5",
        password,
        utf8: true,
        nonce: nonce.as_bytes(),
        cnonce: b"abc",
        nonce_count: b"00000001",
        digest_uri: b"zookeeper/zk-sasl-md5",
        authzid: None,
    };
    format!(
        "charset=utf-8,username=\"user\",realm=\"zk-sasl-md5\",nonce=\"{nonce}\",nc=00000001,\
         cnonce=\"abc\",digest-uri=\"zookeeper/zk-sasl-md5\",maxbuf=65536,response={},qop=auth",
        login.response_value(Side::Client)
    )
}

/// Source: the messages of the JDK's server (Java 17, `Sasl.createSaslServer`).
#[test]
fn the_challenge_and_the_rspauth_match_the_jdks() {
    let mut exchange = Exchange::new(CLIENT_REALM, NONCE.to_owned());
    assert_eq!(
        exchange.respond(&users(), b""),
        Ok(Reply::Challenge(
            format!("realm=\"zk-sasl-md5\",nonce=\"{NONCE}\",charset=utf-8,algorithm=md5-sess")
                .into_bytes()
        ))
    );
    assert_eq!(
        exchange.respond(&users(), response(NONCE, "pass").as_bytes()),
        Ok(Reply::Authenticated {
            user: "user".into(),
            message: b"rspauth=80b7b99f8b0b9d6c09807621ae44403c".to_vec(),
        })
    );
    assert_eq!(exchange.respond(&users(), b""), Err(LoginError::Finished));
}

#[test]
fn a_user_with_an_empty_password_cannot_log_in() {
    let users = Users::parse(b"user=");
    assert_eq!(
        challenged().respond(&users, response(NONCE, "").as_bytes()),
        Err(LoginError::EmptyPassword("user".into()))
    );
}

#[test]
fn a_wrong_password_or_an_unknown_user_fails_for_good() {
    let mut exchange = challenged();
    assert_eq!(
        exchange.respond(&users(), response(NONCE, "wrong").as_bytes()),
        Err(LoginError::WrongPassword("user".into()))
    );
    assert_eq!(
        exchange.respond(&users(), response(NONCE, "pass").as_bytes()),
        Err(LoginError::Finished)
    );
    let stranger = response(NONCE, "pass").replace("=\"user\"", "=\"other\"");
    assert_eq!(
        challenged().respond(&users(), stranger.as_bytes()),
        Err(LoginError::UnknownUser("other".into()))
    );
}

#[test]
fn a_response_to_another_challenge_is_refused() {
    let overheard = response("anothernonce", "pass");
    assert_eq!(
        challenged().respond(&users(), overheard.as_bytes()),
        Err(LoginError::WrongChallenge)
    );
    // Replacing the nonce does not help.
    let patched = overheard.replace("anothernonce", NONCE);
    assert_eq!(
        challenged().respond(&users(), patched.as_bytes()),
        Err(LoginError::WrongPassword("user".into()))
    );
}

/// The JDK's server (Java 17) also refuses each of them.
#[test]
fn other_services_realms_and_layers_are_refused() {
    for (from, to, wanted) in [
        ("=\"zk-sasl-md5\"", "=\"x\"", LoginError::Unsupported("another realm")),
        ("zookeeper/", "ldap/", LoginError::Unsupported("another service")),
        ("=auth", "=auth-int", LoginError::Unsupported("a security layer")),
        ("utf-8", "latin1", LoginError::Unsupported("another charset than utf-8")),
        ("username", "nickname", LoginError::Malformed("has no username")),
        ("cnonce", "cnoise", LoginError::Malformed("has no cnonce")),
        ("response", "respond", LoginError::Malformed("has no response")),
        ("nc=00000001", "nc=00000002", LoginError::WrongChallenge),
    ] {
        let message = response(NONCE, "pass").replacen(from, to, 1);
        let refused = challenged().respond(&users(), message.as_bytes());
        assert_eq!(refused, Err(wanted), "{from} {to}");
    }
    let long = format!("{},x=\"{}\"", response(NONCE, "pass"), "y".repeat(5000));
    assert_eq!(
        challenged().respond(&users(), long.as_bytes()),
        Err(LoginError::Malformed("is too long"))
    );
}

/// The JDK's server (Java 17) also accepts each of them.
#[test]
fn missing_optional_directives_and_other_spellings_are_accepted() {
    for (from, to) in [
        ("nc=00000001,", ""),
        (",qop=auth", ""),
        ("qop=auth", "qop=\"auth\""),
        ("charset=utf-8,", ""),
        ("username=\"user\"", "USERNAME=user"),
        (",", " ,, "),
    ] {
        let message = response(NONCE, "pass").replace(from, to);
        let reply = challenged().respond(&users(), message.as_bytes());
        assert!(matches!(reply, Ok(Reply::Authenticated { .. })), "{from} {to} {reply:?}");
    }
    // The URI is compared ignoring case, but hashed as it was sent.
    let login = Login {
        name: "user",
        realm: "zk-sasl-md5",
        password: "pass",
        utf8: true,
        nonce: NONCE.as_bytes(),
        cnonce: b"abc",
        nonce_count: b"00000001",
        digest_uri: b"ZooKeeper/ZK-sasl-md5",
        authzid: Some(b"super"),
    };
    let message = format!(
        "charset=utf-8,username=\"user\",realm=\"zk-sasl-md5\",nonce=\"{NONCE}\",cnonce=\"abc\",\
         digest-uri=\"ZooKeeper/ZK-sasl-md5\",authzid=\"super\",response={}",
        login.response_value(Side::Client)
    );
    match challenged().respond(&users(), message.as_bytes()) {
        Ok(Reply::Authenticated { user, .. }) => assert_eq!(user, "user", "the authzid is ignored"),
        other => panic!("{other:?}"),
    }
}

fn credentials(name: &str, password: &str) -> Credentials {
    Credentials { name: name.to_owned(), password: password.to_owned() }
}

/// A whole exchange between members. Returns how it ends at the server and at the client.
fn log_in(user: &str, password: &str) -> (Result<(), LoginError>, Result<(), ChallengeError>) {
    let mut exchange = Exchange::new(MEMBER_REALM, NONCE.to_owned());
    let Ok(Reply::Challenge(challenge)) = exchange.respond(&users(), b"") else {
        panic!("no challenge");
    };
    let response = Response::new(MEMBER_REALM, &credentials(user, password), "abc", &challenge);
    let response = response.unwrap();
    match exchange.respond(&users(), &response.message) {
        Ok(Reply::Authenticated { message, .. }) => (Ok(()), response.verify(&message)),
        Ok(Reply::Challenge(_)) => panic!("a second challenge"),
        // A server that does not know the password can only invent a proof.
        Err(error) => (Err(error), response.verify(b"rspauth=00")),
    }
}

#[test]
fn client_and_server_prove_to_each_other_that_they_know_the_password() {
    assert_eq!(log_in("user", "pass"), (Ok(()), Ok(())));
    for (user, password, refusal) in [
        ("user", "wrong", LoginError::WrongPassword("user".into())),
        ("other", "pass", LoginError::UnknownUser("other".into())),
        ("", "pass", LoginError::Malformed("has no username")),
    ] {
        let distrusted = ChallengeError::WrongServer(user.into());
        assert_eq!(log_in(user, password), (Err(refusal), Err(distrusted)));
    }
}

/// Source: the messages of the JDK's client (Java 17, `Sasl.createSaslClient`).
#[test]
fn the_response_matches_the_jdks() {
    let challenge =
        format!("realm=\"zk-quorum-sasl-md5\",nonce=\"{NONCE}\",charset=utf-8,algorithm=md5-sess");
    let credentials = credentials("user", "pass");
    let cnonce = "Lsi/d85RC0nRLAHyw3pkHAI5mJa5o0MsRlzvt/78";
    let response = Response::new(MEMBER_REALM, &credentials, cnonce, challenge.as_bytes());
    let expected = format!(
        "charset=utf-8,username=\"user\",realm=\"zk-quorum-sasl-md5\",nonce=\"{NONCE}\",nc=00000001,\
         cnonce=\"{cnonce}\",digest-uri=\"zookeeper-quorum/zk-quorum-sasl-md5\",maxbuf=65536,\
         response=e050a9b630f67d893dd1d6f625c37728,qop=auth,authzid=\"user\""
    );
    let message = response.unwrap().message;
    assert_eq!(String::from_utf8(message).unwrap(), expected);
}

#[test]
fn invalid_challenges_are_not_answered() {
    let credentials = credentials("user", "pass");
    for (challenge, problem) in [
        ("realm", "is not a list of directives"),
        ("realm=\"zk-sasl-md5\",nonce=\"a\"", "has another realm"),
        ("realm=\"zk-quorum-sasl-md5\"", "has no nonce"),
    ] {
        let response = Response::new(MEMBER_REALM, &credentials, "abc", challenge.as_bytes());
        assert_eq!(response.err(), Some(ChallengeError::Invalid(problem)));
    }
}

proptest::proptest! {
    #[test]
    fn no_message_makes_it_panic(bytes in proptest::collection::vec(proptest::num::u8::ANY, 0..200)) {
        let _ = challenged().respond(&users(), &bytes);
    }
}
