//! Decides whether other users can access a file.
//!
//! Platforms grant access through a group: Kubernetes gives every volume to the pod's `fsGroup`. Group permissions are
//! therefore accepted if the group belongs to this process, and no other local account is in it.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::process::{getegid, geteuid, getgroups};

/// The read and write permissions of a file's group.
const GROUP: u32 = 0o060;
/// The read and write permissions of all other users.
const WORLD: u32 = 0o006;
/// The write permissions of group and others.
const WRITE: u32 = 0o022;

/// Returns whether other users can read or change a file, or can add and remove files in a directory. Listing a directory
/// reveals only names, and `mkfs` and systemd allow it by default.
pub fn is_open_to_others(path: &Path, found: &Metadata) -> bool {
    let mode = if found.is_dir() { found.mode() & WRITE } else { found.mode() };
    mode & WORLD != 0 || mode & GROUP != 0 && !is_private_group(found.gid()) && !is_credential(path)
}

/// Whether the file is a systemd credential. systemd grants the service's user access with an ACL, which appears as a group
/// permission although no group has access.
fn is_credential(path: &Path) -> bool {
    std::env::var_os("CREDENTIALS_DIRECTORY").is_some_and(|directory| path.starts_with(directory))
}

fn is_private_group(gid: u32) -> bool {
    let groups = getgroups().unwrap_or_default().into_iter().chain([getegid()]);
    let is_member = groups.map(|group| group.as_raw()).any(|group| group == gid);
    // A container may have neither file.
    let read = |path| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
    is_member
        && !has_other_member(gid, geteuid().as_raw(), &read("/etc/passwd"), &read("/etc/group"))
}

/// Returns whether the account databases give the group `gid` to a user other than root and `own`.
fn has_other_member(gid: u32, own: u32, passwd: &str, group: &str) -> bool {
    fn entries(text: &str) -> impl Iterator<Item = (&str, u32, &str)> {
        text.lines().filter_map(|line| match line.split(':').collect::<Vec<_>>()[..] {
            [name, _, id, fourth, ..] => Some((name, id.parse().ok()?, fourth)),
            _ => None,
        })
    }
    let is_trusted = |uid: u32| uid == 0 || uid == own;
    let is_trusted_name = |member| entries(passwd).any(|it| it.0 == member && is_trusted(it.1));
    let of_group = entries(group).filter(|(_, id, _)| *id == gid);
    let mut members = of_group.flat_map(|(.., members)| members.split(','));
    members.any(|member| !member.is_empty() && !is_trusted_name(member))
        || entries(passwd).any(|(_, uid, primary)| primary.parse() == Ok(gid) && !is_trusted(uid))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_shared_if_another_account_is_in_it() {
        let passwd = "root:x:0:0::/:\nconclave:x:990:990::/:\nann:x:1000:100::/:\n";
        let group =
            "users:x:100:\nconclave:x:990:\nssl-cert:x:110:conclave,ann\nkms:x:120:root,conclave\n";
        for (gid, is_shared) in
            [(990, false), (120, false), (2000, false), (100, true), (110, true)]
        {
            assert_eq!(has_other_member(gid, 990, passwd, group), is_shared, "{gid}");
        }
    }
}
