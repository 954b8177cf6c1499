//! A unit that was written for Apache's server protects this one too.

use harness::wire::code;
use harness::{Client, Connect, Ensemble, Programs};

#[test]
fn a_login_that_a_variable_for_java_requires_is_required() {
    let options = "-Xmx1g -Dother.program=1 -Dzookeeper.enforce.auth.enabled=true \
                   -Dzookeeper.enforce.auth.schemes=digest";
    for name in ["SERVER_JVMFLAGS", "JVMFLAGS", "JAVA_OPTS", "KAFKA_OPTS", "JAVA_TOOL_OPTIONS"] {
        let programs = Programs::ours(env!("CARGO_BIN_EXE_zabra"));
        let mut server = Ensemble::configure(&programs, "S", "").unwrap();
        server.members[0].variables = vec![(name.into(), options.into())];
        server.start_all().unwrap();
        let mut client = Client::connect(server.members[0].client, &Connect::default()).unwrap();
        assert_ne!(client.create("/open", b"", 0).ok(), Some(code::OK), "{name}");
        assert!(!server.members[0].log().contains("other.program"));
    }
}
