//! Tests of the Raft log: ordering, visibility, group commit, rejected operations, reopening.

use parking_lot::Mutex;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use crate::storage::common::{entry, open_log, run};
use conclave_storage::{Disk, LOG_DIRECTORY, LogFailure, LogFile, LogOptions, MetaKey, OpenError};
use conclave_testkit::{FatalErrorRecorder, SMALL_LOG, SimDisk, TaskSpawner};

/// Frames begin at multiples of this.
const BLOCK: usize = 4096;

/// Size of the frame and record headers that precede the first entry's bytes in a frame.
const BYTES_BEFORE_AN_ENTRY: usize = 20 + 17 + 8;

const VOTE: MetaKey = MetaKey::new("vote");
const COMMITTED: MetaKey = MetaKey::new("committed");

fn fresh() -> (SimDisk, FatalErrorRecorder, LogFile) {
    let (disk, fatal) = (SimDisk::default(), FatalErrorRecorder::default());
    let log = open_log(&disk, &fatal).unwrap();
    (disk, fatal, log)
}

fn numbered(indexes: std::ops::Range<u64>) -> Vec<(u64, Arc<[u8]>)> {
    indexes.map(|index| (index, entry(&format!("entry {index}")))).collect()
}

fn indexes(log: &LogFile) -> Vec<u64> {
    log.entries(.., usize::MAX).iter().map(|(index, _)| *index).collect()
}

#[test]
fn entries_are_readable_at_once_and_done_after_the_sync_in_order() {
    run(async {
        let (disk, _, log) = fresh();
        let before = disk.syncs();
        let order = Arc::new(Mutex::new(Vec::new()));
        for index in 0..64 {
            let order = order.clone();
            let done = move |result: Result<(), _>| order.lock().push((index, result));
            log.append(numbered(index..index + 1), Box::new(done)).unwrap();
        }
        assert_eq!(log.last_index(), Some(63));
        assert_eq!(log.entry(63), Some(entry("entry 63")));
        assert_eq!(log.synced_index(), None);
        assert!(order.lock().is_empty());

        log.write_meta(vec![(VOTE, Some(b"v1".to_vec()))]).await.unwrap();
        let expected: Vec<_> = (0..64).map(|index| (index, Ok(()))).collect();
        assert_eq!(*order.lock(), expected);
        assert_eq!(log.synced_index(), Some(63));
        assert_eq!(disk.syncs() - before, 1, "all that waited goes into one synced commit");
    });
}

#[test]
fn disk_latency_is_reported_once() {
    run(async {
        let (_, _, log) = fresh();
        assert_eq!(log.slowest_commit(), None);
        log.append_synced(numbered(0..1)).await.unwrap();
        assert!(log.slowest_commit().is_some());
        assert_eq!(log.slowest_commit(), None, "nothing was written since");
    });
}

#[test]
fn a_batch_is_bounded() {
    run(async {
        let (disk, _, log) = fresh();
        let large: Arc<[u8]> = vec![7; 600 * 1024].into();
        let fill = || {
            let append = |index| log.append(vec![(index, large.clone())], Box::new(drop));
            (0..3).for_each(|index| append(index).unwrap());
        };
        let before = disk.syncs();
        fill();
        log.append_synced(numbered(3..4)).await.unwrap();
        // Each entry fills a segment, and creating the next segment costs one more sync for its header.
        assert_eq!(disk.syncs() - before, 3 + 2, "600 KiB and 600 KiB exceed one batch of 1 MiB");
    });
}

#[test]
fn an_append_leaves_no_hole_and_overwrites_nothing() {
    run(async {
        let (_, _, log) = fresh();
        log.append_synced(numbered(5..8)).await.unwrap();
        for bad in [numbered(9..10), numbered(7..8), numbered(0..1)] {
            let found = bad[0].0;
            let refused = log.append(bad, Box::new(|_| panic!("must not be called")));
            assert_eq!(refused, Err(LogFailure::NotContiguous { expected: 8, found }));
        }
        let gap = vec![(8, entry("a")), (10, entry("b"))];
        let refused = log.append_synced(gap).await;
        assert_eq!(refused, Err(LogFailure::NotContiguous { expected: 9, found: 10 }));
        assert_eq!(indexes(&log), [5, 6, 7]);
    });
}

