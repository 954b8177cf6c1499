//! Reads the AdminServers independently, so that an unresponsive member delays no other.

use super::view::{MemberReadings, Reading, View};
use super::{Options, TopError};
use crate::target::{MemberAddress, Target, TargetError};
use futures::future::LocalBoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use std::collections::BTreeMap;
use std::time::Instant;
use zk_admin_api::usage::Window;

enum Answer {
    Members(Result<Vec<MemberAddress>, TargetError>),
    Reading(MemberAddress, Result<Box<Reading>, TargetError>),
}

pub(super) struct Poller<'a> {
    target: &'a Target,
    members: BTreeMap<MemberAddress, MemberReadings>,
    pending: FuturesUnordered<LocalBoxFuture<'a, Answer>>,
    is_listing_members: bool,
}

impl<'a> Poller<'a> {
    pub(super) async fn new(target: &'a Target) -> Result<Self, TargetError> {
        let mut poller = Poller {
            target,
            members: BTreeMap::new(),
            pending: FuturesUnordered::new(),
            is_listing_members: false,
        };
        poller.set_members(target.members().await?);
        Ok(poller)
    }

    fn set_members(&mut self, members: Vec<MemberAddress>) {
        self.members.retain(|member, _| members.contains(member));
        for member in members {
            self.members.entry(member).or_default();
        }
    }

    /// Starts all requests that are not pending.
    pub(super) fn request(&mut self, window: Window) {
        let target = self.target;
        if !std::mem::replace(&mut self.is_listing_members, true) {
            self.pending.push(Box::pin(async { Answer::Members(target.members().await) }));
        }
        for (member, readings) in &mut self.members {
            if readings.pending_since.is_none() {
                readings.pending_since = Some(Instant::now());
                let member = member.clone();
                self.pending.push(Box::pin(async move {
                    let reading = read(target, &member, window).await;
                    Answer::Reading(member, reading.map(Box::new))
                }));
            }
        }
    }

    /// Waits for the next answer; false if no request is pending. Safe to cancel.
    pub(super) async fn receive(&mut self) -> bool {
        match self.pending.next().await {
            None => return false,
            Some(Answer::Members(members)) => {
                self.is_listing_members = false;
                // After an error, the known members are still worth showing.
                if let Ok(members) = members {
                    self.set_members(members);
                }
            }
            Some(Answer::Reading(member, result)) => {
                if let Some(readings) = self.members.get_mut(&member) {
                    *readings = MemberReadings {
                        previous: readings.latest.take(),
                        error: result.as_ref().err().map(ToString::to_string),
                        latest: result.ok().map(|reading| *reading),
                        pending_since: None,
                    };
                }
            }
        }
        true
    }

    pub(super) async fn read_all(&mut self, window: Window) {
        self.request(window);
        while self.receive().await {}
    }

    pub(super) fn require_an_answer(&self) -> Result<(), TopError> {
        let errors: Option<Vec<_>> = self.members.values().map(|it| it.error.as_deref()).collect();
        errors.map_or(Ok(()), |errors| Err(TopError::NoAnswer(errors.join("; "))))
    }

    pub(super) fn view(&self, options: Options) -> View {
        let members: Vec<_> = self
            .members
            .iter()
            .map(|(member, readings)| (member.name.as_str(), readings))
            .collect();
        View::new(self.target.name(), &members, options, Instant::now())
    }
}

async fn read(
    target: &Target,
    member: &MemberAddress,
    window: Window,
) -> Result<Reading, TargetError> {
    let usage_page = format!("/commands/usage?window={window}");
    Ok(Reading {
        status: target.member_report(member).await?,
        monitor: target.get(member, "/commands/monitor").await?,
        at: Instant::now(),
        window,
        usage: target.get_protected(member, &usage_page).await,
    })
}
