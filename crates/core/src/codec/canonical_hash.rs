//! Canonical encoding for hashing: a domain separator, then every field in a fixed order with a length prefix. The
//! encoding does not depend on a serialization library, so it is stable.

/// The size of the input buffer. Most inputs are short, and hashing each part separately would cost as much as a full
/// block per part.
const HASH_BUFFER_BYTES: usize = 512;

/// A BLAKE3 hasher that buffers small inputs and hashes them at once.
#[derive(Debug)]
pub struct BufferedHasher {
    gathered: [u8; HASH_BUFFER_BYTES],
    len: usize,
    /// Hashes input that overflows the buffer. Boxed, because a hasher occupies 2 KiB and is rarely needed.
    before: Option<Box<blake3::Hasher>>,
}

impl Default for BufferedHasher {
    fn default() -> Self {
        Self { gathered: [0; HASH_BUFFER_BYTES], len: 0, before: None }
    }
}

impl BufferedHasher {
    /// Adds a part.
    #[inline(always)]
    pub fn add(&mut self, bytes: &[u8]) -> &mut Self {
        if let Some(room) = self.gathered[self.len..].get_mut(..bytes.len()) {
            room.copy_from_slice(bytes);
            self.len += bytes.len();
            return self;
        }
        self.overflow(bytes)
    }

    #[cold]
    #[inline(never)]
    fn overflow(&mut self, bytes: &[u8]) -> &mut Self {
        let hasher = self.before.get_or_insert_default();
        hasher.update(&self.gathered[..self.len]).update(bytes);
        self.len = 0;
        self
    }

    /// The hash of all parts.
    pub fn finish(&self) -> [u8; 32] {
        let gathered = &self.gathered[..self.len];
        match &self.before {
            None => *blake3::hash(gathered).as_bytes(),
            Some(before) => *blake3::Hasher::clone(before).update(gathered).finalize().as_bytes(),
        }
    }
}

/// A BLAKE3 hasher over a canonical encoding: a domain separator and length-prefixed fields.
#[derive(Debug)]
pub struct CanonicalHasher(BufferedHasher);

impl CanonicalHasher {
    /// Starts a hash. `domain` separates hashes that serve different purposes.
    #[inline]
    pub fn new(domain: &str) -> Self {
        let mut form = Self(BufferedHasher::default());
        form.bytes(domain.as_bytes());
        form
    }

    /// Adds a byte field. Inlined, because most fields have a fixed length and can then be copied without a call.
    #[inline(always)]
    pub fn bytes(&mut self, field: &[u8]) -> &mut Self {
        self.0.add(&(field.len() as u64).to_be_bytes()).add(field);
        self
    }

    /// Adds a string field.
    pub fn text(&mut self, field: &str) -> &mut Self {
        self.bytes(field.as_bytes())
    }

    /// Adds a number.
    #[inline]
    pub fn number(&mut self, field: u64) -> &mut Self {
        self.bytes(&field.to_be_bytes())
    }

    /// Adds an optional field: a presence flag, then the field.
    pub fn optional(&mut self, field: Option<&[u8]>) -> &mut Self {
        self.number(u64::from(field.is_some()));
        self.bytes(field.unwrap_or_default())
    }

    /// The first half of the hash, as a UUID of version 8.
    pub fn id(&self) -> uuid::Uuid {
        let hash = self.finish();
        uuid::Builder::from_custom_bytes(std::array::from_fn(|at| hash[at])).into_uuid()
    }

    /// Returns the 32-byte hash of all fields added so far.
    pub fn finish(&self) -> [u8; 32] {
        self.0.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_forms_are_hashed_alike() {
        for lengths in [[0, 1], [100, 380], [100, 600], [600, 3], [480, 480]] {
            let (mut form, mut all) =
                (CanonicalHasher::new("x"), vec![0, 0, 0, 0, 0, 0, 0, 1, b'x']);
            for len in lengths {
                let field = vec![7; len];
                form.bytes(&field);
                all.extend((len as u64).to_be_bytes());
                all.extend(field);
            }
            assert_eq!(form.finish(), *blake3::hash(&all).as_bytes(), "{lengths:?}");
        }
    }
}