#[test]
fn ranges_are_cut_by_bytes_but_never_empty() {
    run(async {
        let (_, _, log) = fresh();
        log.append_synced((0..10).map(|i| (i, entry("0123456789"))).collect()).await.unwrap();
        let count = |range: std::ops::Range<u64>, bytes| log.entries(range, bytes).len();
        assert_eq!(count(0..10, 35), 3);
        assert_eq!(count(2..10, 1), 1);
        assert_eq!(count(8..20, 1000), 2);
        #[allow(clippy::reversed_empty_ranges)]
        let backward = count(7..3, 1000);
        assert_eq!(backward, 0);
        assert_eq!(
            log.entries((std::ops::Bound::Excluded(3), std::ops::Bound::Included(5)), 99).len(),
            2
        );
    });
}

#[test]
fn truncation_and_purge_survive_reopening() {
    run(async {
        let (disk, fatal, log) = fresh();
        log.append_synced(numbered(0..10)).await.unwrap();
        log.truncate_after(Some(6)).await.unwrap();
        log.purge_to(2, vec![(VOTE, Some(b"v2".to_vec()))]).await.unwrap();
        log.append_synced(vec![(7, entry("other 7"))]).await.unwrap();
        log.close().await.unwrap();

        let log = open_log(&disk, &fatal).unwrap();
        assert_eq!(indexes(&log), [3, 4, 5, 6, 7]);
        assert_eq!(log.entry(7), Some(entry("other 7")));
        assert_eq!((log.purged_index(), log.synced_index()), (Some(2), Some(7)));
        assert_eq!(log.meta(VOTE).as_deref(), Some(b"v2".as_slice()));
        assert_eq!(fatal.reason(), None);
    });
}

#[test]
fn a_purge_past_the_end_moves_the_log() {
    run(async {
        let (disk, fatal, log) = fresh();
        log.append_synced(numbered(0..3)).await.unwrap();
        log.purge_to(100, Vec::new()).await.unwrap();
        assert_eq!((log.first_index(), log.last_index()), (None, None));
        assert_eq!(log.synced_index(), Some(100));
        drop(log);
        tokio::task::yield_now().await;

        let log = open_log(&disk, &fatal).unwrap();
        let refused = log.append_synced(numbered(3..4)).await;
        assert_eq!(refused, Err(LogFailure::NotContiguous { expected: 101, found: 3 }));
        log.append_synced(numbered(101..102)).await.unwrap();
        // A purge to a lower index does not move the purged index back.
        log.purge_to(50, Vec::new()).await.unwrap();
        log.truncate_after(None).await.unwrap();
        assert_eq!((log.purged_index(), log.synced_index()), (Some(100), Some(100)));
    });
}

#[test]
fn what_was_synced_before_a_truncation_does_not_vouch_for_what_came_after() {
    run(async {
        let (_, _, log) = fresh();
        log.append(numbered(0..10), Box::new(drop)).unwrap();
        let truncation = log.truncate_after(Some(4));
        let rewritten = async {
            // Queued after the truncation, before anything is on disk.
            log.append((5..8).map(|i| (i, entry("new"))).collect(), Box::new(drop)).unwrap();
            assert_eq!(log.synced_index(), None);
        };
        let (truncated, ()) = tokio::join!(biased; truncation, rewritten);
        truncated.unwrap();
        assert_eq!(log.synced_index(), Some(7));

        log.append(numbered(8..9), Box::new(drop)).unwrap();
        let (truncated, ()) = tokio::join!(biased; log.truncate_after(Some(20)), async {
            log.append(numbered(9..12), Box::new(drop)).unwrap();
        });
        truncated.unwrap();
        assert!(log.synced_index() >= Some(8));
    });
}

#[test]
fn a_note_is_written_without_an_extra_sync() {
    run(async {
        let (disk, fatal, log) = fresh();
        log.append_synced(numbered(0..1)).await.unwrap();
        let before = disk.syncs();
        for value in 0..100u8 {
            log.note_meta(COMMITTED, vec![value]).unwrap();
            tokio::task::yield_now().await;
        }
        assert_eq!(disk.syncs(), before);
        assert_eq!(log.meta(COMMITTED), Some(vec![99]));
        let lost = open_log(&disk.crash(1), &fatal).unwrap();
        assert_eq!(lost.meta(COMMITTED), None, "a note alone is not durable");

        let (disk, fatal, log) = fresh();
        log.note_meta(COMMITTED, vec![7]).unwrap();
        log.append_synced(numbered(0..1)).await.unwrap();
        log.note_meta(COMMITTED, vec![8]).unwrap();
        let disk = disk.crash(1);
        let kept = open_log(&disk, &fatal).unwrap();
        assert_eq!(kept.meta(COMMITTED), Some(vec![7]));
        kept.note_meta(COMMITTED, vec![9]).unwrap();
        kept.close().await.unwrap();
        assert_eq!(open_log(&disk, &fatal).unwrap().meta(COMMITTED), Some(vec![9]));
    });
}

