//! `operator retire`, and the signed record with which a member proves that it will never vote again.

use super::{check_existing, open_error, open_existing, try_lock, unusable, write_mark};
use conclave_cli::offline::OfflineResult;
use conclave_client::{Error, Reason};
use conclave_core::membership::Member;
use conclave_crypto::identity::node_key::{self, NodeKey};
use conclave_formats::text::InputText;
use conclave_node::data_dir::new_cluster_marker::{RESTORE_MARKER_FILE, RETIRED};
use conclave_node::data_dir::{self, KEY_FILE};
use conclave_storage::{OpenError, read_small_file};
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::path::Path;
use uuid::Uuid;
use zeroize::Zeroizing;

const DOMAIN: &str = "conclave retirement v1";

/// States where the log of a retired member ends.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RetirementRecord {
    pub(super) cluster_id: Uuid,
    pub(super) node: u32,
    member_id: String,
    pub(super) term: u64,
    pub(super) log_index: u64,
    signature: String,
}

impl RetirementRecord {
    pub(super) fn read(path: &Path) -> Result<Self, Error> {
        let text = InputText::read(path).map_err(|error| unusable(&path.display(), &error))?;
        let find =
            |text: &str| serde_json::from_str(text.get(text.find('{')?..=text.rfind('}')?)?).ok();
        text.parse(|text| Ok::<_, ()>(find(text))).ok().flatten().ok_or_else(|| {
            let message = format!("{} does not hold one retirement record", path.display());
            Error::new(
                Reason::LocalFile,
                message,
                "run conclave operator retire again on that node; it prints the same record",
            )
        })
    }

    pub(super) fn is_signed_by(&self, member: &Member) -> bool {
        let signature = HEXLOWER.decode(self.signature.as_bytes()).unwrap_or_default();
        (self.node, &self.member_id) == (member.node_id, &format!("{:016x}", member.member))
            && node_key::verify(&member.node_key, DOMAIN, &self.message(), &signature).is_ok()
    }

    fn message(&self) -> Vec<u8> {
        let Self { cluster_id, node, member_id, term, log_index, .. } = self;
        format!("{cluster_id} {node} {member_id} {term} {log_index}").into_bytes()
    }
}

/// Bars the member from starting, and only then signs its record. Repeating this returns the same record.
pub(crate) async fn retire(path: &Path) -> OfflineResult {
    let failed = |error: &dyn std::fmt::Display| unusable(&path.display(), error);
    check_existing(path)?;
    let (disk, _lock) = try_lock(path).map_err(|error| match error {
        OpenError::Locked { .. } => Error::new(
            Reason::LocalFile,
            format!("{} is in use", path.display()),
            "stop the node first",
        ),
        _ => open_error(&error),
    })?;

    let identity = data_dir::read_identity(&*disk).map_err(|error| failed(&error))?;
    let mark = read_small_file(&*disk, RESTORE_MARKER_FILE).map_err(|error| failed(&error))?;
    let Some(cluster_id) = identity.cluster_id.filter(|_| mark.is_none_or(|it| it == RETIRED))
    else {
        let message = format!(
            "{} belongs to no cluster: it is new, or is being restored or promoted",
            path.display()
        );
        return Err(Error::new(
            Reason::InvalidArgument,
            message,
            "retire only members of the old cluster",
        ));
    };
    refuse_damaged(path)?;
    let (term, log_index, _) =
        open_existing(&disk)?.newest().await.map_err(|error| failed(&error))?;
    let stored = Zeroizing::new(
        read_small_file(&*disk, KEY_FILE).map_err(|error| failed(&error))?.unwrap_or_default(),
    );
    let key = NodeKey::from_stored(&stored).map_err(|error| failed(&error))?;
    write_mark(&disk, RETIRED)?;
    let member_id = format!("{:016x}", identity.member_id);
    let mut record = RetirementRecord {
        cluster_id,
        node: identity.node_id,
        member_id,
        term,
        log_index,
        signature: String::new(),
    };
    record.signature = HEXLOWER.encode(&key.sign(DOMAIN, &record.message()));
    Ok((json!(record), format!("{:#}\n", json!(record))))
}

/// Refuses a member that has found its own data damaged, because its log may lack entries that it has acknowledged.
pub(super) fn refuse_damaged(path: &Path) -> Result<(), Error> {
    if !path.join(conclave_storage::erasure::REPAIR_MARKER_FILE).exists() {
        return Ok(());
    }
    let message = format!("{} awaits a repair, so its log proves nothing", path.display());
    Err(Error::new(
        Reason::LocalFile,
        message,
        "count this node as lost, and move its directory away",
    ))
}
