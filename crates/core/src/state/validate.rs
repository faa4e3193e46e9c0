//! Validation of records that this node did not write. [`super::State`] assumes that every record decodes.

use super::changes::{ChangeRecord, ChangeSegment};
use super::deleted_objects::DELETED_OBJECT;
use super::record_store::Table;
use super::requests::IdempotencyRecord;
use super::usage_and_notifications::{DEADLINES, USAGE_COVERAGE};
use super::{ACTUAL_MEMBERS, MACHINE, MEMBERS, ORIGIN, SEAL, alias_of, subject_of};
use crate::access::document::DocumentRecord;
use crate::access::issuers::IssuerRecord;
use crate::access::last_use::CredentialUseRecord;
use crate::access::login::LoginRevocations;
use crate::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use crate::approvals::bulk::model::BulkKeysRecord;
use crate::approvals::manifest::model::Mark;
use crate::approvals::policy::ApprovalPolicy;
use crate::approvals::request_record::ApprovalRecord;
use crate::audit::model::AuditRecord;
use crate::codec::{self, Encodable, is_counter};
use crate::erasure::model::ErasureRecord;
use crate::erasure::receipt::SignedErasureReceipt;
use crate::events::announced::AnnouncedDeadlines;
use crate::events::model::{DeliveryRecord, SubscriptionRecord};
use crate::ids::{InstanceId, KeyId, PrincipalId, RingId};
use crate::instances::model::{ImportParams, InstanceRecord, KeyStateCounts, RingRecord};
use crate::keys::certificates::CertificateChain;
use crate::keys::history::{EventRecord, HistoryRecord, Tombstone};
use crate::keys::key_users::{DailyCounts, UsedAllowance};
use crate::keys::model::{KeyRecord, RegistrationRecord, VersionRecord};
use crate::keys::object::deleted::DeletedObject;
use crate::keys::usage_counts::{LastUse, UsageRecord};
use crate::keys::usage_coverage::UsageCoverage;
use crate::keys::wrapped_import::FirstImport;
use crate::machine::command::Command;
use crate::machine::model::{IdempotencySummary, MachineRecord, RequestSegment};
use crate::membership::{ActualMembers, MembersRecord};
use crate::restore::origin_record::OriginRecord;
use crate::seal::model::SealRecord;

/// Returns whether a record has the key and value that its table calls for. Records are not compared with each other.
pub fn is_well_formed(table: Table, key: &[u8], value: &[u8]) -> bool {
    fn is<T: Encodable>(value: &[u8]) -> bool {
        codec::decode::<T>(value).is_ok()
    }
    let (is_id, is_text) = (key.len() == 16, str::from_utf8(key).is_ok());
    match table {
        Table::Meta if key == SEAL => {
            codec::decode::<SealRecord>(value).is_ok_and(|seal| is_counter(seal.generation))
        }
        Table::Meta if key == MACHINE => codec::decode::<MachineRecord>(value)
            .is_ok_and(|machine| is_counter(machine.next_audit) && is_counter(machine.next_event)),
        Table::Meta if key == MEMBERS => is::<MembersRecord>(value),
        Table::Meta if key == ACTUAL_MEMBERS => is::<ActualMembers>(value),
        Table::Meta if key == ORIGIN => is::<OriginRecord>(value),
        Table::Meta if key == USAGE_COVERAGE => is::<UsageCoverage>(value),
        Table::Meta if key == DEADLINES => is::<AnnouncedDeadlines>(value),
        Table::Meta if key.starts_with(DELETED_OBJECT) => is::<DeletedObject>(value),
        Table::Keys => is_id && is::<KeyRecord>(value),
        Table::Versions => is::<VersionRecord>(value),
        Table::CertificateChains => key.len() == 20 && is::<CertificateChain>(value),
        Table::ObjectAttributes => key.len() == 48,
        Table::DuplicateNames => key.len() == 32,
        Table::Aliases => alias_of(key).is_some() && is::<KeyId>(value),
        Table::Principals => is_id && is::<PrincipalRecord>(value),
        Table::PrincipalNames | Table::CertificateNames => is_text && is::<PrincipalId>(value),
        Table::Tokens => is_id && is::<TokenRecord>(value),
        Table::LoginRevocations => is_id && is::<LoginRevocations>(value),
        Table::Bindings => subject_of(key).is_some() && is::<BindingRecord>(value),
        Table::AccessDocuments => is::<DocumentRecord>(value),
        Table::Audit => is::<AuditRecord>(value),
        Table::Instances => is_id && is::<InstanceRecord>(value),
        Table::InstanceNames => is_text && is::<InstanceId>(value),
        Table::InstanceCounts => is::<KeyStateCounts>(value),
        Table::Rings => is::<RingRecord>(value),
        Table::RingNames => is::<RingId>(value),
        Table::Registrations => is::<RegistrationRecord>(value),
        Table::History => is::<HistoryRecord>(value),
        Table::Tombstones => is::<Tombstone>(value),
        Table::Events => is::<EventRecord>(value),
        Table::Memories => is::<IdempotencySummary>(value),
        Table::Approvals => is::<ApprovalRecord>(value),
        Table::ArchivedApprovals if is_id => is::<u64>(value),
        Table::BulkKeys => is::<BulkKeysRecord>(value),
        Table::Issuers => is_text && is::<IssuerRecord>(value),
        Table::ImportParams => is::<ImportParams>(value),
        Table::ImportFingerprints => key.len() == 24 && is::<FirstImport>(value),
        Table::KeyUsers => key.len() == 36 && is::<DailyCounts>(value),
        Table::KeyUsersByDay => key.len() == 52 || key.len() == 36 && is::<UsedAllowance>(value),
        Table::SecretParts => key.len() == 20 && is::<Command>(value),
        Table::Marks if is_id => is::<u64>(value),
        Table::Marks => key.len() == 32 && is::<Mark>(value),
        Table::Usage => is::<UsageRecord>(value),
        Table::CredentialUses => is_text && is::<CredentialUseRecord>(value),
        Table::LastUses => is::<LastUse>(value),
        Table::Subscriptions => is::<SubscriptionRecord>(value),
        Table::Deliveries => is::<DeliveryRecord>(value),
        Table::KeyPolicies => is::<ApprovalPolicy>(value),
        Table::Erasures => is::<ErasureRecord>(value),
        Table::ErasureReceipts => is::<SignedErasureReceipt>(value),
        Table::Changes => is::<ChangeRecord>(value),
        Table::ChangeSegments => {
            codec::decode::<ChangeSegment>(value).is_ok_and(|segment| is_counter(segment.last))
        }
        Table::Requests | Table::OrderedRequests => is::<IdempotencyRecord>(value),
        Table::RequestSegments => is::<RequestSegment>(value),
        _ => true,
    }
}
