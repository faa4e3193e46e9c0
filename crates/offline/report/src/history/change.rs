//! Reads the facts of one change record.

use super::exception::{Exception, ExceptionKind};
use super::period::Time;
use super::rows::{Action, Custodian};
use conclave_core::approvals::evidence::facts::{self as evidence, ApprovalStage};
use conclave_core::audit::AuditRecord;
use conclave_core::audit::attributes::AuditFacts;
use conclave_core::ids::PrincipalId;
use conclave_core::machine::command_name::CommandName;
use conclave_core::seal::facts as seal;
use conclave_core::seal::recovery_facts::{self, RecoveryStage};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::str::FromStr;
use uuid::Uuid;

const SCOPE: &str = "scope";

/// The facts that an [`Action`] has a field for, or that describe the call and not its effect.
const NO_DETAILS: &[&str] = &[
    AuditFacts::APPROVED_BY,
    AuditFacts::INSTANCE,
    AuditFacts::REQUEST_KEY,
    AuditFacts::SOURCE,
    AuditFacts::CALLER_CREDENTIAL,
    AuditFacts::CALLER_SUBJECT,
    AuditFacts::CALLER_SESSION,
    AuditFacts::CORRELATION_ID,
    evidence::APPROVAL,
    evidence::STAGE,
    evidence::REQUESTED_BY,
    evidence::COMMAND_NAME,
    evidence::JUSTIFICATION,
    evidence::REQUEST_JUSTIFICATION,
    recovery_facts::REASON,
];

/// The facts that can hold a reason. The one that approvers or custodians saw takes precedence.
const REASONS: [&str; 3] =
    [evidence::REQUEST_JUSTIFICATION, recovery_facts::REASON, evidence::JUSTIFICATION];

static NO_FACTS: AuditFacts = AuditFacts(BTreeMap::new());

/// A change record. A malformed fact reads as absent, and marks the record as unreadable.
pub(super) struct Change<'a> {
    pub record: &'a AuditRecord,
    pub facts: &'a AuditFacts,
    /// `None` for a timer or an unknown action.
    pub command: Option<CommandName>,
    pub at: Time,
    pub is_unreadable: Cell<bool>,
}

impl<'a> Change<'a> {
    pub fn new(record: &'a AuditRecord) -> Self {
        Self {
            record,
            facts: record.about.as_ref().unwrap_or(&NO_FACTS),
            command: CommandName::parse(&record.action),
            at: Time(record.at_ms),
            is_unreadable: Cell::new(false),
        }
    }

