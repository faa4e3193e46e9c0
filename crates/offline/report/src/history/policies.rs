//! The timeline of the approval policies of the cluster and its instances.

use super::change::Change;
use super::exception::{Exception, ExceptionKind};
use super::period::Time;
use super::rows::{Action, PolicySpan, PolicyState, Row};
use super::sink::Sink;
use conclave_core::approvals::policy::{ApprovalPolicy, CoveredActions};
use conclave_core::approvals::policy_fact;
use conclave_core::audit::opening;
use conclave_core::machine::command_name::CommandName;
use conclave_core::{feature_levels, limits};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// More than can exist at once, because earlier releases do not record the removal of a closed instance.
const MAX_PLACES: usize = 4 * limits::INSTANCES as usize;

/// An instance, or `None` for the cluster.
type Place = Option<Uuid>;

#[derive(Default)]
pub(super) struct Policies {
    spans: BTreeMap<Place, OpenSpan>,
    /// Since when no policy has covered the cluster, or the selected instance.
    unguarded_since: Option<Time>,
    opening: Opening,
}

struct OpenSpan {
    from: Time,
    setting: Setting,
    set_by: Option<Box<Action>>,
}

#[derive(PartialEq)]
enum Setting {
    Unknown,
    Absent,
    Policy(ApprovalPolicy),
}

/// The opening state that is being read.
#[derive(Default)]
struct Opening {
    must_agree: bool,
    records_left: u32,
    unlisted: BTreeSet<Uuid>,
}

impl Policies {
    /// Makes all policies unknown. The cluster's span stands for the instances, since it is not even known which exist.
    pub fn forget(&mut self, at: Time, sink: &mut Sink) {
        self.close_all(at, sink);
        self.opening = Opening::default();
        self.replace(
            None,
            at,
            Some(OpenSpan { from: at, setting: Setting::Unknown, set_by: None }),
            sink,
        );
    }

    /// Reads a command that may have changed a policy.
    pub fn read(&mut self, change: &Change, knows_state: bool, sink: &mut Sink) {
        let place = change.instance();
        if change.record.key.is_some() || !sink.selection.shows(place) {
            return;
        }
        if place.is_none() && !change.has_cluster_scope() {
            // Early releases did not record the scope.
            return change.is_unreadable.set(knows_state);
        }

        let setting = Setting::of(change);
        let setting = match change.command {
            Some(CommandName::SetApprovalPolicy) => setting,
            Some(CommandName::CreateInstance) if knows_state => Setting::Absent,
            _ if change.has(policy_fact::POLICY) && self.setting(place) != Some(&setting) => {
                setting
            }
            _ => return,
        };
        let set_by = sink.selection.contains(change.at).then(|| Box::new(change.action()));
        self.set(place, OpenSpan { from: change.at, setting, set_by }, change, sink);
    }

    /// Ends the timeline of an instance if the deletion has removed it.
    pub fn note_deletion(&mut self, change: &Change, sink: &mut Sink) {
        let removes =
            matches!(change.command, Some(CommandName::DeleteInstance | CommandName::PurgeClosed));
        if removes
            && change.record.key.is_none()
            && let Some(instance) = change.instance()
        {
            self.replace(Some(instance), change.at, None, sink);
        }
    }

    pub fn open_cluster(&mut self, change: &Change, must_agree: bool, sink: &mut Sink) {
        self.opening = Opening {
            must_agree,
            records_left: change.value(opening::INSTANCES).unwrap_or(0),
            unlisted: self.spans.keys().flatten().copied().collect(),
        };
        self.open(None, change, sink);
    }

    pub fn open_instance(&mut self, change: &Change, sink: &mut Sink) {
        let Some(instance) = change.instance() else { return change.is_unreadable.set(true) };

        self.opening.records_left = self.opening.records_left.saturating_sub(1);
        self.opening.unlisted.remove(&instance);
        self.open(Some(instance), change, sink);
    }

    fn open(&mut self, place: Place, change: &Change, sink: &mut Sink) {
        let stated = Setting::of(change);
        if sink.selection.shows(place) && self.setting(place) != Some(&stated) {
            self.report_contradiction(place, change, sink);
            self.set(
                place,
                OpenSpan { from: change.at, setting: stated, set_by: None },
                change,
                sink,
            );
        }

        if self.opening.records_left == 0 {
            for instance in std::mem::take(&mut self.opening.unlisted) {
                self.report_contradiction(Some(instance), change, sink);
                self.replace(Some(instance), change.at, None, sink);
            }
        }
    }