#[test]
fn written_meta_is_visible_once_durable_and_can_be_removed() {
    run(async {
        let (_, _, log) = fresh();
        let write = log.write_meta(vec![(VOTE, Some(b"v".to_vec()))]);
        let (result, seen) = tokio::join!(biased; write, async { log.meta(VOTE) });
        assert_eq!((result, seen), (Ok(()), None));
        assert_eq!(log.meta(VOTE), Some(b"v".to_vec()));
        log.write_meta(vec![(VOTE, None)]).await.unwrap();
        assert_eq!(log.meta(VOTE), None);
    });
}

#[test]
fn a_closed_log_refuses_changes_and_still_reads() {
    run(async {
        let (_, _, log) = fresh();
        let other = log.clone();
        log.append(numbered(0..3), Box::new(|result| assert_eq!(result, Ok(())))).unwrap();
        log.close().await.unwrap();
        assert_eq!(other.append_synced(numbered(3..4)).await, Err(LogFailure::Closed));
        assert_eq!(other.close().await, Err(LogFailure::Closed));
        assert_eq!((other.last_index(), other.synced_index()), (Some(2), Some(2)));
    });
}

#[test]
fn a_writer_that_was_torn_down_keeps_nobody_waiting() {
    let (_, fatal, log) = run(async { fresh() });
    // The runtime is gone, and the writer with it.
    let result = run(log.append_synced(numbered(0..1)));
    assert!(matches!(result, Err(LogFailure::Failed(_))), "{result:?}");
    assert_eq!(fatal.reason(), None);
}

/// Returns the paths of the log's segment files.
fn segments(disk: &SimDisk) -> Vec<String> {
    let names = disk.list(LOG_DIRECTORY).unwrap();
    names.into_iter().map(|name| format!("{LOG_DIRECTORY}/{name}")).collect()
}

/// Returns a disk with a cleanly closed log that spans several segments.
async fn long() -> SimDisk {
    let (disk, _, log) = fresh();
    for index in 0..200 {
        log.append_synced(vec![(index, vec![7; 1_000].into())]).await.unwrap();
    }
    log.write_meta(vec![(VOTE, Some(b"v1".to_vec()))]).await.unwrap();
    log.close().await.unwrap();
    assert!(segments(&disk).len() > 5);
    disk
}

#[test]
fn purging_deletes_whole_segments_and_keeps_what_stands_in_them() {
    run(async {
        let disk = long().await;
        let log = open_log(&disk, &FatalErrorRecorder::default()).unwrap();
        let before = segments(&disk);
        log.purge_to(150, Vec::new()).await.unwrap();
        let after = segments(&disk);
        assert!(after.len() < before.len() / 2, "{after:?}");
        assert_eq!(after.last(), before.last());
        log.append_synced(numbered(200..201)).await.unwrap();
        let found = open_log(&disk.crash(1), &FatalErrorRecorder::default()).unwrap();
        assert_eq!((found.first_index(), found.last_index()), (Some(151), Some(200)));
        assert_eq!(
            found.meta(VOTE).as_deref(),
            Some(b"v1".as_slice()),
            "written in a segment that is gone"
        );
    });
}

#[test]
fn a_damaged_or_missing_segment_is_found_at_open() {
    type SegmentCorruptionFn = fn(&SimDisk, &str);
    let cases: [(&str, SegmentCorruptionFn, &str); 5] = [
        (
            "entry",
            |disk, name| disk.tamper(name, |bytes| bytes[5_000] ^= 1),
            "from byte 4096 on are damaged",
        ),
        ("header", |disk, name| disk.tamper(name, |bytes| bytes[20] ^= 1), "its header is damaged"),
        ("format", |disk, name| disk.tamper(name, |bytes| bytes[9] ^= 1), "its header is damaged"),
        ("end", |disk, name| disk.tamper(name, |bytes| bytes.truncate(8_192)), "is missing"),
        ("file", |disk, name| disk.remove(name).unwrap(), "a log segment is missing"),
    ];
    for (what, damage, expected) in cases {
        run(async {
            let disk = long().await;
            damage(&disk, &segments(&disk)[2]);
            let error = open_log(&disk, &FatalErrorRecorder::default()).unwrap_err();
            assert!(matches!(error, OpenError::Damaged { .. }), "{what}: {error}");
            assert!(error.to_string().contains(expected), "{what}: {error}");
        });
    }
}

