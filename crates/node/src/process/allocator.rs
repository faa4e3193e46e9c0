//! The global allocator, which zeroes every block before freeing it.
//!
//! Plaintext passes through network stack buffers that no Conclave type owns; in measurements without this allocator,
//! hundreds of copies remained in freed memory. Live allocations, stacks and kernel buffers are not covered.
//!
//! It wraps mimalloc: the C library's allocator is slower, and jemalloc needs `make`. Free lists of our own would save a
//! few percent of CPU, but put more `unsafe` code under every secret.
//!
//! This module also returns free memory to the OS, so that the node shrinks again after a burst of requests.
#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout};
use std::arch::asm;
use std::ffi::{c_int, c_void};
use std::sync::Mutex;

/// An allocator wrapper that zeroes each block before `A` frees it. The default `realloc` always moves the block, so
/// the old copy is zeroed too.
#[derive(Clone, Copy, Debug, Default)]
pub struct ZeroizingAllocator<A>(
    /// The underlying allocator.
    pub A,
);

// SAFETY: every call is forwarded unchanged to `A`, which upholds the `GlobalAlloc` contract. A block is only written
// within its layout, and before it is returned to `A`.
unsafe impl<A: GlobalAlloc> GlobalAlloc for ZeroizingAllocator<A> {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's guarantees about `layout` also hold for the inner allocator.
        unsafe { self.0.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's guarantees about `layout` also hold for the inner allocator.
        unsafe { self.0.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller gives up a block of `layout.size()` bytes that nothing else uses. The
        // empty `asm!` takes the pointer and may read the memory as far as the compiler knows, so
        // the writes before it cannot be left out as dead.
        unsafe {
            block.write_bytes(0, layout.size());
            asm!("/* {0} */", in(reg) block, options(nostack, preserves_flags));
            self.0.dealloc(block, layout);
        }
    }
}

/// Returns the memory that this thread has freed to the OS immediately. Otherwise the allocator only does so during
/// later allocations.
pub fn release_free_memory() {
    // mimalloc skips the release if another thread is in it, and the workers all become idle at the same moment.
    static RELEASING: Mutex<()> = Mutex::new(());
    let _turn = RELEASING.lock();
    mimalloc::collect(true);
}

/// Unmaps the unchanged pages of the program's files. A node locks every page that it has touched, and its start touches
/// much code that never runs again, such as the command line's. Pages that are needed return from the page cache.
pub fn release_program_pages() {
    let mappings = procfs::process::Process::myself().and_then(|it| it.smaps());
    for mapping in mappings.into_iter().flatten() {
        let is_unchanged = mapping.inode != 0
            && !mapping.perms.contains(procfs::process::MMPermissions::WRITE)
            && mapping.extension.map.get("Anonymous") == Some(&0)
            && mapping.extension.map.get("Swap") == Some(&0);
        if is_unchanged {
            let (start, end) = mapping.address;
            // SAFETY: the mapping is read-only and has no private copy of a page, so it reads the same afterwards. A node
            // maps no files but its program and libraries, and never unmaps those.
            unsafe { madvise(start as *mut c_void, (end - start) as usize, libc::MADV_DONTNEED) };
        }
    }
}

/// Overrides libc's `madvise`, which the allocator calls to release pages. Linux rejects `MADV_DONTNEED` for locked
/// memory, and a node locks all of its memory, so this tries `MADV_DONTNEED_LOCKED` (Linux 5.18 and later) first.
///
/// # Safety
/// The requirements of `madvise(2)` apply.
#[unsafe(no_mangle)]
unsafe extern "C" fn madvise(address: *mut c_void, length: usize, advice: c_int) -> c_int {
    // SAFETY: the caller upholds the `madvise` contract, and both `MADV_DONTNEED` variants have the same effect.
    let advise =
        |advice: c_int| unsafe { libc::syscall(libc::SYS_madvise, address, length, advice) };
    if advice == libc::MADV_DONTNEED && advise(libc::MADV_DONTNEED_LOCKED) == 0 {
        return 0;
    }
    c_int::try_from(advise(advice)).unwrap_or(-1)
}

#[cfg(test)]
mod tests {
    use std::alloc::System;
    use std::io::{Read, Seek, SeekFrom};
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// A test allocator that counts freed blocks, and those among them that were not zeroed.
    #[derive(Default)]
    struct InspectingAllocator {
        freed: AtomicUsize,
        not_wiped: AtomicUsize,
    }

    // SAFETY: every call is forwarded to `System`. A block is only read before it is freed, and the tests initialise
    // each block completely before freeing it.
    unsafe impl GlobalAlloc for InspectingAllocator {
        unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
            // SAFETY: the caller's arguments are forwarded unchanged to `System`.
            unsafe { System.alloc(layout) }
        }

        unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
            // SAFETY: the block has `layout.size()` initialised bytes until the call below.
            let bytes = unsafe { std::slice::from_raw_parts(block, layout.size()) };
            self.freed.fetch_add(1, Ordering::Relaxed);
            if bytes.iter().any(|byte| *byte != 0) {
                self.not_wiped.fetch_add(1, Ordering::Relaxed);
            }
            // SAFETY: the caller's arguments are forwarded unchanged to `System`.
            unsafe { System.dealloc(block, layout) }
        }
    }

    #[test]
    fn blocks_are_zero_when_they_are_freed_also_when_they_move() {
        let allocator = ZeroizingAllocator(InspectingAllocator::default());
        for size in [1, 7, 64, 4_096, 1 << 20] {
            let layout = Layout::from_size_align(size, 8).unwrap();
            // SAFETY: all sizes are non-zero, and each block is freed with its current layout.
            unsafe {
                let block = allocator.alloc(layout);
                block.write_bytes(0xa5, size);
                let moved = allocator.realloc(block, layout, size * 2);
                assert_eq!(moved.add(size - 1).read(), 0xa5);
                moved.write_bytes(0xa5, size * 2);
                allocator.dealloc(moved, Layout::from_size_align(size * 2, 8).unwrap());
            }
        }
        assert_eq!(allocator.0.freed.load(Ordering::Relaxed), 10);
        assert_eq!(allocator.0.not_wiped.load(Ordering::Relaxed), 0);
        // Control: the test allocator does detect a block that was freed without being zeroed.
        let layout = Layout::from_size_align(64, 8).unwrap();
        // SAFETY: the size is non-zero, and the block is freed with the layout it was allocated with.
        unsafe {
            let block = allocator.0.alloc(layout);
            block.write_bytes(0xa5, 64);
            allocator.0.dealloc(block, layout);
        }
        assert_eq!(allocator.0.not_wiped.load(Ordering::Relaxed), 1);
    }

    #[test]
    fn the_memory_of_this_process_holds_no_freed_copy() {
        let copies = copies_in_heap;
        let mut live: Vec<Vec<u8>> = (0..200).map(|at| pattern(64 + at)).collect();
        assert!(copies() >= 200, "the scan finds what is still there");
        for buffer in &mut live {
            buffer.reserve(4_096);
        }
        drop(live);
        assert_eq!(copies(), 0);
    }

    /// Returns a heap buffer with the first `length` bytes of the marker pattern.
    fn pattern(length: usize) -> Vec<u8> {
        (0..length).map(marker).collect()
    }

    /// Computes one byte of the marker pattern, so that the binary contains no complete copy of the pattern.
    fn marker(at: usize) -> u8 {
        (at as u8).wrapping_mul(37) ^ 0x5c
    }

    /// Counts copies of the marker's first 32 bytes in writable memory other than stacks. The search needle holds only
    /// 8 of those bytes, so that it does not count as a copy itself.
    fn copies_in_heap() -> usize {
        let begin: [u8; 8] = std::array::from_fn(marker);
        let begin = memchr::memmem::Finder::new(&begin);
        let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
        let mut memory = std::fs::File::open("/proc/self/mem").unwrap();
        let mut found = 0;
        // Reuse one read buffer and zero it after each use, or the scan would also find the copies in that buffer.
        let mut chunk = vec![0u8; 1 << 20];
        for line in maps.lines().filter(|line| line.contains(" rw-p ") && !line.contains("stack")) {
            let (range, _) = line.split_once(' ').unwrap();
            let (from, to) = range.split_once('-').unwrap();
            let mut at = u64::from_str_radix(from, 16).unwrap();
            let to = u64::from_str_radix(to, 16).unwrap();
            while at < to {
                let length = chunk.len().min((to - at) as usize);
                memory.seek(SeekFrom::Start(at)).unwrap();
                if memory.read_exact(&mut chunk[..length]).is_ok() {
                    let own = chunk.as_ptr() as u64;
                    for offset in begin.find_iter(&chunk[..length]) {
                        let inside = (own..own + (1 << 20)).contains(&(at + offset as u64));
                        let whole = chunk[..length].get(offset..offset + 32);
                        let is_marker = |bytes: &[u8]| (0..32).all(|at| bytes[at] == marker(at));
                        if !inside && whole.is_some_and(is_marker) {
                            found += 1;
                        }
                    }
                }
                chunk.fill(0);
                at += length as u64;
            }
        }
        found
    }
}
