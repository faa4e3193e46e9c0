//! Tests of the data directory on a real file system: permissions, open errors, small files, the writer thread.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::sync::Arc;

use crate::storage::common::{entry, run};
use conclave_storage::{
    Disk, FsDisk, LogFile, OpenError, OpenMode, SnapshotTempDir, StateFile, ThreadSpawner,
    read_small_file, write_small_file_atomically,
};
use conclave_testkit::{FatalErrorRecorder, ManualClock, SMALL_LOG, SimDisk, scale};

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().mode() & 0o7777
}

#[test]
fn all_files_are_for_the_owner_alone() {
    let parent = tempfile::tempdir().unwrap();
    let root = parent.path().join("data");
    let disk = Arc::new(FsDisk::open(&root).unwrap());
    let fatal = FatalErrorRecorder::default();
    let log = LogFile::open(disk.clone(), &ThreadSpawner, fatal.hook(), SMALL_LOG).unwrap();
    let clock = Arc::new(ManualClock::default());
    let state = StateFile::open(disk.clone(), clock, fatal.hook()).unwrap();
    let snapshots = SnapshotTempDir::open(disk.clone()).unwrap();
    let stream = conclave_storage::SnapshotStream::new(state.read(), Vec::new());
    let _snapshot = snapshots.build(stream).unwrap();
    write_small_file_atomically(&*disk, "node.json", b"{}").unwrap();
    run(log.append_synced(vec![(0, entry("first"))])).unwrap();

    assert_eq!(mode(&root), 0o700);
    assert_eq!(mode(&root.join("snapshots")), 0o700);
    assert_eq!(disk.list("").unwrap(), ["node.json", "state.redb"]);
    let names = disk.list("").unwrap().into_iter();
    let below = ["log", "snapshots"].into_iter().flat_map(|directory| {
        let files = disk.list(directory).unwrap();
        assert_eq!(files.len(), 1, "{directory}");
        files.into_iter().map(move |name| format!("{directory}/{name}"))
    });
    for name in names.chain(below) {
        assert_eq!(mode(&root.join(&name)), 0o600, "{name}");
    }
    FsDisk::open(&root).unwrap();
}

#[test]
fn loose_permissions_are_refused_with_the_chmod_to_run() {
    let parent = tempfile::tempdir().unwrap();
    let root = parent.path().join("data");
    let disk = FsDisk::open(&root).unwrap();
    disk.make_directory("snapshots").unwrap();
    write_small_file_atomically(&disk, "snapshots/file", b"x").unwrap();
    for (name, bad, good) in
        [("", 0o1777, 0o700), ("snapshots", 0o703, 0o700), ("snapshots/file", 0o644, 0o600)]
    {
        let path = if name.is_empty() { root.clone() } else { root.join(name) };
        fs::set_permissions(&path, Permissions::from_mode(bad)).unwrap();
        let error = FsDisk::open(&root).unwrap_err();
        assert!(matches!(error, OpenError::Permissions { mode, .. } if mode == bad), "{error}");
        let advice = format!("chmod {good:o} '{}'", path.display());
        assert!(error.next().contains(&advice), "{error}");
        fs::set_permissions(&path, Permissions::from_mode(good)).unwrap();
        FsDisk::open(&root).unwrap();
    }
    fs::set_permissions(&root, Permissions::from_mode(0o777)).unwrap();
    FsDisk::open(&root).unwrap();
    assert_eq!(root.metadata().unwrap().permissions().mode() & 0o777, 0o755);
}

#[test]
fn a_directory_that_cannot_be_made_is_named() {
    let parent = tempfile::tempdir().unwrap();
    let error = FsDisk::open(parent.path().join("no/such/parent")).unwrap_err().to_string();
    assert!(error.contains("no/such/parent") && error.contains("cannot create it"), "{error}");
}

#[test]
fn a_foreign_file_in_the_log_is_refused_and_left_alone() {
    let parent = tempfile::tempdir().unwrap();
    let disk = Arc::new(FsDisk::open(parent.path().join("data")).unwrap());
    let fatal = FatalErrorRecorder::default();
    let open = || LogFile::open(disk.clone(), &ThreadSpawner, fatal.hook(), SMALL_LOG);
    run(open().unwrap().close()).unwrap();
    for (name, content) in [("notes", &b"mine"[..]), ("0000000000000002", &[7; 5_000])] {
        let path = disk.root().join("log").join(name);
        fs::write(&path, content).unwrap();
        let error = open().unwrap_err().to_string();
        assert!(error.contains(name), "{error}");
        assert_eq!(fs::read(&path).unwrap(), content, "left as it was");
        fs::remove_file(path).unwrap();
    }
}

#[test]
fn names_behave_on_both_disks_alike() {
    let parent = tempfile::tempdir().unwrap();
    let real = FsDisk::open(parent.path().join("data")).unwrap();
    for disk in [&real as &dyn Disk, &SimDisk::default()] {
        disk.make_directory("sub").unwrap();
        disk.make_directory("sub").unwrap();
        let kind = |result: io::Result<_>| result.map(drop).unwrap_err().kind();
        assert_eq!(kind(disk.open("a", OpenMode::Existing)), io::ErrorKind::NotFound);
        disk.open("a", OpenMode::New).unwrap().write(0, b"one").unwrap();
        assert_eq!(kind(disk.open("a", OpenMode::New)), io::ErrorKind::AlreadyExists);
        disk.open("b", OpenMode::New).unwrap().write(2, b"two").unwrap();
        let open = disk.open("a", OpenMode::Existing).unwrap();
        disk.rename("b", "a").unwrap();
        assert_eq!(disk.list("").unwrap(), ["a"]);
        assert_eq!((open.len().unwrap(), disk.exists("b").unwrap()), (3, false));
        assert_eq!(read_small_file(disk, "a").unwrap().unwrap(), b"\0\0two");
        let mut bytes = [0; 3];
        open.read(0, &mut bytes).unwrap();
        assert_eq!(&bytes, b"one", "an open file outlives its name");
        assert!(open.read(1, &mut bytes).is_err());
        disk.open("sub/c", OpenMode::New).unwrap().set_len(4).unwrap();
        assert_eq!(disk.list("sub").unwrap(), ["c"]);
        disk.remove("a").unwrap();
        assert_eq!(kind(disk.remove("a").map(|()| unreachable!())), io::ErrorKind::NotFound);
        assert_eq!(read_small_file(disk, "a").unwrap(), None);
        disk.sync_dir("").unwrap();
        disk.sync_dir("sub").unwrap();
    }
}

#[test]
fn a_small_file_is_old_or_new_after_any_crash() {
    let work = |disk: &SimDisk| -> u64 {
        let mut written = 0;
        for version in 1..=4u64 {
            let content = vec![version as u8; 700 * version as usize];
            if write_small_file_atomically(disk, "node.json", &content).is_err() {
                break;
            }
            written = version;
        }
        written
    };
    let disk = SimDisk::default();
    assert_eq!(work(&disk), 4);
    for stop in 1..=disk.calls() {
        for variant in 0..scale::pick(20, 100) {
            let disk = SimDisk::default();
            disk.stop_at_call(stop);
            let written = work(&disk);
            let disk = disk.crash(stop * 1_000 + variant);
            let content = read_small_file(&disk, "node.json").unwrap().unwrap_or_default();
            let found = content.first().copied().map_or(0, u64::from);
            let whole = content == vec![found as u8; 700 * found as usize];
            assert!(whole && (written..=written + 1).contains(&found), "{stop} {variant}: {found}");
            assert_eq!(work(&disk), 4, "a leftover temporary file is no obstacle");
        }
    }
}
