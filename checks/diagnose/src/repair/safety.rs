//! Decides from the running cluster whether a repair is safe now.

use serde::{Deserialize, Serialize};

use super::Situation;
use crate::cluster::{Member, MemberState};
use crate::facts::listed;
use crate::input::logs::formats::Level;
use crate::input::logs::log::{Quote, Transition};
use crate::systems::api;

const NOT_ASKED: &str =
    "the running cluster has not listed its members. Diagnose again with the address of a member";

/// The way in which a repair can make things worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Risk {
    /// It starts a server, and stops it first if it runs. That may cost the majority.
    Restart,
    /// It removes a member. That may be one that works.
    Remove,
    /// It discards the data of a member that has failed. That may be the last copy.
    Replace,
    /// It discards the data of a member whose hash differs. That may be the only right one.
    ReplaceOdd,
    /// It discards the data of a server that was removed.
    Rejoin,
    /// It discards history, or disarms all alarms. One of them may keep clients from damaged data.
    Disarm,
}

/// The answer to whether a repair is safe now, with the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, strum::Display)]
#[serde(rename_all = "kebab-case", tag = "verdict", content = "reason")]
pub enum Safety {
    /// The running cluster shows that it is.
    #[strum(to_string = "The repair is safe now: {0}.")]
    Safe(String),
    /// The running cluster shows that it is not. The plan leaves the repair out.
    #[strum(to_string = "NO REPAIR IS SAFE NOW: {0}.")]
    Unsafe(String),
    /// The data does not show it.
    #[strum(to_string = "It is not known whether the repair is safe: {0}.")]
    Unknown(String),
}

impl Risk {
    /// Returns whether the repair discards something, and so needs a backup.
    pub fn destroys(self) -> bool {
        self != Risk::Restart
    }
}

