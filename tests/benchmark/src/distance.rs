//! Relays between members, which add the time of a network.

use harness::{Context, Delay, Ensemble, Outcome};
use std::net::{Ipv4Addr, TcpListener};

/// Returns the port of a relay to `port`.
pub(crate) fn relay_to(port: u16, delay: &Delay) -> Outcome<u16> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context("a relay")?;
    let address = listener.local_addr().context("a relay")?;
    delay.relay(listener, (Ipv4Addr::LOCALHOST, port).into());
    Ok(address.port())
}

/// Makes each member reach a leader through a relay. Elections do not pass one.
pub(crate) fn insert_relays(ensemble: &Ensemble, delay: &Delay) -> Outcome {
    for target in &ensemble.members {
        let [direct, relayed] = [target.quorum_port, relay_to(target.quorum_port, delay)?]
            .map(|port| format!("server.{}=127.0.0.1:{port}:", target.id));
        for member in ensemble.members.iter().filter(|member| member.id != target.id) {
            // With reconfigurations, all members would adopt the leader's list.
            member.edit_config(|text| {
                text.replace(&direct, &relayed)
                    .replace("reconfigEnabled=true", "reconfigEnabled=false")
            })?;
        }
    }
    Ok(())
}