    fn report_contradiction(&self, instance: Place, change: &Change, sink: &mut Sink) {
        if self.opening.must_agree && self.setting(instance) != Some(&Setting::Unknown) {
            let subject = Some("policy".to_owned());
            sink.exception(Exception {
                instance,
                subject,
                ..change.exception(ExceptionKind::ContradictoryOpeningState)
            });
        }
    }

    pub fn finish(mut self, sink: &mut Sink) {
        self.close_all(sink.selection.until, sink);
    }

    fn setting(&self, place: Place) -> Option<&Setting> {
        self.spans.get(&place).map(|span| &span.setting)
    }

    fn set(&mut self, place: Place, span: OpenSpan, change: &Change, sink: &mut Sink) {
        let loss = match (self.setting(place), &span.setting) {
            (None, _) if self.spans.len() >= MAX_PLACES => return change.is_unreadable.set(true),
            (Some(Setting::Policy(_)), Setting::Absent) => Some(ExceptionKind::PolicyRemoved),
            _ if change.text("exclusive") == Some("false") => Some(ExceptionKind::PolicyWeakened),
            (Some(Setting::Policy(old)), Setting::Policy(new)) => {
                // A fixed level keeps the verdict when later releases add actions.
                let is_as_strict = new.includes(old, feature_levels::COMPLETE_RECORDS);
                (!is_as_strict).then_some(ExceptionKind::PolicyWeakened)
            }
            _ => None,
        };

        // A repeated initialization replaces only a plan that never took effect.
        let is_init = change.text(opening::CAUSE) == Some(opening::OpeningCause::Init.as_str());
        if let Some(kind) = loss.filter(|_| !is_init) {
            sink.exception(Exception { instance: place, ..change.exception(kind) });
        }
        self.replace(place, change.at, Some(span), sink);
    }

    fn close_all(&mut self, at: Time, sink: &mut Sink) {
        while let Some(&place) = self.spans.keys().next() {
            self.replace(place, at, None, sink);
        }
    }

    fn replace(&mut self, place: Place, at: Time, next: Option<OpenSpan>, sink: &mut Sink) {
        if let Some(ended) = self.spans.remove(&place) {
            ended.list(place, at, sink);
        }
        self.spans.extend(next.map(|span| (place, span)));

        let instance = sink.selection.instance;
        let lacks_policy = |place| self.setting(place) == Some(&Setting::Absent);
        if lacks_policy(None) && lacks_policy(instance) {
            self.unguarded_since.get_or_insert(at);
        } else if let Some(since) = self.unguarded_since.take() {
            sink.exception_until(
                Exception { instance, ..Exception::new(ExceptionKind::NoPolicy, since) },
                at,
            );
        }
    }
}

impl OpenSpan {
    fn list(self, instance: Place, end: Time, sink: &mut Sink) {
        // Any number of commands can run within one millisecond, so even a change that was undone at once is listed.
        let instant = self.set_by.is_some().then_some((self.from, self.from));
        let Some((from, until)) = sink.overlap(self.from, end).or(instant) else { return };

        sink.row(Row::Policy(PolicySpan {
            instance,
            from,
            until,
            policy: self.setting.into(),
            set_by: self.set_by,
        }));
    }
}

impl Setting {
    fn of(change: &Change) -> Self {
        match change.read(policy_fact::POLICY, policy_fact::parse) {
            None => Self::Unknown,
            Some(None) => Self::Absent,
            Some(Some(policy)) => Self::Policy(policy),
        }
    }
}

impl From<Setting> for PolicyState {
    fn from(setting: Setting) -> Self {
        // Only the policy of a key has a grant.
        let ApprovalPolicy {
            covered,
            quorum,
            role,
            life_ms,
            signing,
            set_at: _,
            groups,
            sign_grant: _,
        } = match setting {
            Setting::Unknown => return Self::Unknown,
            Setting::Absent => return Self::None,
            Setting::Policy(policy) => policy,
        };

        let covers = match covered {
            CoveredActions::Preset(preset) => preset.to_string(),
            CoveredActions::Actions(actions) => {
                actions.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
            }
        };
        Self::InForce {
            covers,
            quorum: quorum.get(),
            role: role.to_string(),
            signed: signing.is_required(),
            security_keys: signing.needs_security_key(),
            passkeys: signing.allows_passkeys(),
            groups: groups.into_iter().flatten().collect(),
            request_life_s: life_ms / 1_000,
        }
    }
}
