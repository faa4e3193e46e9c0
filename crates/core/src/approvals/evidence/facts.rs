//! The facts that an audit record has about an approval request, and their parser.

use crate::approvals::policy::ApprovalQuorum;
use crate::approvals::signing::ApproverSignature;
use crate::approvals::statement::ApprovalStatement;
use crate::audit::attributes::AuditFacts;
use crate::audit::fact_value::{join_list, shorten};
use crate::codec::{hex, unhex};
use crate::ids::{ApprovalId, KeyspaceId, PrincipalId};

/// The reason that the record's principal gave. Any change record can have it.
pub const JUSTIFICATION: &str = "justification";
/// Marks a command that needed no approval because the state already was as its caller wanted it.
pub const UNCHANGED: &str = "unchanged";
/// The ID of the approval request.
pub const APPROVAL: &str = "approval";
/// The other requests whose grants a key use has consumed.
pub const FURTHER_APPROVALS: &str = "further_approvals";
/// The facts that serve verification, and are of no use in a table.
pub const LONG_FACTS: [&str; 9] = [
    DIGEST,
    QUORUM,
    EXPIRY,
    SIGNATURES,
    SIGNED_BY,
    PASSKEY_SIGNERS,
    KEYSPACE,
    BASIS,
    ENCODED_COMMAND,
];

/// The [`ApprovalStage`].
pub const STAGE: &str = "approval_stage";
/// The ID of the principal who made the request.
pub const REQUESTED_BY: &str = "requested_by";
/// The name of the requested command.
pub const COMMAND_NAME: &str = "requested_command";
/// The requester's reason, in the record of a later call.
pub const REQUEST_JUSTIFICATION: &str = "request_justification";
/// The principals who signed the request, in the record of a part.
pub(super) const SIGNED_BY: &str = "signed_by";
/// The principals who signed the request with a passkey.
pub(super) const PASSKEY_SIGNERS: &str = "signed_with_passkeys";
const DIGEST: &str = "statement_digest";
const QUORUM: &str = "statement_quorum";
const EXPIRY: &str = "statement_expires_at_ms";
const SIGNATURES: &str = "statement_signatures";
const KEYSPACE: &str = "statement_keyspace";
const BASIS: &str = "statement_basis";
const ENCODED_COMMAND: &str = "statement_command";

/// What one audit record says about an approval request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApprovalEvidence {
    /// The request.
    pub approval: ApprovalId,
    /// What happened to the request.
    pub stage: ApprovalStage,
    /// The digest of the statement that approvers sign.
    pub digest: [u8; 32],
    /// The requester.
    pub requested_by: PrincipalId,
    /// The name of the requested command.
    pub command_name: String,
    /// The number of principals that must agree, including the requester.
    pub quorum: ApprovalQuorum,
    /// When the request expires, in milliseconds since the Unix epoch.
    pub expires_at_ms: u64,
    /// The requester's reason.
    pub reason: Option<String>,
    /// The signatures so far. The record of an [`ApprovalStage::Part`] has none.
    pub signatures: Vec<(PrincipalId, ApproverSignature)>,
    /// The whole statement, if the record keeps the encoded command.
    pub statement: Option<ApprovalStatement>,
}

impl ApprovalEvidence {
    /// Returns `None` if the record is about no request, is from an earlier release or is malformed.
    pub fn parse(facts: &AuditFacts) -> Option<Self> {
        let fact = |name: &str| facts.0.get(name).map(String::as_str);
        let stage = ApprovalStage::of(facts)?;
        let approval = ApprovalId(fact(APPROVAL)?.parse().ok()?);
        let requested_by = PrincipalId(fact(REQUESTED_BY)?.parse().ok()?);
        let quorum = ApprovalQuorum::new(fact(QUORUM)?.parse().ok()?)?;
        let expires_at_ms = fact(EXPIRY)?.parse().ok()?;

        let statement = match fact(ENCODED_COMMAND) {
            None => None,
            Some(command) => Some(ApprovalStatement {
                keyspace: KeyspaceId(fact(KEYSPACE)?.parse().ok()?),
                approval,
                command: unhex(command)?,
                requested_by,
                quorum,
                expires_at_ms,
                basis: parse_array(fact(BASIS)?)?,
            }),
        };
        let signatures = fact(SIGNATURES).into_iter().flat_map(|list| list.split(','));

        Some(Self {
            approval,
            stage,
            digest: parse_array(fact(DIGEST)?)?,
            requested_by,
            command_name: fact(COMMAND_NAME)?.to_owned(),
            quorum,
            expires_at_ms,
            reason: fact(stage.reason_fact()).map(str::to_owned),
            signatures: signatures.map(parse_signature).collect::<Option<_>>()?,
            statement,
        })
    }

