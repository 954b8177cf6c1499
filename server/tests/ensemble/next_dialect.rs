//! An ensemble rolls to a later build and back. That build is this source with `next_dialect.patch`. It has
//! one more version, capability and packet type: while all voters have the capability, its leader greets
//! its learners twice a tick.

mod full {
    use crate::ensemble::clients::connect;
    use crate::ensemble::start;
    use harness::{Ensemble, PATIENCE, Program, Server, Writers, wait_until};
    use std::thread::sleep;
    use std::time::Duration;
    use zookeeper_client::{Acls, CreateMode};

    const TICK: Duration = Duration::from_millis(200);
    const GREETED: &str = "the leader has sent a greeting";

    fn count_greetings(ensemble: &Ensemble) -> Vec<usize> {
        ensemble.members.iter().map(|member| member.log().matches(GREETED).count()).collect()
    }

    /// Waits as long as a leader would take for ten greetings.
    fn assert_no_greetings(ensemble: &Ensemble, writers: &Writers) {
        // A greeting may still be on its way to the log.
        sleep(TICK);
        let before = count_greetings(ensemble);
        sleep(5 * TICK);
        writers.wait_for_writes(10).unwrap();
        assert_eq!(count_greetings(ensemble), before);
    }

    fn wait_for_greetings(ensemble: &Ensemble) {
        let before = count_greetings(ensemble);
        let greeted = wait_until("a greeting of each follower", PATIENCE, || {
            let now = count_greetings(ensemble);
            ensemble.followers().iter().filter(|index| now[**index] > before[**index]).count() == 2
        });
        greeted.unwrap();
    }

    fn replace(ensemble: &mut Ensemble, index: usize, program: &Program) {
        ensemble.members[index].stop().unwrap();
        ensemble.members[index].program = program.clone();
        ensemble.start_all().unwrap();
    }

    fn assert_no_link_failed(member: &Server) {
        let log = member.log();
        let failure = log.lines().find(|line| line.contains("packet of type"));
        assert_eq!(failure, None, "{member}");
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs ZABRA_NEXT_SERVER; run `cargo xtask test full --only dialect`"]
    async fn a_new_capability_is_used_only_while_all_voters_have_it() {
        let next = Program::Ours(std::env::var_os("ZABRA_NEXT_SERVER").unwrap().into());
        let mut ensemble = start("SSS", &format!("tickTime={}\nsyncLimit=50\n", TICK.as_millis()));
        let this = ensemble.members[0].program.clone();
        let writers = Writers::on(&ensemble, 3, Duration::from_millis(2)).unwrap();
        let mut clients = Vec::new();
        for number in 0..6 {
            let (client, path) = (connect(ensemble.connect_string()).await, format!("/{number}"));
            let ephemeral = CreateMode::Ephemeral.with_acls(Acls::anyone_all());
            client.create(&path, b"", &ephemeral).await.unwrap();
            clients.push((client, path));
        }

        // The later build follows this one.
        ensemble.elect(2).unwrap();
        replace(&mut ensemble, 0, &next);
        replace(&mut ensemble, 1, &next);
        assert_no_greetings(&ensemble, &writers);

        // It leads this one. A voter that is down still counts.
        ensemble.elect(0).unwrap();
        assert_no_greetings(&ensemble, &writers);
        ensemble.members[2].stop().unwrap();
        assert_no_greetings(&ensemble, &writers);
        assert_eq!(count_greetings(&ensemble), [0; 3]);

        ensemble.members[2].program = next;
        ensemble.start_all().unwrap();
        wait_for_greetings(&ensemble);

        // The feature ends without a change of the leader, also for the follower that has it.
        let leader = ensemble.leader().unwrap();
        let followers = ensemble.followers();
        replace(&mut ensemble, followers[0], &this);
        assert_eq!(ensemble.leader(), Ok(leader));
        assert_no_greetings(&ensemble, &writers);
        for index in [leader, followers[1]] {
            replace(&mut ensemble, index, &this);
            assert_no_greetings(&ensemble, &writers);
        }

        println!("{}", writers.stop_and_check(&ensemble).unwrap());
        ensemble.members.iter().for_each(assert_no_link_failed);
        let reader = connect(ensemble.connect_string()).await;
        reader.sync("/").await.unwrap();
        for (client, path) in &clients {
            let owner = reader.check_stat(path).await.unwrap().map(|stat| stat.ephemeral_owner);
            assert_eq!(owner, Some(client.session_id().0), "{path}");
            assert!(!client.state().is_terminated(), "{path}");
        }
    }
}
