/// `conclave.v1.Keys/CreateKey`.
#[derive(Clone, Copy, Debug)]
pub struct CreateKey;
impl Rpc for CreateKey {
type Request = crate::v1::CreateKeyRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/CreateKey";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/ImportKey`.
#[derive(Clone, Copy, Debug)]
pub struct ImportKey;
impl Rpc for ImportKey {
type Request = crate::v1::ImportKeyRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/ImportKey";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/CreateImportParams`.
#[derive(Clone, Copy, Debug)]
pub struct CreateImportParams;
impl Rpc for CreateImportParams {
type Request = crate::v1::CreateImportParamsRequest;
type Answer = crate::v1::ImportParamsAnswer;
const PATH: &'static str = "/conclave.v1.Keys/CreateImportParams";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/GetImportParams`.
#[derive(Clone, Copy, Debug)]
pub struct GetImportParams;
impl Rpc for GetImportParams {
type Request = crate::v1::GetImportParamsRequest;
type Answer = crate::v1::ImportParamsAnswer;
const PATH: &'static str = "/conclave.v1.Keys/GetImportParams";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/GetKey`.
#[derive(Clone, Copy, Debug)]
pub struct GetKey;
impl Rpc for GetKey {
type Request = crate::v1::GetKeyRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/GetKey";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Keys/ListKeys`.
#[derive(Clone, Copy, Debug)]
pub struct ListKeys;
impl Rpc for ListKeys {
type Request = crate::v1::ListKeysRequest;
type Answer = crate::v1::ListKeysAnswer;
const PATH: &'static str = "/conclave.v1.Keys/ListKeys";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Keys/ListUpcoming`.
#[derive(Clone, Copy, Debug)]
pub struct ListUpcoming;
impl Rpc for ListUpcoming {
type Request = crate::v1::ListUpcomingRequest;
type Answer = crate::v1::ListUpcomingAnswer;
const PATH: &'static str = "/conclave.v1.Keys/ListUpcoming";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Keys/RotateKey`.
#[derive(Clone, Copy, Debug)]
pub struct RotateKey;
impl Rpc for RotateKey {
type Request = crate::v1::KeyRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/RotateKey";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/EnableKey`.
#[derive(Clone, Copy, Debug)]
pub struct EnableKey;
impl Rpc for EnableKey {
type Request = crate::v1::KeyRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/EnableKey";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/DisableKey`.
#[derive(Clone, Copy, Debug)]
pub struct DisableKey;
impl Rpc for DisableKey {
type Request = crate::v1::KeyRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/DisableKey";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/UpdateKey`.
#[derive(Clone, Copy, Debug)]
pub struct UpdateKey;
impl Rpc for UpdateKey {
type Request = crate::v1::UpdateKeyRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/UpdateKey";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/SetVersionEnabled`.
#[derive(Clone, Copy, Debug)]
pub struct SetVersionEnabled;
impl Rpc for SetVersionEnabled {
type Request = crate::v1::SetVersionEnabledRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/SetVersionEnabled";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/DeleteKey`.
#[derive(Clone, Copy, Debug)]
pub struct DeleteKey;
impl Rpc for DeleteKey {
type Request = crate::v1::DeleteKeyRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/DeleteKey";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/CancelDeletion`.
#[derive(Clone, Copy, Debug)]
pub struct CancelDeletion;
impl Rpc for CancelDeletion {
type Request = crate::v1::KeyRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/CancelDeletion";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/DeleteNow`.
#[derive(Clone, Copy, Debug)]
pub struct DeleteNow;
impl Rpc for DeleteNow {
type Request = crate::v1::KeyRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/DeleteNow";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/RestoreKey`.
#[derive(Clone, Copy, Debug)]
pub struct RestoreKey;
impl Rpc for RestoreKey {
type Request = crate::v1::KeyRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/RestoreKey";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/PurgeKey`.
#[derive(Clone, Copy, Debug)]
pub struct PurgeKey;
impl Rpc for PurgeKey {
type Request = crate::v1::KeyRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/PurgeKey";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/AddAlias`.
#[derive(Clone, Copy, Debug)]
pub struct AddAlias;
impl Rpc for AddAlias {
type Request = crate::v1::AliasRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/AddAlias";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/RemoveAlias`.
#[derive(Clone, Copy, Debug)]
pub struct RemoveAlias;
impl Rpc for RemoveAlias {
type Request = crate::v1::AliasRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/RemoveAlias";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/SetKeyPolicy`.
#[derive(Clone, Copy, Debug)]
pub struct SetKeyPolicy;
impl Rpc for SetKeyPolicy {
type Request = crate::v1::SetKeyPolicyRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/SetKeyPolicy";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/RegisterResource`.
#[derive(Clone, Copy, Debug)]
pub struct RegisterResource;
impl Rpc for RegisterResource {
type Request = crate::v1::RegisterResourceRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/RegisterResource";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/UnregisterResource`.
#[derive(Clone, Copy, Debug)]
pub struct UnregisterResource;
impl Rpc for UnregisterResource {
type Request = crate::v1::UnregisterResourceRequest;
type Answer = crate::v1::KeyAnswer;
const PATH: &'static str = "/conclave.v1.Keys/UnregisterResource";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Keys/GetHistory`.
#[derive(Clone, Copy, Debug)]
pub struct GetHistory;
impl Rpc for GetHistory {
type Request = crate::v1::GetKeyRequest;
type Answer = crate::v1::HistoryAnswer;
const PATH: &'static str = "/conclave.v1.Keys/GetHistory";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Keys/GetUsage`.
#[derive(Clone, Copy, Debug)]
pub struct GetUsage;
impl Rpc for GetUsage {
type Request = crate::v1::GetKeyRequest;
type Answer = crate::v1::UsageAnswer;
const PATH: &'static str = "/conclave.v1.Keys/GetUsage";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Keys/GetImpact`.
#[derive(Clone, Copy, Debug)]
pub struct GetImpact;
impl Rpc for GetImpact {
type Request = crate::v1::GetKeyRequest;
type Answer = crate::v1::ImpactAnswer;
const PATH: &'static str = "/conclave.v1.Keys/GetImpact";
const EFFECT: Effect = Effect::None;
}
/// Gives these calls to a macro, after what else it is given.
#[macro_export]
macro_rules! keys_calls { ($each:ident $($more:tt)*) => { $each! { $($more)*;
create_key(CreateKeyRequest) -> KeyAnswer: CreateKey;
import_key(ImportKeyRequest) -> KeyAnswer: ImportKey;
create_import_params(CreateImportParamsRequest) -> ImportParamsAnswer: CreateImportParams;
get_import_params(GetImportParamsRequest) -> ImportParamsAnswer: GetImportParams;
get_key(GetKeyRequest) -> KeyAnswer: GetKey;
list_keys(ListKeysRequest) -> ListKeysAnswer: ListKeys;
list_upcoming(ListUpcomingRequest) -> ListUpcomingAnswer: ListUpcoming;
rotate_key(KeyRequest) -> KeyAnswer: RotateKey;
enable_key(KeyRequest) -> KeyAnswer: EnableKey;
disable_key(KeyRequest) -> KeyAnswer: DisableKey;
update_key(UpdateKeyRequest) -> KeyAnswer: UpdateKey;
set_version_enabled(SetVersionEnabledRequest) -> KeyAnswer: SetVersionEnabled;
delete_key(DeleteKeyRequest) -> KeyAnswer: DeleteKey;
cancel_deletion(KeyRequest) -> KeyAnswer: CancelDeletion;
delete_now(KeyRequest) -> KeyAnswer: DeleteNow;
restore_key(KeyRequest) -> KeyAnswer: RestoreKey;
purge_key(KeyRequest) -> KeyAnswer: PurgeKey;
add_alias(AliasRequest) -> KeyAnswer: AddAlias;
remove_alias(AliasRequest) -> KeyAnswer: RemoveAlias;
set_key_policy(SetKeyPolicyRequest) -> KeyAnswer: SetKeyPolicy;
register_resource(RegisterResourceRequest) -> KeyAnswer: RegisterResource;
unregister_resource(UnregisterResourceRequest) -> KeyAnswer: UnregisterResource;
get_history(GetKeyRequest) -> HistoryAnswer: GetHistory;
get_usage(GetKeyRequest) -> UsageAnswer: GetUsage;
get_impact(GetKeyRequest) -> ImpactAnswer: GetImpact;
} }; }
/// `conclave.v1.Instances/CreateInstance`.
#[derive(Clone, Copy, Debug)]
pub struct CreateInstance;
impl Rpc for CreateInstance {
type Request = crate::v1::CreateInstanceRequest;
type Answer = crate::v1::InstanceAnswer;
const PATH: &'static str = "/conclave.v1.Instances/CreateInstance";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Instances/GetInstance`.
#[derive(Clone, Copy, Debug)]
pub struct GetInstance;
impl Rpc for GetInstance {
type Request = crate::v1::GetInstanceRequest;
type Answer = crate::v1::InstanceAnswer;
const PATH: &'static str = "/conclave.v1.Instances/GetInstance";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Instances/ListInstances`.
#[derive(Clone, Copy, Debug)]
pub struct ListInstances;
impl Rpc for ListInstances {
type Request = crate::v1::ListInstancesRequest;
type Answer = crate::v1::ListInstancesAnswer;
const PATH: &'static str = "/conclave.v1.Instances/ListInstances";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Instances/SetInstancePolicy`.
#[derive(Clone, Copy, Debug)]
pub struct SetInstancePolicy;
impl Rpc for SetInstancePolicy {
type Request = crate::v1::SetInstancePolicyRequest;
type Answer = crate::v1::InstanceAnswer;
const PATH: &'static str = "/conclave.v1.Instances/SetInstancePolicy";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Instances/SetQuota`.
#[derive(Clone, Copy, Debug)]
pub struct SetQuota;
impl Rpc for SetQuota {
type Request = crate::v1::SetQuotaRequest;
type Answer = crate::v1::InstanceAnswer;
const PATH: &'static str = "/conclave.v1.Instances/SetQuota";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Instances/DeleteInstance`.
#[derive(Clone, Copy, Debug)]
pub struct DeleteInstance;
impl Rpc for DeleteInstance {
type Request = crate::v1::InstanceRequest;
type Answer = crate::v1::DeletedAnswer;
const PATH: &'static str = "/conclave.v1.Instances/DeleteInstance";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Instances/CloseInstance`.
#[derive(Clone, Copy, Debug)]
pub struct CloseInstance;
impl Rpc for CloseInstance {
type Request = crate::v1::InstanceRequest;
type Answer = crate::v1::InstanceAnswer;
const PATH: &'static str = "/conclave.v1.Instances/CloseInstance";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Instances/ReopenInstance`.
#[derive(Clone, Copy, Debug)]
pub struct ReopenInstance;
impl Rpc for ReopenInstance {
type Request = crate::v1::InstanceRequest;
type Answer = crate::v1::InstanceAnswer;
const PATH: &'static str = "/conclave.v1.Instances/ReopenInstance";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Instances/CreateKeyRing`.
#[derive(Clone, Copy, Debug)]
pub struct CreateKeyRing;
impl Rpc for CreateKeyRing {
type Request = crate::v1::KeyRingRequest;
type Answer = crate::v1::KeyRingAnswer;
const PATH: &'static str = "/conclave.v1.Instances/CreateKeyRing";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Instances/ListKeyRings`.
#[derive(Clone, Copy, Debug)]
pub struct ListKeyRings;
impl Rpc for ListKeyRings {
type Request = crate::v1::ListKeyRingsRequest;
type Answer = crate::v1::ListKeyRingsAnswer;
const PATH: &'static str = "/conclave.v1.Instances/ListKeyRings";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Instances/DeleteKeyRing`.
#[derive(Clone, Copy, Debug)]
pub struct DeleteKeyRing;
impl Rpc for DeleteKeyRing {
type Request = crate::v1::DeleteKeyRingRequest;
type Answer = crate::v1::DeletedAnswer;
const PATH: &'static str = "/conclave.v1.Instances/DeleteKeyRing";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Instances/SetDeletionFloor`.
#[derive(Clone, Copy, Debug)]
pub struct SetDeletionFloor;
impl Rpc for SetDeletionFloor {
type Request = crate::v1::SetDeletionFloorRequest;
type Answer = crate::v1::DeletionFloorAnswer;
const PATH: &'static str = "/conclave.v1.Instances/SetDeletionFloor";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Instances/GetDeletionFloor`.
#[derive(Clone, Copy, Debug)]
pub struct GetDeletionFloor;
impl Rpc for GetDeletionFloor {
type Request = crate::v1::GetDeletionFloorRequest;
type Answer = crate::v1::DeletionFloorAnswer;
const PATH: &'static str = "/conclave.v1.Instances/GetDeletionFloor";
const EFFECT: Effect = Effect::None;
}
/// Gives these calls to a macro, after what else it is given.
#[macro_export]
macro_rules! instances_calls { ($each:ident $($more:tt)*) => { $each! { $($more)*;
create_instance(CreateInstanceRequest) -> InstanceAnswer: CreateInstance;
get_instance(GetInstanceRequest) -> InstanceAnswer: GetInstance;
list_instances(ListInstancesRequest) -> ListInstancesAnswer: ListInstances;
set_instance_policy(SetInstancePolicyRequest) -> InstanceAnswer: SetInstancePolicy;
set_quota(SetQuotaRequest) -> InstanceAnswer: SetQuota;
delete_instance(InstanceRequest) -> DeletedAnswer: DeleteInstance;
close_instance(InstanceRequest) -> InstanceAnswer: CloseInstance;
reopen_instance(InstanceRequest) -> InstanceAnswer: ReopenInstance;
create_key_ring(KeyRingRequest) -> KeyRingAnswer: CreateKeyRing;
list_key_rings(ListKeyRingsRequest) -> ListKeyRingsAnswer: ListKeyRings;
delete_key_ring(DeleteKeyRingRequest) -> DeletedAnswer: DeleteKeyRing;
set_deletion_floor(SetDeletionFloorRequest) -> DeletionFloorAnswer: SetDeletionFloor;
get_deletion_floor(GetDeletionFloorRequest) -> DeletionFloorAnswer: GetDeletionFloor;
} }; }
/// `conclave.v1.Crypto/Encrypt`.
#[derive(Clone, Copy, Debug)]
pub struct Encrypt;
impl Rpc for Encrypt {
type Request = crate::v1::EncryptRequest;
type Answer = crate::v1::EncryptAnswer;
const PATH: &'static str = "/conclave.v1.Crypto/Encrypt";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Crypto/Decrypt`.
#[derive(Clone, Copy, Debug)]
pub struct Decrypt;
impl Rpc for Decrypt {
type Request = crate::v1::DecryptRequest;
type Answer = crate::v1::DecryptAnswer;
const PATH: &'static str = "/conclave.v1.Crypto/Decrypt";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Crypto/GenerateDataKey`.
#[derive(Clone, Copy, Debug)]
pub struct GenerateDataKey;
impl Rpc for GenerateDataKey {
type Request = crate::v1::GenerateDataKeyRequest;
type Answer = crate::v1::GenerateDataKeyAnswer;
const PATH: &'static str = "/conclave.v1.Crypto/GenerateDataKey";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Crypto/Rewrap`.
#[derive(Clone, Copy, Debug)]
pub struct Rewrap;
impl Rpc for Rewrap {
type Request = crate::v1::RewrapRequest;
type Answer = crate::v1::RewrapAnswer;
const PATH: &'static str = "/conclave.v1.Crypto/Rewrap";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Crypto/ExportKey`.
#[derive(Clone, Copy, Debug)]
pub struct ExportKey;
impl Rpc for ExportKey {
type Request = crate::v1::ExportKeyRequest;
type Answer = crate::v1::ExportKeyAnswer;
const PATH: &'static str = "/conclave.v1.Crypto/ExportKey";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Crypto/Random`.
#[derive(Clone, Copy, Debug)]
pub struct Random;
impl Rpc for Random {
type Request = crate::v1::RandomRequest;
type Answer = crate::v1::RandomAnswer;
const PATH: &'static str = "/conclave.v1.Crypto/Random";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Crypto/BatchEncrypt`.
#[derive(Clone, Copy, Debug)]
pub struct BatchEncrypt;
impl Rpc for BatchEncrypt {
type Request = crate::v1::BatchEncryptRequest;
type Answer = crate::v1::BatchEncryptAnswer;
const PATH: &'static str = "/conclave.v1.Crypto/BatchEncrypt";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Crypto/BatchDecrypt`.
#[derive(Clone, Copy, Debug)]
pub struct BatchDecrypt;
impl Rpc for BatchDecrypt {
type Request = crate::v1::BatchDecryptRequest;
type Answer = crate::v1::BatchDecryptAnswer;
const PATH: &'static str = "/conclave.v1.Crypto/BatchDecrypt";
const EFFECT: Effect = Effect::None;
}
/// Gives these calls to a macro, after what else it is given.
#[macro_export]
macro_rules! crypto_calls { ($each:ident $($more:tt)*) => { $each! { $($more)*;
encrypt(EncryptRequest) -> EncryptAnswer: Encrypt;
decrypt(DecryptRequest) -> DecryptAnswer: Decrypt;
generate_data_key(GenerateDataKeyRequest) -> GenerateDataKeyAnswer: GenerateDataKey;
rewrap(RewrapRequest) -> RewrapAnswer: Rewrap;
export_key(ExportKeyRequest) -> ExportKeyAnswer: ExportKey;
random(RandomRequest) -> RandomAnswer: Random;
batch_encrypt(BatchEncryptRequest) -> BatchEncryptAnswer: BatchEncrypt;
batch_decrypt(BatchDecryptRequest) -> BatchDecryptAnswer: BatchDecrypt;
} }; }
/// `conclave.v1.Operator/Init`.
#[derive(Clone, Copy, Debug)]
pub struct Init;
impl Rpc for Init {
type Request = crate::v1::InitRequest;
type Answer = crate::v1::InitAnswer;
const PATH: &'static str = "/conclave.v1.Operator/Init";
const EFFECT: Effect = Effect::Once;
}
/// `conclave.v1.Operator/SubmitShare`.
#[derive(Clone, Copy, Debug)]
pub struct SubmitShare;
impl Rpc for SubmitShare {
type Request = crate::v1::SubmitShareRequest;
type Answer = crate::v1::SubmitShareAnswer;
const PATH: &'static str = "/conclave.v1.Operator/SubmitShare";
const EFFECT: Effect = Effect::Once;
}
/// `conclave.v1.Operator/GetChallenge`.
#[derive(Clone, Copy, Debug)]
pub struct GetChallenge;
impl Rpc for GetChallenge {
type Request = crate::v1::GetChallengeRequest;
type Answer = crate::v1::GetChallengeAnswer;
const PATH: &'static str = "/conclave.v1.Operator/GetChallenge";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Operator/Drill`.
#[derive(Clone, Copy, Debug)]
pub struct Drill;
impl Rpc for Drill {
type Request = crate::v1::DrillRequest;
type Answer = crate::v1::DrillAnswer;
const PATH: &'static str = "/conclave.v1.Operator/Drill";
const EFFECT: Effect = Effect::Once;
}
/// `conclave.v1.Operator/SubmitProof`.
#[derive(Clone, Copy, Debug)]
pub struct SubmitProof;
impl Rpc for SubmitProof {
type Request = crate::v1::SubmitProofRequest;
type Answer = crate::v1::DrillAnswer;
const PATH: &'static str = "/conclave.v1.Operator/SubmitProof";
const EFFECT: Effect = Effect::Once;
}
/// `conclave.v1.Operator/Rekey`.
#[derive(Clone, Copy, Debug)]
pub struct Rekey;
impl Rpc for Rekey {
type Request = crate::v1::RekeyRequest;
type Answer = crate::v1::CeremonyAnswer;
const PATH: &'static str = "/conclave.v1.Operator/Rekey";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Operator/RotateWrappingKey`.
#[derive(Clone, Copy, Debug)]
pub struct RotateWrappingKey;
impl Rpc for RotateWrappingKey {
type Request = crate::v1::RotateWrappingKeyRequest;
type Answer = crate::v1::CeremonyAnswer;
const PATH: &'static str = "/conclave.v1.Operator/RotateWrappingKey";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Operator/EndRenewal`.
#[derive(Clone, Copy, Debug)]
pub struct EndRenewal;
impl Rpc for EndRenewal {
type Request = crate::v1::EndRenewalRequest;
type Answer = crate::v1::CeremonyAnswer;
const PATH: &'static str = "/conclave.v1.Operator/EndRenewal";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Operator/StopRecovery`.
#[derive(Clone, Copy, Debug)]
pub struct StopRecovery;
impl Rpc for StopRecovery {
type Request = crate::v1::StopRecoveryRequest;
type Answer = crate::v1::CeremonyAnswer;
const PATH: &'static str = "/conclave.v1.Operator/StopRecovery";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Operator/Seal`.
#[derive(Clone, Copy, Debug)]
pub struct Seal;
impl Rpc for Seal {
type Request = crate::v1::SealRequest;
type Answer = crate::v1::SealAnswer;
const PATH: &'static str = "/conclave.v1.Operator/Seal";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Operator/Status`.
#[derive(Clone, Copy, Debug)]
pub struct Status;
impl Rpc for Status {
type Request = crate::v1::StatusRequest;
type Answer = crate::v1::StatusAnswer;
const PATH: &'static str = "/conclave.v1.Operator/Status";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Operator/AddMember`.
#[derive(Clone, Copy, Debug)]
pub struct AddMember;
impl Rpc for AddMember {
type Request = crate::v1::AddMemberRequest;
type Answer = crate::v1::AddMemberAnswer;
const PATH: &'static str = "/conclave.v1.Operator/AddMember";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Operator/InviteMember`.
#[derive(Clone, Copy, Debug)]
pub struct InviteMember;
impl Rpc for InviteMember {
type Request = crate::v1::InviteMemberRequest;
type Answer = crate::v1::InviteMemberAnswer;
const PATH: &'static str = "/conclave.v1.Operator/InviteMember";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Operator/ChangeMember`.
#[derive(Clone, Copy, Debug)]
pub struct ChangeMember;
impl Rpc for ChangeMember {
type Request = crate::v1::ChangeMemberRequest;
type Answer = crate::v1::ChangeMemberAnswer;
const PATH: &'static str = "/conclave.v1.Operator/ChangeMember";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Operator/FindMembers`.
#[derive(Clone, Copy, Debug)]
pub struct FindMembers;
impl Rpc for FindMembers {
type Request = crate::v1::FindMembersRequest;
type Answer = crate::v1::FindMembersAnswer;
const PATH: &'static str = "/conclave.v1.Operator/FindMembers";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Operator/RevokeCertificate`.
#[derive(Clone, Copy, Debug)]
pub struct RevokeCertificate;
impl Rpc for RevokeCertificate {
type Request = crate::v1::RevokeCertificateRequest;
type Answer = crate::v1::RevokeCertificateAnswer;
const PATH: &'static str = "/conclave.v1.Operator/RevokeCertificate";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Operator/AcceptTime`.
#[derive(Clone, Copy, Debug)]
pub struct AcceptTime;
impl Rpc for AcceptTime {
type Request = crate::v1::AcceptTimeRequest;
type Answer = crate::v1::AcceptTimeAnswer;
const PATH: &'static str = "/conclave.v1.Operator/AcceptTime";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Operator/ReadBackup`.
#[derive(Clone, Copy, Debug)]
pub struct ReadBackup;
impl Rpc for ReadBackup {
type Request = crate::v1::ReadBackupRequest;
type Answer = crate::v1::ReadBackupAnswer;
const PATH: &'static str = "/conclave.v1.Operator/ReadBackup";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Operator/ScheduleBackups`.
#[derive(Clone, Copy, Debug)]
pub struct ScheduleBackups;
impl Rpc for ScheduleBackups {
type Request = crate::v1::ScheduleBackupsRequest;
type Answer = crate::v1::BackupScheduleAnswer;
const PATH: &'static str = "/conclave.v1.Operator/ScheduleBackups";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Operator/GetBackupSchedule`.
#[derive(Clone, Copy, Debug)]
pub struct GetBackupSchedule;
impl Rpc for GetBackupSchedule {
type Request = crate::v1::GetBackupScheduleRequest;
type Answer = crate::v1::BackupScheduleAnswer;
const PATH: &'static str = "/conclave.v1.Operator/GetBackupSchedule";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Operator/Diagnose`.
#[derive(Clone, Copy, Debug)]
pub struct Diagnose;
impl Rpc for Diagnose {
type Request = crate::v1::DiagnoseRequest;
type Answer = crate::v1::DiagnoseAnswer;
const PATH: &'static str = "/conclave.v1.Operator/Diagnose";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Operator/Reload`.
#[derive(Clone, Copy, Debug)]
pub struct Reload;
impl Rpc for Reload {
type Request = crate::v1::ReloadRequest;
type Answer = crate::v1::ReloadAnswer;
const PATH: &'static str = "/conclave.v1.Operator/Reload";
const EFFECT: Effect = Effect::None;
}
/// Gives these calls to a macro, after what else it is given.
#[macro_export]
macro_rules! operator_calls { ($each:ident $($more:tt)*) => { $each! { $($more)*;
init(InitRequest) -> InitAnswer: Init;
submit_share(SubmitShareRequest) -> SubmitShareAnswer: SubmitShare;
get_challenge(GetChallengeRequest) -> GetChallengeAnswer: GetChallenge;
drill(DrillRequest) -> DrillAnswer: Drill;
submit_proof(SubmitProofRequest) -> DrillAnswer: SubmitProof;
rekey(RekeyRequest) -> CeremonyAnswer: Rekey;
rotate_wrapping_key(RotateWrappingKeyRequest) -> CeremonyAnswer: RotateWrappingKey;
end_renewal(EndRenewalRequest) -> CeremonyAnswer: EndRenewal;
stop_recovery(StopRecoveryRequest) -> CeremonyAnswer: StopRecovery;
seal(SealRequest) -> SealAnswer: Seal;
status(StatusRequest) -> StatusAnswer: Status;
add_member(AddMemberRequest) -> AddMemberAnswer: AddMember;
invite_member(InviteMemberRequest) -> InviteMemberAnswer: InviteMember;
change_member(ChangeMemberRequest) -> ChangeMemberAnswer: ChangeMember;
find_members(FindMembersRequest) -> FindMembersAnswer: FindMembers;
revoke_certificate(RevokeCertificateRequest) -> RevokeCertificateAnswer: RevokeCertificate;
accept_time(AcceptTimeRequest) -> AcceptTimeAnswer: AcceptTime;
read_backup(ReadBackupRequest) -> ReadBackupAnswer: ReadBackup;
schedule_backups(ScheduleBackupsRequest) -> BackupScheduleAnswer: ScheduleBackups;
get_backup_schedule(GetBackupScheduleRequest) -> BackupScheduleAnswer: GetBackupSchedule;
diagnose(DiagnoseRequest) -> DiagnoseAnswer: Diagnose;
reload(ReloadRequest) -> ReloadAnswer: Reload;
} }; }
/// `conclave.v1.Access/CreatePrincipal`.
#[derive(Clone, Copy, Debug)]
pub struct CreatePrincipal;
impl Rpc for CreatePrincipal {
type Request = crate::v1::CreatePrincipalRequest;
type Answer = crate::v1::PrincipalAnswer;
const PATH: &'static str = "/conclave.v1.Access/CreatePrincipal";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/GetPrincipal`.
#[derive(Clone, Copy, Debug)]
pub struct GetPrincipal;
impl Rpc for GetPrincipal {
type Request = crate::v1::GetPrincipalRequest;
type Answer = crate::v1::PrincipalAnswer;
const PATH: &'static str = "/conclave.v1.Access/GetPrincipal";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Access/ListPrincipals`.
#[derive(Clone, Copy, Debug)]
pub struct ListPrincipals;
impl Rpc for ListPrincipals {
type Request = crate::v1::ListPrincipalsRequest;
type Answer = crate::v1::ListPrincipalsAnswer;
const PATH: &'static str = "/conclave.v1.Access/ListPrincipals";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Access/UpdatePrincipal`.
#[derive(Clone, Copy, Debug)]
pub struct UpdatePrincipal;
impl Rpc for UpdatePrincipal {
type Request = crate::v1::UpdatePrincipalRequest;
type Answer = crate::v1::PrincipalAnswer;
const PATH: &'static str = "/conclave.v1.Access/UpdatePrincipal";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/DisablePrincipal`.
#[derive(Clone, Copy, Debug)]
pub struct DisablePrincipal;
impl Rpc for DisablePrincipal {
type Request = crate::v1::PrincipalRequest;
type Answer = crate::v1::PrincipalAnswer;
const PATH: &'static str = "/conclave.v1.Access/DisablePrincipal";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/AddToGroup`.
#[derive(Clone, Copy, Debug)]
pub struct AddToGroup;
impl Rpc for AddToGroup {
type Request = crate::v1::GroupRequest;
type Answer = crate::v1::PrincipalAnswer;
const PATH: &'static str = "/conclave.v1.Access/AddToGroup";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/RemoveFromGroup`.
#[derive(Clone, Copy, Debug)]
pub struct RemoveFromGroup;
impl Rpc for RemoveFromGroup {
type Request = crate::v1::GroupRequest;
type Answer = crate::v1::PrincipalAnswer;
const PATH: &'static str = "/conclave.v1.Access/RemoveFromGroup";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/AddCredential`.
#[derive(Clone, Copy, Debug)]
pub struct AddCredential;
impl Rpc for AddCredential {
type Request = crate::v1::AddCredentialRequest;
type Answer = crate::v1::PrincipalAnswer;
const PATH: &'static str = "/conclave.v1.Access/AddCredential";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/RevokeCredential`.
#[derive(Clone, Copy, Debug)]
pub struct RevokeCredential;
impl Rpc for RevokeCredential {
type Request = crate::v1::RevokeCredentialRequest;
type Answer = crate::v1::PrincipalAnswer;
const PATH: &'static str = "/conclave.v1.Access/RevokeCredential";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/AddIssuer`.
#[derive(Clone, Copy, Debug)]
pub struct AddIssuer;
impl Rpc for AddIssuer {
type Request = crate::v1::AddIssuerRequest;
type Answer = crate::v1::IssuerAnswer;
const PATH: &'static str = "/conclave.v1.Access/AddIssuer";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/ListIssuers`.
#[derive(Clone, Copy, Debug)]
pub struct ListIssuers;
impl Rpc for ListIssuers {
type Request = crate::v1::ListIssuersRequest;
type Answer = crate::v1::ListIssuersAnswer;
const PATH: &'static str = "/conclave.v1.Access/ListIssuers";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Access/RemoveIssuer`.
#[derive(Clone, Copy, Debug)]
pub struct RemoveIssuer;
impl Rpc for RemoveIssuer {
type Request = crate::v1::RemoveIssuerRequest;
type Answer = crate::v1::IssuerAnswer;
const PATH: &'static str = "/conclave.v1.Access/RemoveIssuer";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/SignIn`.
#[derive(Clone, Copy, Debug)]
pub struct SignIn;
impl Rpc for SignIn {
type Request = crate::v1::SignInRequest;
type Answer = crate::v1::CreateTokenAnswer;
const PATH: &'static str = "/conclave.v1.Access/SignIn";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/SignOut`.
#[derive(Clone, Copy, Debug)]
pub struct SignOut;
impl Rpc for SignOut {
type Request = crate::v1::SignOutRequest;
type Answer = crate::v1::TokenAnswer;
const PATH: &'static str = "/conclave.v1.Access/SignOut";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/ListPermissions`.
#[derive(Clone, Copy, Debug)]
pub struct ListPermissions;
impl Rpc for ListPermissions {
type Request = crate::v1::ListPermissionsRequest;
type Answer = crate::v1::ListPermissionsAnswer;
const PATH: &'static str = "/conclave.v1.Access/ListPermissions";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Access/CreateToken`.
#[derive(Clone, Copy, Debug)]
pub struct CreateToken;
impl Rpc for CreateToken {
type Request = crate::v1::CreateTokenRequest;
type Answer = crate::v1::CreateTokenAnswer;
const PATH: &'static str = "/conclave.v1.Access/CreateToken";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/ListTokens`.
#[derive(Clone, Copy, Debug)]
pub struct ListTokens;
impl Rpc for ListTokens {
type Request = crate::v1::ListTokensRequest;
type Answer = crate::v1::ListTokensAnswer;
const PATH: &'static str = "/conclave.v1.Access/ListTokens";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Access/RevokeToken`.
#[derive(Clone, Copy, Debug)]
pub struct RevokeToken;
impl Rpc for RevokeToken {
type Request = crate::v1::RevokeTokenRequest;
type Answer = crate::v1::TokenAnswer;
const PATH: &'static str = "/conclave.v1.Access/RevokeToken";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/RenewToken`.
#[derive(Clone, Copy, Debug)]
pub struct RenewToken;
impl Rpc for RenewToken {
type Request = crate::v1::RenewTokenRequest;
type Answer = crate::v1::CreateTokenAnswer;
const PATH: &'static str = "/conclave.v1.Access/RenewToken";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/BindRole`.
#[derive(Clone, Copy, Debug)]
pub struct BindRole;
impl Rpc for BindRole {
type Request = crate::v1::BindRoleRequest;
type Answer = crate::v1::BindingAnswer;
const PATH: &'static str = "/conclave.v1.Access/BindRole";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/UnbindRole`.
#[derive(Clone, Copy, Debug)]
pub struct UnbindRole;
impl Rpc for UnbindRole {
type Request = crate::v1::UnbindRoleRequest;
type Answer = crate::v1::BindingAnswer;
const PATH: &'static str = "/conclave.v1.Access/UnbindRole";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Access/ListBindings`.
#[derive(Clone, Copy, Debug)]
pub struct ListBindings;
impl Rpc for ListBindings {
type Request = crate::v1::ListBindingsRequest;
type Answer = crate::v1::ListBindingsAnswer;
const PATH: &'static str = "/conclave.v1.Access/ListBindings";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Access/CheckRole`.
#[derive(Clone, Copy, Debug)]
pub struct CheckRole;
impl Rpc for CheckRole {
type Request = crate::v1::CheckRoleRequest;
type Answer = crate::v1::CheckRoleAnswer;
const PATH: &'static str = "/conclave.v1.Access/CheckRole";
const EFFECT: Effect = Effect::None;
}
/// Gives these calls to a macro, after what else it is given.
#[macro_export]
macro_rules! access_calls { ($each:ident $($more:tt)*) => { $each! { $($more)*;
create_principal(CreatePrincipalRequest) -> PrincipalAnswer: CreatePrincipal;
get_principal(GetPrincipalRequest) -> PrincipalAnswer: GetPrincipal;
list_principals(ListPrincipalsRequest) -> ListPrincipalsAnswer: ListPrincipals;
update_principal(UpdatePrincipalRequest) -> PrincipalAnswer: UpdatePrincipal;
disable_principal(PrincipalRequest) -> PrincipalAnswer: DisablePrincipal;
add_to_group(GroupRequest) -> PrincipalAnswer: AddToGroup;
remove_from_group(GroupRequest) -> PrincipalAnswer: RemoveFromGroup;
add_credential(AddCredentialRequest) -> PrincipalAnswer: AddCredential;
revoke_credential(RevokeCredentialRequest) -> PrincipalAnswer: RevokeCredential;
add_issuer(AddIssuerRequest) -> IssuerAnswer: AddIssuer;
list_issuers(ListIssuersRequest) -> ListIssuersAnswer: ListIssuers;
remove_issuer(RemoveIssuerRequest) -> IssuerAnswer: RemoveIssuer;
sign_in(SignInRequest) -> CreateTokenAnswer: SignIn;
sign_out(SignOutRequest) -> TokenAnswer: SignOut;
list_permissions(ListPermissionsRequest) -> ListPermissionsAnswer: ListPermissions;
create_token(CreateTokenRequest) -> CreateTokenAnswer: CreateToken;
list_tokens(ListTokensRequest) -> ListTokensAnswer: ListTokens;
revoke_token(RevokeTokenRequest) -> TokenAnswer: RevokeToken;
renew_token(RenewTokenRequest) -> CreateTokenAnswer: RenewToken;
bind_role(BindRoleRequest) -> BindingAnswer: BindRole;
unbind_role(UnbindRoleRequest) -> BindingAnswer: UnbindRole;
list_bindings(ListBindingsRequest) -> ListBindingsAnswer: ListBindings;
check_role(CheckRoleRequest) -> CheckRoleAnswer: CheckRole;
} }; }
/// `conclave.v1.Approvals/ListApprovalPolicies`.
#[derive(Clone, Copy, Debug)]
pub struct ListApprovalPolicies;
impl Rpc for ListApprovalPolicies {
type Request = crate::v1::ListApprovalPoliciesRequest;
type Answer = crate::v1::ListApprovalPoliciesAnswer;
const PATH: &'static str = "/conclave.v1.Approvals/ListApprovalPolicies";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Approvals/GetApprovalPolicy`.
#[derive(Clone, Copy, Debug)]
pub struct GetApprovalPolicy;
impl Rpc for GetApprovalPolicy {
type Request = crate::v1::GetApprovalPolicyRequest;
type Answer = crate::v1::ApprovalPolicyAnswer;
const PATH: &'static str = "/conclave.v1.Approvals/GetApprovalPolicy";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Approvals/SetApprovalPolicy`.
#[derive(Clone, Copy, Debug)]
pub struct SetApprovalPolicy;
impl Rpc for SetApprovalPolicy {
type Request = crate::v1::SetApprovalPolicyRequest;
type Answer = crate::v1::ApprovalPolicyAnswer;
const PATH: &'static str = "/conclave.v1.Approvals/SetApprovalPolicy";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Approvals/RemoveApprovalPolicy`.
#[derive(Clone, Copy, Debug)]
pub struct RemoveApprovalPolicy;
impl Rpc for RemoveApprovalPolicy {
type Request = crate::v1::RemoveApprovalPolicyRequest;
type Answer = crate::v1::ApprovalPolicyAnswer;
const PATH: &'static str = "/conclave.v1.Approvals/RemoveApprovalPolicy";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Approvals/ListApprovals`.
#[derive(Clone, Copy, Debug)]
pub struct ListApprovals;
impl Rpc for ListApprovals {
type Request = crate::v1::ListApprovalsRequest;
type Answer = crate::v1::ListApprovalsAnswer;
const PATH: &'static str = "/conclave.v1.Approvals/ListApprovals";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Approvals/GetApproval`.
#[derive(Clone, Copy, Debug)]
pub struct GetApproval;
impl Rpc for GetApproval {
type Request = crate::v1::GetApprovalRequest;
type Answer = crate::v1::ApprovalAnswer;
const PATH: &'static str = "/conclave.v1.Approvals/GetApproval";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Approvals/Approve`.
#[derive(Clone, Copy, Debug)]
pub struct Approve;
impl Rpc for Approve {
type Request = crate::v1::ApproveRequest;
type Answer = crate::v1::ApprovalAnswer;
const PATH: &'static str = "/conclave.v1.Approvals/Approve";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Approvals/RejectApproval`.
#[derive(Clone, Copy, Debug)]
pub struct RejectApproval;
impl Rpc for RejectApproval {
type Request = crate::v1::DecideRequest;
type Answer = crate::v1::ApprovalAnswer;
const PATH: &'static str = "/conclave.v1.Approvals/RejectApproval";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Approvals/WithdrawApproval`.
#[derive(Clone, Copy, Debug)]
pub struct WithdrawApproval;
impl Rpc for WithdrawApproval {
type Request = crate::v1::DecideRequest;
type Answer = crate::v1::ApprovalAnswer;
const PATH: &'static str = "/conclave.v1.Approvals/WithdrawApproval";
const EFFECT: Effect = Effect::Change;
}
/// Gives these calls to a macro, after what else it is given.
#[macro_export]
macro_rules! approvals_calls { ($each:ident $($more:tt)*) => { $each! { $($more)*;
list_approval_policies(ListApprovalPoliciesRequest) -> ListApprovalPoliciesAnswer: ListApprovalPolicies;
get_approval_policy(GetApprovalPolicyRequest) -> ApprovalPolicyAnswer: GetApprovalPolicy;
set_approval_policy(SetApprovalPolicyRequest) -> ApprovalPolicyAnswer: SetApprovalPolicy;
remove_approval_policy(RemoveApprovalPolicyRequest) -> ApprovalPolicyAnswer: RemoveApprovalPolicy;
list_approvals(ListApprovalsRequest) -> ListApprovalsAnswer: ListApprovals;
get_approval(GetApprovalRequest) -> ApprovalAnswer: GetApproval;
approve(ApproveRequest) -> ApprovalAnswer: Approve;
reject_approval(DecideRequest) -> ApprovalAnswer: RejectApproval;
withdraw_approval(DecideRequest) -> ApprovalAnswer: WithdrawApproval;
} }; }
/// `conclave.v1.Audit/ListAudit`.
#[derive(Clone, Copy, Debug)]
pub struct ListAudit;
impl Rpc for ListAudit {
type Request = crate::v1::ListAuditRequest;
type Answer = crate::v1::ListAuditAnswer;
const PATH: &'static str = "/conclave.v1.Audit/ListAudit";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Audit/ReadAudit`.
#[derive(Clone, Copy, Debug)]
pub struct ReadAudit;
impl Rpc for ReadAudit {
type Request = crate::v1::ReadAuditRequest;
type Answer = crate::v1::ReadAuditAnswer;
const PATH: &'static str = "/conclave.v1.Audit/ReadAudit";
const EFFECT: Effect = Effect::None;
}
/// Gives these calls to a macro, after what else it is given.
#[macro_export]
macro_rules! audit_calls { ($each:ident $($more:tt)*) => { $each! { $($more)*;
list_audit(ListAuditRequest) -> ListAuditAnswer: ListAudit;
read_audit(ReadAuditRequest) -> ReadAuditAnswer: ReadAudit;
} }; }
/// `conclave.v1.Events/AddSubscription`.
#[derive(Clone, Copy, Debug)]
pub struct AddSubscription;
impl Rpc for AddSubscription {
type Request = crate::v1::AddSubscriptionRequest;
type Answer = crate::v1::SubscriptionAnswer;
const PATH: &'static str = "/conclave.v1.Events/AddSubscription";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Events/ListSubscriptions`.
#[derive(Clone, Copy, Debug)]
pub struct ListSubscriptions;
impl Rpc for ListSubscriptions {
type Request = crate::v1::ListSubscriptionsRequest;
type Answer = crate::v1::ListSubscriptionsAnswer;
const PATH: &'static str = "/conclave.v1.Events/ListSubscriptions";
const EFFECT: Effect = Effect::None;
}
/// `conclave.v1.Events/RemoveSubscription`.
#[derive(Clone, Copy, Debug)]
pub struct RemoveSubscription;
impl Rpc for RemoveSubscription {
type Request = crate::v1::RemoveSubscriptionRequest;
type Answer = crate::v1::SubscriptionAnswer;
const PATH: &'static str = "/conclave.v1.Events/RemoveSubscription";
const EFFECT: Effect = Effect::Change;
}
/// `conclave.v1.Events/TestSubscription`.
#[derive(Clone, Copy, Debug)]
pub struct TestSubscription;
impl Rpc for TestSubscription {
type Request = crate::v1::TestSubscriptionRequest;
type Answer = crate::v1::TestSubscriptionAnswer;
const PATH: &'static str = "/conclave.v1.Events/TestSubscription";
const EFFECT: Effect = Effect::Once;
}
/// Gives these calls to a macro, after what else it is given.
#[macro_export]
macro_rules! events_calls { ($each:ident $($more:tt)*) => { $each! { $($more)*;
add_subscription(AddSubscriptionRequest) -> SubscriptionAnswer: AddSubscription;
list_subscriptions(ListSubscriptionsRequest) -> ListSubscriptionsAnswer: ListSubscriptions;
remove_subscription(RemoveSubscriptionRequest) -> SubscriptionAnswer: RemoveSubscription;
test_subscription(TestSubscriptionRequest) -> TestSubscriptionAnswer: TestSubscription;
} }; }
/// `conclave.v1.Bench/Echo`.
#[derive(Clone, Copy, Debug)]
pub struct Echo;
impl Rpc for Echo {
type Request = crate::v1::EchoRequest;
type Answer = crate::v1::EchoAnswer;
const PATH: &'static str = "/conclave.v1.Bench/Echo";
const EFFECT: Effect = Effect::Once;
}
/// `conclave.v1.Bench/Count`.
#[derive(Clone, Copy, Debug)]
pub struct Count;
impl Rpc for Count {
type Request = crate::v1::CountRequest;
type Answer = crate::v1::CountAnswer;
const PATH: &'static str = "/conclave.v1.Bench/Count";
const EFFECT: Effect = Effect::Once;
}
/// Gives these calls to a macro, after what else it is given.
#[macro_export]
macro_rules! bench_calls { ($each:ident $($more:tt)*) => { $each! { $($more)*;
echo(EchoRequest) -> EchoAnswer: Echo;
count(CountRequest) -> CountAnswer: Count;
} }; }
impl Change for crate::v1::AcceptTimeRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::AddCredentialRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::AddIssuerRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::AddMemberRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::AddSubscriptionRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::AliasRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::ApproveRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::BindRoleRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::ChangeMemberRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::CreateImportParamsRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::CreateInstanceRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::CreateKeyRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::CreatePrincipalRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::CreateTokenRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::DecideRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::DeleteKeyRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::DeleteKeyRingRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::EndRenewalRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::GetImportParamsRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::GroupRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::ImportKeyRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::InstanceRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::InviteMemberRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::KeyRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::KeyRingRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::PrincipalRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::RegisterResourceRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::RekeyRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::RemoveApprovalPolicyRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::RemoveIssuerRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::RemoveSubscriptionRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::RenewTokenRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::RevokeCertificateRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::RevokeCredentialRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::RevokeTokenRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::RotateWrappingKeyRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::ScheduleBackupsRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::SealRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::SetApprovalPolicyRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::SetDeletionFloorRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::SetInstancePolicyRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::SetKeyPolicyRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::SetQuotaRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::SetVersionEnabledRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::SignInRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::SignOutRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::StopRecoveryRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::UnbindRoleRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::UnregisterResourceRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::UpdateKeyRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
impl Change for crate::v1::UpdatePrincipalRequest {
fn request_id(&mut self) -> &mut String { &mut self.request_id }
}
/// Gives these calls to a macro, after what else it is given.
#[macro_export]
macro_rules! public_calls { ($each:ident $($more:tt)*) => { $each! { $($more)*;
create_key(CreateKeyRequest) -> KeyAnswer: CreateKey;
import_key(ImportKeyRequest) -> KeyAnswer: ImportKey;
create_import_params(CreateImportParamsRequest) -> ImportParamsAnswer: CreateImportParams;
get_import_params(GetImportParamsRequest) -> ImportParamsAnswer: GetImportParams;
get_key(GetKeyRequest) -> KeyAnswer: GetKey;
list_keys(ListKeysRequest) -> ListKeysAnswer: ListKeys;
list_upcoming(ListUpcomingRequest) -> ListUpcomingAnswer: ListUpcoming;
rotate_key(KeyRequest) -> KeyAnswer: RotateKey;
enable_key(KeyRequest) -> KeyAnswer: EnableKey;
disable_key(KeyRequest) -> KeyAnswer: DisableKey;
update_key(UpdateKeyRequest) -> KeyAnswer: UpdateKey;
set_version_enabled(SetVersionEnabledRequest) -> KeyAnswer: SetVersionEnabled;
delete_key(DeleteKeyRequest) -> KeyAnswer: DeleteKey;
cancel_deletion(KeyRequest) -> KeyAnswer: CancelDeletion;
delete_now(KeyRequest) -> KeyAnswer: DeleteNow;
restore_key(KeyRequest) -> KeyAnswer: RestoreKey;
purge_key(KeyRequest) -> KeyAnswer: PurgeKey;
add_alias(AliasRequest) -> KeyAnswer: AddAlias;
remove_alias(AliasRequest) -> KeyAnswer: RemoveAlias;
set_key_policy(SetKeyPolicyRequest) -> KeyAnswer: SetKeyPolicy;
register_resource(RegisterResourceRequest) -> KeyAnswer: RegisterResource;
unregister_resource(UnregisterResourceRequest) -> KeyAnswer: UnregisterResource;
get_history(GetKeyRequest) -> HistoryAnswer: GetHistory;
get_usage(GetKeyRequest) -> UsageAnswer: GetUsage;
get_impact(GetKeyRequest) -> ImpactAnswer: GetImpact;
create_instance(CreateInstanceRequest) -> InstanceAnswer: CreateInstance;
get_instance(GetInstanceRequest) -> InstanceAnswer: GetInstance;
list_instances(ListInstancesRequest) -> ListInstancesAnswer: ListInstances;
set_instance_policy(SetInstancePolicyRequest) -> InstanceAnswer: SetInstancePolicy;
set_quota(SetQuotaRequest) -> InstanceAnswer: SetQuota;
delete_instance(InstanceRequest) -> DeletedAnswer: DeleteInstance;
close_instance(InstanceRequest) -> InstanceAnswer: CloseInstance;
reopen_instance(InstanceRequest) -> InstanceAnswer: ReopenInstance;
create_key_ring(KeyRingRequest) -> KeyRingAnswer: CreateKeyRing;
list_key_rings(ListKeyRingsRequest) -> ListKeyRingsAnswer: ListKeyRings;
delete_key_ring(DeleteKeyRingRequest) -> DeletedAnswer: DeleteKeyRing;
set_deletion_floor(SetDeletionFloorRequest) -> DeletionFloorAnswer: SetDeletionFloor;
get_deletion_floor(GetDeletionFloorRequest) -> DeletionFloorAnswer: GetDeletionFloor;
encrypt(EncryptRequest) -> EncryptAnswer: Encrypt;
decrypt(DecryptRequest) -> DecryptAnswer: Decrypt;
generate_data_key(GenerateDataKeyRequest) -> GenerateDataKeyAnswer: GenerateDataKey;
rewrap(RewrapRequest) -> RewrapAnswer: Rewrap;
export_key(ExportKeyRequest) -> ExportKeyAnswer: ExportKey;
random(RandomRequest) -> RandomAnswer: Random;
batch_encrypt(BatchEncryptRequest) -> BatchEncryptAnswer: BatchEncrypt;
batch_decrypt(BatchDecryptRequest) -> BatchDecryptAnswer: BatchDecrypt;
init(InitRequest) -> InitAnswer: Init;
submit_share(SubmitShareRequest) -> SubmitShareAnswer: SubmitShare;
get_challenge(GetChallengeRequest) -> GetChallengeAnswer: GetChallenge;
drill(DrillRequest) -> DrillAnswer: Drill;
submit_proof(SubmitProofRequest) -> DrillAnswer: SubmitProof;
rekey(RekeyRequest) -> CeremonyAnswer: Rekey;
rotate_wrapping_key(RotateWrappingKeyRequest) -> CeremonyAnswer: RotateWrappingKey;
end_renewal(EndRenewalRequest) -> CeremonyAnswer: EndRenewal;
stop_recovery(StopRecoveryRequest) -> CeremonyAnswer: StopRecovery;
seal(SealRequest) -> SealAnswer: Seal;
status(StatusRequest) -> StatusAnswer: Status;
add_member(AddMemberRequest) -> AddMemberAnswer: AddMember;
invite_member(InviteMemberRequest) -> InviteMemberAnswer: InviteMember;
change_member(ChangeMemberRequest) -> ChangeMemberAnswer: ChangeMember;
find_members(FindMembersRequest) -> FindMembersAnswer: FindMembers;
revoke_certificate(RevokeCertificateRequest) -> RevokeCertificateAnswer: RevokeCertificate;
accept_time(AcceptTimeRequest) -> AcceptTimeAnswer: AcceptTime;
read_backup(ReadBackupRequest) -> ReadBackupAnswer: ReadBackup;
schedule_backups(ScheduleBackupsRequest) -> BackupScheduleAnswer: ScheduleBackups;
get_backup_schedule(GetBackupScheduleRequest) -> BackupScheduleAnswer: GetBackupSchedule;
diagnose(DiagnoseRequest) -> DiagnoseAnswer: Diagnose;
reload(ReloadRequest) -> ReloadAnswer: Reload;
create_principal(CreatePrincipalRequest) -> PrincipalAnswer: CreatePrincipal;
get_principal(GetPrincipalRequest) -> PrincipalAnswer: GetPrincipal;
list_principals(ListPrincipalsRequest) -> ListPrincipalsAnswer: ListPrincipals;
update_principal(UpdatePrincipalRequest) -> PrincipalAnswer: UpdatePrincipal;
disable_principal(PrincipalRequest) -> PrincipalAnswer: DisablePrincipal;
add_to_group(GroupRequest) -> PrincipalAnswer: AddToGroup;
remove_from_group(GroupRequest) -> PrincipalAnswer: RemoveFromGroup;
add_credential(AddCredentialRequest) -> PrincipalAnswer: AddCredential;
revoke_credential(RevokeCredentialRequest) -> PrincipalAnswer: RevokeCredential;
add_issuer(AddIssuerRequest) -> IssuerAnswer: AddIssuer;
list_issuers(ListIssuersRequest) -> ListIssuersAnswer: ListIssuers;
remove_issuer(RemoveIssuerRequest) -> IssuerAnswer: RemoveIssuer;
sign_in(SignInRequest) -> CreateTokenAnswer: SignIn;
sign_out(SignOutRequest) -> TokenAnswer: SignOut;
list_permissions(ListPermissionsRequest) -> ListPermissionsAnswer: ListPermissions;
create_token(CreateTokenRequest) -> CreateTokenAnswer: CreateToken;
list_tokens(ListTokensRequest) -> ListTokensAnswer: ListTokens;
revoke_token(RevokeTokenRequest) -> TokenAnswer: RevokeToken;
renew_token(RenewTokenRequest) -> CreateTokenAnswer: RenewToken;
bind_role(BindRoleRequest) -> BindingAnswer: BindRole;
unbind_role(UnbindRoleRequest) -> BindingAnswer: UnbindRole;
list_bindings(ListBindingsRequest) -> ListBindingsAnswer: ListBindings;
check_role(CheckRoleRequest) -> CheckRoleAnswer: CheckRole;
list_approval_policies(ListApprovalPoliciesRequest) -> ListApprovalPoliciesAnswer: ListApprovalPolicies;
get_approval_policy(GetApprovalPolicyRequest) -> ApprovalPolicyAnswer: GetApprovalPolicy;
set_approval_policy(SetApprovalPolicyRequest) -> ApprovalPolicyAnswer: SetApprovalPolicy;
remove_approval_policy(RemoveApprovalPolicyRequest) -> ApprovalPolicyAnswer: RemoveApprovalPolicy;
list_approvals(ListApprovalsRequest) -> ListApprovalsAnswer: ListApprovals;
get_approval(GetApprovalRequest) -> ApprovalAnswer: GetApproval;
approve(ApproveRequest) -> ApprovalAnswer: Approve;
reject_approval(DecideRequest) -> ApprovalAnswer: RejectApproval;
withdraw_approval(DecideRequest) -> ApprovalAnswer: WithdrawApproval;
list_audit(ListAuditRequest) -> ListAuditAnswer: ListAudit;
read_audit(ReadAuditRequest) -> ReadAuditAnswer: ReadAudit;
add_subscription(AddSubscriptionRequest) -> SubscriptionAnswer: AddSubscription;
list_subscriptions(ListSubscriptionsRequest) -> ListSubscriptionsAnswer: ListSubscriptions;
remove_subscription(RemoveSubscriptionRequest) -> SubscriptionAnswer: RemoveSubscription;
test_subscription(TestSubscriptionRequest) -> TestSubscriptionAnswer: TestSubscription;
} }; }