/// Embeds a frame from a log with `salt` in an entry, zeroes the block before it, and returns whether the log still
/// opens, treating the damage as a torn write.
async fn opens_with_a_planted_frame(salt: u64) -> bool {
    let (disk, fatal) = (SimDisk::default(), FatalErrorRecorder::default());
    let options = LogOptions { salt, ..SMALL_LOG };
    let other = LogFile::open(Arc::new(disk.clone()), &TaskSpawner, fatal.hook(), options).unwrap();
    for index in 0..4 {
        other.append_synced(numbered(index..index + 1)).await.unwrap();
    }
    let planted = disk.content(&segments(&disk)[0]).unwrap()[3 * BLOCK..4 * BLOCK].to_vec();

    let (disk, fatal, log) = fresh();
    log.append_synced(numbered(0..1)).await.unwrap();
    let mut entry = vec![0; BLOCK - BYTES_BEFORE_AN_ENTRY];
    entry.extend_from_slice(&planted);
    log.append_synced(vec![(1, entry.into())]).await.unwrap();
    let segment = &segments(&disk)[0];
    assert!(disk.content(segment).unwrap()[3 * BLOCK..].starts_with(&planted));
    disk.tamper(segment, |bytes| bytes[2 * BLOCK..3 * BLOCK].fill(0));
    open_log(&disk, &fatal).is_ok_and(|log| log.last_index() == Some(0))
}

#[test]
fn no_client_can_write_an_entry_that_passes_for_a_frame() {
    assert!(run(opens_with_a_planted_frame(SMALL_LOG.salt + 1)));
    assert!(!run(opens_with_a_planted_frame(SMALL_LOG.salt)), "the salt is what protects");
}

/// The newest entries are in memory, the others are read from where they were written, also after a restart.
#[test]
fn old_entries_are_read_from_disk() {
    run(async {
        let (disk, fatal, log) = fresh();
        let bytes = |index: u64| -> Arc<[u8]> { vec![index as u8; 900].into() };
        for index in 0..200 {
            log.append_synced(vec![(index, bytes(index))]).await.unwrap();
        }
        // Replace the tail with different entries at the same indexes.
        log.truncate_after(Some(149)).await.unwrap();
        let others = (150..170).map(|index| (index, bytes(index + 1)));
        log.append_synced(others.collect()).await.unwrap();
        let expected: Vec<_> =
            (0..170).map(|index| (index, bytes(index + u64::from(index >= 150)))).collect();
        assert_eq!(log.entries(.., usize::MAX), expected);
        assert_eq!(log.entries(3..9, 2_000), expected[3..5]);
        assert_eq!(log.read(.., usize::MAX).await, expected);
        log.close().await.unwrap();
        let again = open_log(&disk.hand_over(), &fatal).unwrap();
        assert_eq!(again.entries(.., usize::MAX), expected);
        let old = again.beyond(2).unwrap();
        assert!((20..170).contains(&old), "{old}");
        assert_eq!(again.beyond(100), None);
        assert_eq!(fatal.reason(), None);
    });
}

#[test]
fn rot_of_an_old_entry_ends_the_node() {
    run(async {
        let (disk, fatal, log) = fresh();
        for index in 0..20 {
            log.append_synced(vec![(index, vec![7; 100].into())]).await.unwrap();
        }
        disk.tamper(&segments(&disk)[0], |file| {
            let at = file.windows(9).position(|bytes| bytes == [7; 9]).unwrap();
            file[at + 50] ^= 1;
        });
        let read = catch_unwind(AssertUnwindSafe(|| log.entries(0..1, usize::MAX)));
        assert!(read.is_err());
        let why = fatal.reason().unwrap();
        assert!(why.contains("entry 0 cannot be read: the record is damaged"), "{why}");
        assert_eq!(log.entries(15..16, usize::MAX).len(), 1, "in memory");
    });
}
