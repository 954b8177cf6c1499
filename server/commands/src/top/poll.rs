//! Reads the AdminServers independently, so that an unresponsive member delays no other.

use super::advice::advice;
use super::view::{MemberReadings, Reading, View};
use super::{Options, TopError};
use crate::process::Exit;
use crate::target::PodsWithAddress;
use crate::target::{MemberAddress, Target, TargetError};
use futures::future::LocalBoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use zk_admin_api::usage::Window;

const POD_LOOKUPS_MAX: usize = 32;
const POD_AGE_MAX: Duration = Duration::from_secs(60);

/// The result of one of the poller's requests.
enum Answer {
    Pod(IpAddr, Option<String>),
    Members(Result<Vec<MemberAddress>, TargetError>),
    Reading(MemberAddress, Result<Box<Reading>, TargetError>),
}

/// The members' latest readings, and the requests that are under way.
pub(super) struct Poller<'a> {
    target: &'a Target,
    members: BTreeMap<MemberAddress, MemberReadings>,
    pending: FuturesUnordered<LocalBoxFuture<'a, Answer>>,
    is_listing_members: bool,
    /// How many of the first rows get their pod. Each lookup makes the API server filter all pods.
    pub(super) pod_rows: usize,
    /// When each lookup began, and its result.
    pods: BTreeMap<IpAddr, (Instant, Option<String>)>,
}

impl<'a> Poller<'a> {
    pub(super) async fn new(target: &'a Target) -> Result<Self, TargetError> {
        let mut poller = Poller {
            target,
            members: BTreeMap::new(),
            pending: FuturesUnordered::new(),
            is_listing_members: false,
            pod_rows: 3,
            pods: BTreeMap::new(),
        };
        poller.set_members(target.members().await?);
        Ok(poller)
    }

    /// Replaces the list of members, and keeps the readings of those that remain.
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

    /// Starts to look up the pods of the first rows, unless they are known.
    pub(super) fn request_pods(&mut self, options: Options) {
        let Some(cluster) = self.target.kubernetes() else { return };
        self.pods.retain(|_, (began, _)| began.elapsed() < POD_AGE_MAX);
        for (address, _) in self.view(options).pods(self.pod_rows) {
            if self.pods.len() < POD_LOOKUPS_MAX && !self.pods.contains_key(&address) {
                self.pods.insert(address, (Instant::now(), None));
                let lookup = async move {
                    Answer::Pod(address, PodsWithAddress::find(cluster, address).await.running())
                };
                self.pending.push(Box::pin(lookup));
            }
        }
    }

    /// Waits for the next answer and stores it. Returns `false` at once if no request is pending.
    /// Safe to cancel.
    pub(super) async fn receive(&mut self) -> bool {
        match self.pending.next().await {
            None => return false,
            Some(Answer::Pod(address, pod)) => {
                self.pods.entry(address).and_modify(|(_, known)| *known = pod);
            }
            Some(Answer::Members(members)) => {
                self.is_listing_members = false;
                // After an error, the known members are still worth showing.
                if let Ok(members) = members {
                    self.set_members(members);
                }
            }
            Some(Answer::Reading(member, result)) => {
                if let Some(readings) = self.members.get_mut(&member) {
                    let (latest, error) = match result {
                        Ok(reading) => (Some(*reading), None),
                        Err(error) => (None, Some(error)),
                    };
                    *readings = MemberReadings {
                        previous: readings.latest.take(),
                        error,
                        latest,
                        pending_since: None,
                    };
                }
            }
        }
        true
    }

    /// Reads each member once, looks up the pods of the busiest clients, and waits for all answers.
    pub(super) async fn read_all(&mut self, options: Options) {
        self.request(options.window);
        while self.receive().await {}
        self.request_pods(options);
        while self.receive().await {}
    }

    /// Fails if the last request to every member has failed.
    pub(super) fn require_an_answer(&self) -> Result<(), TopError> {
        let errors: Option<Vec<_>> =
            self.members.values().map(|member| member.error.as_ref()).collect();
        let Some(errors) = errors else { return Ok(()) };
        let is_denied = errors.iter().any(|error| error.exit() == Exit::Denied);
        let exit = if is_denied { Exit::Denied } else { Exit::Unavailable };
        Err(TopError::NoAnswer(
            exit,
            Vec::from_iter(errors.iter().map(ToString::to_string)).join("; "),
        ))
    }

    /// Derives the view from the latest readings, with the known pods and the advice.
    pub(super) fn view(&self, options: Options) -> View {
        let members: Vec<_> = self
            .members
            .iter()
            .map(|(member, readings)| (member.name.as_str(), readings))
            .collect();
        let mut view = View::new(self.target.name(), &members, options, Instant::now());
        for (address, pod) in view.pods(usize::MAX) {
            *pod = self.pods.get(&address).and_then(|(_, pod)| pod.clone());
        }
        let readings = self.members.values().flat_map(|readings| &readings.latest);
        let live = readings.flat_map(|reading| reading.status.settings.live.clone()).collect();
        view.advice = advice(self.target, &view, &live);
        view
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