impl Situation<'_> {
    /// Decides whether a repair with this risk is safe for the affected servers now.
    pub(super) fn safety(&self, risk: Risk) -> Safety {
        let forces = |member: &&Member| {
            member
                .setup
                .flag("force-new-cluster")
                .is_some_and(|on| on != "false")
        };
        if let Some(member) = self.affected.iter().find(forces) {
            let name = &member.name;
            return Safety::Unsafe(format!(
                "{name} has --force-new-cluster, and would leave the others at its next start"
            ));
        }

        let safety = match risk {
            Risk::ReplaceOdd if self.affected.is_empty() => {
                Safety::Unsafe(self.why_no_odd_member())
            }
            _ if !self.input.cluster.is_listed => Safety::Unknown(NOT_ASKED.into()),
            Risk::Restart => self.of_restart(),
            Risk::Disarm => self.of_disarming(),
            Risk::Remove | Risk::Replace | Risk::ReplaceOdd | Risk::Rejoin => self
                .doubt_about_server(risk)
                .unwrap_or_else(|| self.of_doing_without(&self.affected[0], risk)),
        };
        match safety {
            Safety::Safe(_) => self.doubt_about_data(risk).unwrap_or(safety),
            _ => safety,
        }
    }

    /// Returns the verdict if the members' data was not compared well enough for this repair, and otherwise `None`. The
    /// comparison matters because a server that comes back may get the leader's copy.
    fn doubt_about_data(&self, risk: Risk) -> Option<Safety> {
        let cluster = &self.input.cluster;
        if let Some(why) = &cluster.uncompared
            && cluster.unchecked().next().is_some()
        {
            let advice = if cluster.skips_hashes {
                ". Diagnose again without it"
            } else {
                ""
            };
            let reason = format!("{why}{advice}");
            return Some(match risk {
                // These repairs copy the data of another member.
                Risk::Replace | Risk::ReplaceOdd | Risk::Rejoin => Safety::Unsafe(reason),
                Risk::Restart | Risk::Remove | Risk::Disarm => Safety::Unknown(reason),
            });
        }

        // Before a member with different data is replaced, we must know that it is not ahead of the others. Its latest
        // revision is known only if there was a moment without writes.
        let odd = self.affected.first()?;
        if risk != Risk::ReplaceOdd || odd.digest?.last_revision.is_some() {
            return None;
        }
        Some(Safety::Unsafe(format!(
            "while clients write, it is not known whether {} has writes that the others lack. \
             Pause the clients, and diagnose again",
            odd.name
        )))
    }

    /// Explains why no member can be blamed for the different data, and what to do instead of replacing one.
    fn why_no_odd_member(&self) -> String {
        let cluster = &self.input.cluster;
        let ahead = listed(cluster.ahead().into_iter().map(|member| &member.name));
        let missing = cluster.inactive_names();

        let why = if !ahead.is_empty() {
            &format!(
                "the majority is behind {ahead}, which may have the only copy of acknowledged writes"
            )
        } else if cluster.differs() {
            "no majority has the same data, so the hashes do not show which member is right"
        } else if cluster.is_listed {
            "not every member's data was compared, so it is not known which one is damaged"
        } else {
            "a log does not show which member is damaged. Diagnose again with the address of a member"
        };

        let alarm = if cluster.has_corrupt_alarm || !cluster.is_listed {
            ", and leave the alarm on"
        } else {
            ""
        };
        let next = if missing.is_empty() {
            String::new()
        } else {
            format!(". Start {missing}, and diagnose again")
        };
        format!("{why}. Replace no member{alarm}{next}")
    }

    /// Returns the fatal line with which a server has ended, if no known cause explains it.
    fn unexplained_end(&self, server: &Member) -> Option<&Quote> {
        let log = self
            .input
            .logs
            .iter()
            .rfind(|log| log.server == server.alias)?;
        let fatal = log.fatal.as_ref()?;
        let has_started_since = log
            .moments_of(Transition::Start)
            .any(|start| start.number > fatal.moment.number);
        let is_known = log
            .errors
            .values()
            .any(|errors| errors.level == Level::Fatal && errors.cause.is_some());
        (!server.is_active() && !has_started_since && !is_known).then_some(fatal)
    }

    /// Decides whether the affected servers can be restarted, one at a time, without losing the majority.
    fn of_restart(&self) -> Safety {
        if let Some(fatal) = self
            .affected
            .iter()
            .find_map(|server| self.unexplained_end(server))
        {
            return Safety::Unknown(format!(
                "a start may end with the error in {} again. Resolve that first",
                fatal.place
            ));
        }

        let cluster = &self.input.cluster;
        if !cluster.has_leader() {
            return Safety::Safe(
                "the servers keep their data, and there is no leader to lose".into(),
            );
        }
        if self.affected.is_empty()
            || self
                .affected
                .iter()
                .any(|server| server.state == MemberState::Unknown)
        {
            return Safety::Unknown(
                "it is not clear which member is affected. Keep a majority running".into(),
            );
        }

        let active = cluster
            .listed()
            .filter(|member| member.is_voter() && member.is_active())
            .count();
        let can_spare_one = active > cluster.majority() || cluster.majority() == 1;
        let affected_voter = self
            .affected
            .iter()
            .find(|server| server.is_voter() && server.is_active());
        match affected_voter {
            None => {
                Safety::Safe("the majority does not depend on it, and it keeps its data".into())
            }
            Some(_) if can_spare_one => {
                Safety::Safe("a majority is left while one server restarts".into())
            }
            Some(server) => Safety::Unsafe(format!(
                "without {}, no majority is left. Bring back the others first",
                server.name
            )),
        }
    }

    fn of_disarming(&self) -> Safety {
        let cluster = &self.input.cluster;
        let missing = cluster.inactive_names();
        if cluster.differs() || cluster.has_corrupt_alarm && !cluster.agrees() {
            Safety::Unsafe(
                "the members' data may differ, and etcdctl disarms the alarm CORRUPT, too".into(),
            )
        } else if !missing.is_empty() {
            Safety::Unsafe(format!(
                "every member must take part. Bring back {missing} first"
            ))
        } else {
            Safety::Safe("all members are up, and no current value changes".into())
        }
    }

    /// Returns the reason to doubt that the affected server is the right one to give up, if there is any.
    fn doubt_about_server(&self, risk: Risk) -> Option<Safety> {
        let unclear = || {
            Safety::Unknown(
                "it is not clear which member is affected. Name each log after its member".into(),
            )
        };
        let Some(server) = self.affected.first() else {
            return Some(unclear());
        };
        let name = &server.name;

        // The server need not be listed if it was removed. Where servers find each other by gossip, the leader also
        // removes a dead server by itself.
        let may_be_unlisted = risk == Risk::Rejoin || api(self.system).gossip.is_some();
        if server.id.is_none() && !may_be_unlisted {
            Some(unclear())
        } else if server.id.is_some() && risk == Risk::Rejoin {
            Some(Safety::Unsafe(format!(
                "the cluster lists {name} as a member, so the evidence may be old"
            )))
        } else if server.is_active() && risk != Risk::ReplaceOdd {
            Some(Safety::Unsafe(format!(
                "{name} works now, so the evidence may be old or about another server"
            )))
        } else {
            None
        }
    }

    /// Decides whether the other members can do without a server and its data.
    fn of_doing_without(&self, server: &Member, risk: Risk) -> Safety {
        let cluster = &self.input.cluster;
        let name = &server.name;
        let others = || cluster.listed().filter(|member| member.id != server.id);
        let active: Vec<&Member> = others()
            .filter(|member| member.is_voter() && member.is_active())
            .collect();
        if !cluster.has_leader() || active.len() < cluster.majority() {
            return Safety::Unsafe(format!(
                "the others are no majority with a leader, and {name} may have the last copy of some writes"
            ));
        }

        // A new member gets its data from the leader, which may be any of the others. So if the data is in dispute,
        // theirs must be known to be good.
        let good: Vec<&&Member> = active
            .iter()
            .filter(|member| member.has_good_data == Some(true))
            .collect();
        let is_disputed =
            cluster.differs() || cluster.has_corrupt_alarm || risk == Risk::ReplaceOdd;
        let is_unchecked = |member: &&Member| member.has_good_data.is_none() && member.is_active();
        let has_other_suspect = risk != Risk::ReplaceOdd && !cluster.agrees();
        if is_disputed && (has_other_suspect || good.len() < cluster.majority()) {
            return Safety::Unsafe(format!(
                "the data of the others may differ, and {name} could get the wrong one"
            ));
        }
        if is_disputed && let Some(member) = others().find(is_unchecked) {
            return Safety::Unsafe(format!(
                "the data of {} was not compared, and may be damaged, too",
                member.name
            ));
        }

        // While another member is missing, etcd would let this server be removed, but then refuse to add it again.
        let missing = listed(
            others()
                .filter(|member| !member.is_active())
                .map(|member| &member.name),
        );
        if risk != Risk::Remove && !missing.is_empty() {
            return Safety::Unsafe(format!(
                "another member is missing, too. Bring back or remove {missing} first"
            ));
        }

        if good.len() >= cluster.majority() {
            let names = listed(good.iter().map(|member| &member.name));
            Safety::Safe(format!(
                "{names} have the good data, and are a majority without {name}"
            ))
        } else {
            let names = listed(active.iter().map(|member| &member.name));
            Safety::Safe(format!(
                "{names} have a leader, and are a majority without {name}"
            ))
        }
    }
}