    pub fn text(&self, name: &str) -> Option<&'a str> {
        self.facts.0.get(name).map(String::as_str)
    }

    pub fn has(&self, name: &str) -> bool {
        self.text(name).is_some()
    }

    pub fn read<T>(&self, name: &str, parse: impl FnOnce(&str) -> Option<T>) -> Option<T> {
        let value = parse(self.text(name)?);
        if value.is_none() {
            self.is_unreadable.set(true);
        }
        value
    }

    pub fn value<T: FromStr>(&self, name: &str) -> Option<T> {
        self.read(name, |text| text.parse().ok())
    }

    pub fn flag(&self, name: &str) -> bool {
        self.value(name).unwrap_or(false)
    }

    /// Whether the command was applied: it was not refused, does not wait, and did not merely repeat an earlier one.
    pub fn took_effect(&self) -> bool {
        self.record.refused.is_none() && !self.flag(evidence::UNCHANGED)
    }

    pub fn principal(&self) -> Option<Uuid> {
        (self.record.principal != PrincipalId::NOBODY).then_some(self.record.principal.0)
    }

    /// The instance in which the command acted. Earlier releases name it only in some records.
    pub fn instance(&self) -> Option<Uuid> {
        let of_scope = || self.text(SCOPE)?.strip_prefix("instance:")?.parse().ok();
        self.value(AuditFacts::INSTANCE).or_else(of_scope)
    }

    pub fn has_cluster_scope(&self) -> bool {
        self.text(SCOPE) == Some("cluster")
    }

    pub fn approval_stage(&self) -> Option<ApprovalStage> {
        ApprovalStage::of(self.facts)
    }

    pub fn recovery_stage(&self) -> Option<RecoveryStage> {
        self.read(recovery_facts::STAGE, RecoveryStage::parse)
    }

    /// Whether custodians stood in for the approvers.
    pub fn is_by_custodians(&self) -> bool {
        self.command == Some(CommandName::CompleteRecovery)
            || self.text("part_of") == Some(CommandName::CompleteRecovery.as_str())
            || self.is_planned()
            || self.facts.approvers().any(|approver| approver == PrincipalId::NOBODY)
    }

    /// Whether the change is part of the setup plan, which the first unseal has applied.
    pub fn is_planned(&self) -> bool {
        self.text("part_of") == Some(CommandName::CompleteUnseal.as_str())
    }

    /// Whether the command objects to a ceremony, cancels it or forces its end.
    pub fn cuts_ceremony_short(&self) -> bool {
        use CommandName::*;
        matches!(
            self.command,
            Some(CancelCeremony | CancelRenewal | FinishRekey | ObjectToRecovery | StopRecovery)
        )
    }

    /// Why the command was sent. The record that stops a recovery also has the reason for that recovery.
    pub fn reason(&self) -> Option<String> {
        let is_own = |name: &&str| *name != recovery_facts::REASON || !self.cuts_ceremony_short();
        REASONS.into_iter().filter(is_own).find_map(|name| self.text(name)).map(str::to_owned)
    }

    /// The one custodian who acted.
    pub fn custodian(&self) -> Option<Custodian> {
        let acting = self.custodians(vec![self.value(seal::SHARE)?]).pop()?;
        Some(Custodian { name: self.text(seal::CUSTODIAN).map(str::to_owned), ..acting })
    }

    /// The custodians who completed a ceremony.
    pub fn completing_custodians(&self) -> Vec<Custodian> {
        self.custodians(seal::parse_indexes(self.text(seal::SHARES_USED).unwrap_or_default()))
    }

    /// The custodians of a whole set of shares.
    pub fn all_custodians(&self) -> Vec<Custodian> {
        self.custodians((1..=self.value::<u8>(seal::SHARES).unwrap_or(0)).collect())
    }

    fn custodians(&self, shares: Vec<u8>) -> Vec<Custodian> {
        let mut names = seal::parse_by_share(self.text(seal::CUSTODIANS).unwrap_or_default());
        let declared = seal::parse_indexes(self.text(seal::SELF_DECLARED).unwrap_or_default());

        let custodian = |share| Custodian {
            share,
            name: names.remove(&share),
            self_declared: declared.contains(&share),
        };
        shares.into_iter().take(u8::MAX.into()).map(custodian).collect()
    }

    pub fn action(&self) -> Action {
        let approvers = self.facts.approvers().filter(|approver| *approver != PrincipalId::NOBODY);
        let key_in_scope = || self.text(SCOPE)?.strip_prefix("key:")?.parse().ok();
        let is_detail =
            |name: &str| !NO_DETAILS.contains(&name) && !evidence::LONG_FACTS.contains(&name);
        let details = self.facts.0.iter().filter(|(name, _)| is_detail(name));
        let signers = evidence::signers(self.facts);

        Action {
            record: self.record.seq,
            at: self.at,
            action: self.record.action.clone(),
            instance: self.instance(),
            key: self.record.key.map(|key| key.0).or_else(key_in_scope),
            requester: self.principal(),
            approvers: approvers.map(|approver| approver.0).collect(),
            by_custodians: self.is_by_custodians(),
            approval: self.value(evidence::APPROVAL),
            signed: !signers.is_empty(),
            requester_signed: signers.contains(&self.record.principal),
            passkey_signers: evidence::passkey_signers(self.facts).iter().map(|id| id.0).collect(),
            reason: self.reason(),
            details: details.map(|(name, value)| (name.clone(), value.clone())).collect(),
        }
    }

    pub fn exception(&self, kind: ExceptionKind) -> Exception {
        Exception { record: Some(self.record.seq), ..Exception::new(kind, self.at) }
    }
}
