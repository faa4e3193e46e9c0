//! Seeded values for the tests that write attributes through a front end and read them back.

use conclave_testkit::{SeededRng, scale};
use serde_json::Value;
use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};

/// Letters and digits of one to four bytes, a no-break space, and the punctuation that every protocol allows in free text.
pub const TEXT: &str = "aZ09 _.=+-@/éЖ東\u{a0}𝒜";
pub const WORD: &str = "abzAZ019_-";
/// Strings that Conclave's own names or their escapes could be confused with.
const LOOKALIKES: [&str; 6] =
    ["aws--a_2fb", "aws--", "0a1b2c3d-0000-4000-8000-000000000000", "default", "name", "true"];

/// Returns the seeds of a test: `count` by default, and more at the full scale.
pub fn seeds(count: u64) -> Range<u64> {
    0..scale::pick(count, 30 * count)
}

/// Asserts that `read` has each field of `written`, with the same value.
#[track_caller]
pub fn assert_has(read: &Value, written: &Value) {
    for (name, value) in written.as_object().unwrap() {
        assert_eq!(read[name], *value, "{name}");
    }
}

/// Draws values, often at the ends of their range. If the test fails, it prints its seed.
pub struct RandomValues {
    rng: SeededRng,
    seed: u64,
}

impl RandomValues {
    pub fn new(seed: u64) -> Self {
        Self { rng: SeededRng::new(seed), seed }
    }

    pub fn flag(&mut self) -> bool {
        self.rng.chance(50)
    }

    pub fn number(&mut self, range: RangeInclusive<u64>) -> u64 {
        let (low, high) = range.into_inner();
        match self.rng.below(4) {
            0 => low,
            1 => high,
            _ => low + self.rng.below(high - low + 1),
        }
    }

    pub fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        self.rng.pick(items).clone()
    }

    pub fn bytes(&mut self, length: RangeInclusive<u64>) -> Vec<u8> {
        let length = self.number(length);
        self.rng.bytes(length as usize)
    }

    /// Returns a string of `length` characters. Some repeat one character, which makes their encoding as long as it can be.
    pub fn text(&mut self, alphabet: &str, length: RangeInclusive<u64>) -> String {
        let mut characters: Vec<char> = alphabet.chars().collect();
        let lookalike = self.pick(&LOOKALIKES);
        match self.rng.below(8) {
            0 if length.contains(&(lookalike.len() as u64)) => return lookalike.to_owned(),
            1 => characters = vec![self.pick(&characters)],
            2 => characters = characters.split_off(characters.len() - 1),
            _ => {}
        }
        (0..self.number(length)).map(|_| self.pick(&characters)).collect()
    }

    /// Returns a string from [`Self::text`] that meets a protocol's further rule.
    pub fn text_where(
        &mut self,
        alphabet: &str,
        length: RangeInclusive<u64>,
        is_valid: impl Fn(&str) -> bool,
    ) -> String {
        let mut texts = std::iter::repeat_with(|| self.text(alphabet, length.clone()));
        texts.find(|it| is_valid(it)).unwrap()
    }

    /// Returns `count` different values, about half of them from `old` if it has enough. Seed 0 gives the largest sets.
    pub fn set<'a>(
        &mut self,
        old: impl IntoIterator<Item = &'a String>,
        count: RangeInclusive<u64>,
        mut draw: impl FnMut(&mut Self) -> String,
    ) -> BTreeSet<String> {
        let count = if self.seed == 0 { *count.end() } else { self.number(count) } as usize;
        let kept = old.into_iter().filter(|_| self.flag());
        let mut set: BTreeSet<String> = kept.take(count).cloned().collect();
        while set.len() < count {
            set.insert(draw(self));
        }
        set
    }
}

impl Drop for RandomValues {
    #[expect(clippy::print_stderr, reason = "the seed reproduces the failure")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the seed is {}", self.seed);
        }
    }
}
