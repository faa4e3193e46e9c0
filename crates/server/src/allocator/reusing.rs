//! Each thread reuses the small blocks that it freed last.
//!
//! mimalloc hands out every free block of a page before it reuses one. By then the block has left the processor's cache,
//! and those cache misses took a tenth of a node's CPU time. A block that was just wiped is still in the cache.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ptr::null_mut;

use mimalloc::MiMalloc;

/// The largest block that is kept: the future of a call fits.
const LARGEST: usize = 8 * 1024;
/// A thread keeps at most this many blocks and bytes of each class: about 1.3 MiB in all.
const KEPT_BLOCKS: usize = 63;
const KEPT_BYTES: usize = 32 * 1024;
/// The alignments of kept blocks: the usual one, and that of tokio's tasks.
const ALIGNMENTS: [usize; 2] = [16, 128];
/// Eight sizes up to 128 bytes, then four for each doubling, as mimalloc has them.
const SIZES: usize = 8 + 4 * (LARGEST / 128).ilog2() as usize;

/// mimalloc, behind a list of free blocks for each thread and size.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reusing;

// SAFETY: every block comes from mimalloc with the layout of its class, which is at least as large and as aligned as the
// layout that was asked for, and goes back with the same one. A block is in a list only between `dealloc` and the next
// `alloc`, and only the thread of that list touches it then.
unsafe impl GlobalAlloc for Reusing {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let class = Class::of(layout);
        let kept = class.and_then(|class| LISTS.try_with(|lists| lists.pop(class)).ok()?);
        // SAFETY: no class is empty, and the caller promises that `layout` is not.
        kept.unwrap_or_else(|| unsafe { MiMalloc.alloc(class.map_or(layout, Class::layout)) })
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as in `alloc`.
        unsafe { MiMalloc.alloc_zeroed(Class::of(layout).map_or(layout, Class::layout)) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let class = Class::of(layout);
        // SAFETY: the caller gives up a block that was allocated with this layout, and so with this class.
        unsafe {
            let keep = |class| LISTS.try_with(|lists| lists.push(class, block));
            if class.map(keep) != Some(Ok(true)) {
                MiMalloc.dealloc(block, class.map_or(layout, Class::layout));
            }
        }
    }
}

/// Hands the blocks that this thread keeps back to mimalloc.
pub(super) fn empty_lists() {
    // A thread that is ending has done so already.
    let _ = LISTS.try_with(Lists::empty);
}

thread_local! {
    static LISTS: Lists = const { Lists([const { List::new() }; 2 * SIZES]) };
}

/// Blocks that can stand in for each other.
#[derive(Clone, Copy)]
struct Class {
    number: usize,
    size: usize,
}

impl Class {
    #[inline]
    fn of(layout: Layout) -> Option<Class> {
        let alignment = ALIGNMENTS.iter().position(|it| layout.align() <= *it)?;
        let last = layout.size().checked_sub(1).filter(|last| *last < LARGEST)?;
        // Sizes lie this power of two apart.
        let step = (last | 64).ilog2() as usize - 2;
        let steps = last >> step;
        Some(Class { number: 2 * (4 * (step - 4) + steps) + alignment, size: (steps + 1) << step })
    }

    fn numbered(number: usize) -> Class {
        let step = (number / 8).max(1) + 3;
        Class { number, size: (number / 2 - 4 * (step - 4) + 1) << step }
    }

    #[inline]
    fn layout(self) -> Layout {
        // SAFETY: the alignments are powers of two, and the size is small.
        unsafe { Layout::from_size_align_unchecked(self.size, ALIGNMENTS[self.number % 2]) }
    }
}

struct Lists([List; 2 * SIZES]);

impl Lists {
    #[inline]
    fn pop(&self, class: Class) -> Option<*mut u8> {
        let list = &self.0[class.number];
        let last = list.count.get().checked_sub(1)?;
        list.count.set(last);
        Some(list.blocks.get(last)?.get())
    }

    /// Keeps a block; false if its list is full.
    ///
    /// # Safety
    /// The block has the layout of the class, and nobody uses it any more.
    #[inline]
    unsafe fn push(&self, class: Class, block: *mut u8) -> bool {
        let list = &self.0[class.number];
        let count = list.count.get();
        let place = list.blocks.get(count).filter(|_| (count + 1) * class.size <= KEPT_BYTES);
        let Some(place) = place else { return false };
        place.set(block);
        list.count.set(count + 1);
        true
    }

    fn empty(&self) {
        for class in (0..self.0.len()).map(Class::numbered) {
            while let Some(block) = self.pop(class) {
                // SAFETY: it came from mimalloc with this layout, and nobody uses it.
                unsafe { MiMalloc.dealloc(block, class.layout()) }
            }
        }
    }
}

impl Drop for Lists {
    fn drop(&mut self) {
        self.empty();
    }
}

/// Free blocks of one class, the newest last. They are not linked to each other: reading a link waits for its block.
struct List {
    count: Cell<usize>,
    blocks: [Cell<*mut u8>; KEPT_BLOCKS],
}

impl List {
    const fn new() -> List {
        List { count: Cell::new(0), blocks: [const { Cell::new(null_mut()) }; KEPT_BLOCKS] }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept_bytes() -> usize {
        let bytes =
            |(number, list): (usize, &List)| list.count.get() * Class::numbered(number).size;
        LISTS.with(|lists| lists.0.iter().enumerate().map(bytes).sum())
    }

    #[test]
    fn every_layout_fits_its_class() {
        for align in [1, 8, 16, 32, 128] {
            for size in 1..=LARGEST {
                let class = Class::of(Layout::from_size_align(size, align).unwrap()).unwrap();
                let layout = class.layout();
                assert!(class.number < 2 * SIZES && layout.align() >= align, "{size}, {align}");
                assert!((size..=size + 15.max(size / 4)).contains(&layout.size()), "{size}");
                assert_eq!(Class::numbered(class.number).layout(), layout);
            }
        }
        for (size, align) in [(LARGEST + 1, 8), (256, 256)] {
            assert!(Class::of(Layout::from_size_align(size, align).unwrap()).is_none());
        }
    }

    #[test]
    fn the_block_that_was_freed_last_comes_first() {
        empty_lists();
        let (older, newer) = (vec![1_u8; 100], vec![2_u8; 100]);
        let address = newer.as_ptr();
        drop((older, newer));
        let next = Vec::<u8>::with_capacity(97);
        assert_eq!(next.as_ptr(), address);
    }

    #[test]
    fn a_thread_keeps_a_bounded_number_of_blocks_and_gives_them_back() {
        let blocks = vec![vec![1_u8; 1_024]; 1_000];
        empty_lists();
        drop(blocks);
        assert_eq!(kept_bytes(), KEPT_BYTES);
        empty_lists();
        assert_eq!(kept_bytes(), 0);
    }
}
