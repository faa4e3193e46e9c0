//! Turns the backup schedule on. That requires the role Operator, which `admin` cannot give to itself, so a
//! development cluster gets a second principal.

use conclave_client::{Client, Error, Reason, v1};
use conclave_core::limits::TOKEN_LIFE_MS;
use conclave_core::roles::Role;
use zeroize::Zeroizing;

use super::folder::Folder;
use super::layout::Layout;
use crate::failure::Failure;

/// Name of the principal with the role Operator.
pub const OPERATOR: &str = "dev-operator";
const EVERY_S: u64 = 6 * 3_600;
/// Backups of one day for each node: all nodes share one disk.
const KEEP: u32 = 4;

/// Schedules backups into the folder, once: a schedule that the user changes or turns off stays that way.
///
/// # Errors
/// A call was refused, or the token cannot be written.
pub async fn schedule(folder: &Folder, layout: &Layout) -> Result<(), Failure> {
    let done = folder.operator_token();
    if done.exists() {
        return Ok(());
    }
    // The token gets its name last, so that the next start completes an interrupted one.
    let pending = done.with_extension("pending");
    let token = create_operator(&layout.client(folder, &folder.token())?).await?;
    folder.write(&pending, token.as_bytes())?;
    let operator = layout.client(folder, &pending)?;
    if operator.get_backup_schedule().await?.schedule.is_none() {
        let folder = folder.backups().display().to_string();
        let schedule = Some(v1::BackupSchedule { every_s: EVERY_S, keep: KEEP, folder });
        let request = v1::ScheduleBackupsRequest { schedule, ..Default::default() };
        operator.schedule_backups(request).await?;
    }
    folder.rename(&pending, &done)
}

/// Creates the Operator unless it exists, and returns a new token of it as a line of text.
async fn create_operator(admin: &Client) -> Result<Zeroizing<String>, Error> {
    let name = || OPERATOR.to_owned();
    let request = v1::CreatePrincipalRequest { name: name(), ..Default::default() };
    unless_it_exists(admin.create_principal(request).await)?;
    let request = v1::BindRoleRequest {
        role: Role::Operator.to_string(),
        subject: Some(v1::bind_role_request::Subject::Principal(name())),
        ..Default::default()
    };
    unless_it_exists(admin.bind_role(request).await)?;
    let ttl_s = TOKEN_LIFE_MS / 1_000;
    let request = v1::CreateTokenRequest { principal: name(), ttl_s, ..Default::default() };
    let secret = Zeroizing::new(admin.create_token(request).await?.secret);
    Ok(Zeroizing::new([secret.as_str(), "\n"].concat()))
}

fn unless_it_exists<T>(result: Result<T, Error>) -> Result<(), Error> {
    match result {
        Err(error) if error.reason != Reason::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}
