//! What all commands have in common: JSON and exit codes.

use crate::tools::{PROGRAM, SUPERUSER_CONFIG, run, start, tool};
use serde_json::Value;
use std::process::Command;

fn assert_camel_case(value: &Value, line: &str) {
    for (key, inner) in value.as_object().into_iter().flatten() {
        let is_camel =
            key.starts_with(char::is_lowercase) && key.chars().all(char::is_alphanumeric);
        assert!(is_camel, "`{line}` prints the key {key}");
        assert_camel_case(inner, line);
    }
    value.as_array().into_iter().flatten().for_each(|inner| assert_camel_case(inner, line));
}

#[test]
fn all_keys_of_json_are_in_camel_case() {
    let mut ensemble = start("S", SUPERUSER_CONFIG);
    let check = |command: &mut Command, line: &str| {
        let (_, output, errors) = run(command.args(line.split_whitespace()).arg("-ojson"));
        assert!(!output.is_empty(), "{command:?}: {errors}");
        for value in serde_json::Deserializer::from_str(&output).into_iter() {
            assert_camel_case(&value.unwrap(), line);
        }
    };
    check(&mut tool("top", &ensemble), "--once");
    check(&mut tool("doctor", &ensemble), "");
    for line in
        "create -p /a/b x,get -b /a/b,ls /,getAcl /,du,export /a,diff /a /,deleteall /a".split(',')
    {
        check(&mut tool("shell", &ensemble), line);
    }
    check(&mut tool("shell", &ensemble), "create /a");
    let deleted = run(tool("shell", &ensemble).args(["deleteall", "/a", "-ojson"])).1;
    let (_, zxid) = deleted.split_once("--at ").expect(&deleted);
    let at = format!("--at {}", zxid.split('"').next().unwrap());
    for (name, rest) in [("history", ""), ("get", &at), ("restore", &format!("{at} --yes"))] {
        let line = format!("/a --user super {rest}");
        check(tool(name, &ensemble).env("ZOOKEEPER_PASSWORD", "change-me"), &line);
    }
    ensemble.members[0].kill();
    let data = ensemble.members[0].dir.join("data");
    for line in [
        "snapshot verify .",
        "snapshot dump version-2/snapshot.0",
        "snapshot compare version-2/snapshot.0 version-2/snapshot.0",
        "txnlog dump .",
        "txnlog verify .",
        "txnlog compare . .",
        "archive list .",
        "archive restore . --at latest --data-dir ../restored",
        "purge --data-dir .",
    ] {
        check(Command::new(PROGRAM).current_dir(&data), line);
    }
}

#[test]
fn with_json_an_error_is_one_object_that_names_its_exit_code() {
    let ensemble = start("S", SUPERUSER_CONFIG);
    for (line, reason, expected) in [
        ("-o json shell get /missing --server SERVER --timeout 60", "NotFound", 4),
        ("-s SERVER shell whoami --user super --timeout 60 -ojson", "Denied", 5),
        ("top --admin 127.0.0.1:1 --output=json", "Unavailable", 6),
        ("snapshot -o json dump wrong-name", "Usage", 2),
        ("archive verify -o=json", "Usage", 2),
        ("unknown --output json", "Usage", 2),
    ] {
        let line = line.replace("SERVER", &ensemble.connect_string());
        let (code, output, errors) =
            run(Command::new(PROGRAM).args(line.split(' ')).env("ZOOKEEPER_PASSWORD", "wrong"));
        let error = &serde_json::from_str::<Value>(&errors).expect(&errors)["error"];
        assert_eq!((code, output.as_str()), (expected, ""), "{line}: {errors}");
        assert!(error["reason"] == reason && error["exitCode"] == code, "{errors}");
    }
}