    /// Returns the facts that [`ApprovalEvidence::parse`] reads.
    pub fn to_facts(&self) -> AuditFacts {
        let mut facts = AuditFacts::default();
        facts.set(APPROVAL, &self.approval);
        facts.set(STAGE, &self.stage.as_str());
        facts.set(DIGEST, &self.digest);
        facts.set(REQUESTED_BY, &self.requested_by);
        facts.set(COMMAND_NAME, &self.command_name);
        facts.set(QUORUM, &self.quorum.get());
        facts.set(EXPIRY, &self.expires_at_ms);
        facts.set(self.stage.reason_fact(), &self.reason.as_deref().map(bounded));

        if !self.signatures.is_empty() {
            facts.set(SIGNATURES, &join_list(self.signatures.iter().map(format_signature)));
        }
        if let Some(statement) = &self.statement {
            facts.set(KEYSPACE, &statement.keyspace);
            facts.set(BASIS, &statement.basis);
            facts.set(ENCODED_COMMAND, &hex(&statement.command));
        }
        facts
    }
}

/// The step of an approval request that an audit record documents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApprovalStage {
    /// A command has opened the request.
    Requested,
    /// The requester has sent the command again while the request was open.
    Repeated,
    /// A principal has approved.
    Approved,
    /// A principal has rejected the request.
    Rejected,
    /// A principal has withdrawn the request.
    Withdrawn,
    /// The approved command has run. If the record has an error, the request has failed.
    Executed,
    /// A key use or a bulk request has all its approvals, and takes effect later.
    Granted,
    /// A key use has consumed the grant.
    Used,
    /// One of several changes that the approved command makes, such as one key of a bulk request.
    Part,
}

impl ApprovalStage {
    const ALL: [Self; 9] = [
        Self::Requested,
        Self::Repeated,
        Self::Approved,
        Self::Rejected,
        Self::Withdrawn,
        Self::Executed,
        Self::Granted,
        Self::Used,
        Self::Part,
    ];

    /// The name of the stage in audit records.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Requested => "requested",
            Self::Repeated => "repeated",
            Self::Approved => "approved",
            Self::Rejected => "rejected",
            Self::Withdrawn => "withdrawn",
            Self::Executed => "executed",
            Self::Granted => "granted",
            Self::Used => "used",
            Self::Part => "part",
        }
    }

    /// Whether the record is that of the whole command after its last approval.
    pub fn is_execution(self) -> bool {
        matches!(self, Self::Executed | Self::Granted | Self::Used)
    }

    /// Returns the stage in the facts of a record.
    pub fn of(facts: &AuditFacts) -> Option<Self> {
        let name = facts.0.get(STAGE)?;
        Self::ALL.into_iter().find(|stage| stage.as_str() == name)
    }

    /// The fact with the request's reason. A later call can have a reason of its own.
    fn reason_fact(self) -> &'static str {
        match self {
            Self::Requested | Self::Executed | Self::Granted | Self::Part => JUSTIFICATION,
            Self::Repeated | Self::Approved | Self::Rejected | Self::Withdrawn | Self::Used => {
                REQUEST_JUSTIFICATION
            }
        }
    }
}

/// Returns the principals who have signed the request of a record. The requester can be among them.
pub fn signers(facts: &AuditFacts) -> Vec<PrincipalId> {
    principals(facts.0.get(SIGNATURES).or_else(|| facts.0.get(SIGNED_BY)))
}

/// Returns those of the [`signers`] who have used a passkey.
pub fn passkey_signers(facts: &AuditFacts) -> Vec<PrincipalId> {
    principals(facts.0.get(PASSKEY_SIGNERS))
}

fn principals(list: Option<&String>) -> Vec<PrincipalId> {
    let items = list.into_iter().flat_map(|list| list.split(','));

    items.filter_map(|item| item.split(':').next()?.parse().ok().map(PrincipalId)).collect()
}

/// Bounds a reason, whose length only the proposing node has checked.
pub(crate) fn bounded(reason: &str) -> String {
    let mut reason = reason.to_owned();
    shorten(&mut reason);
    reason
}

fn format_signature((signer, signed): &(PrincipalId, ApproverSignature)) -> String {
    format!("{signer}:{}", signed.to_evidence())
}

fn parse_signature(text: &str) -> Option<(PrincipalId, ApproverSignature)> {
    let (signer, rest) = text.split_once(':')?;
    Some((PrincipalId(signer.parse().ok()?), ApproverSignature::from_evidence(rest)?))
}

fn parse_array<const N: usize>(text: &str) -> Option<[u8; N]> {
    unhex(text)?.try_into().ok()
}
