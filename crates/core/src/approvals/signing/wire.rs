//! The binary encoding of SSH (RFC 4251, section 5).

/// The input is truncated, too long or not in its canonical form.
pub(super) struct Malformed;

/// Reads values from the start of a byte string.
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        let (value, rest) = self.0.split_first_chunk().ok_or(Malformed)?;
        self.0 = rest;
        Ok(*value)
    }

    pub(super) fn string(&mut self) -> Result<&'a [u8], Malformed> {
        let length = u32::from_be_bytes(self.array()?);
        let (value, rest) = self.0.split_at_checked(length as usize).ok_or(Malformed)?;
        self.0 = rest;
        Ok(value)
    }

    pub(super) fn text(&mut self) -> Result<&'a str, Malformed> {
        str::from_utf8(self.string()?).map_err(|_| Malformed)
    }

    /// Reads a positive `mpint` of at most 256 bits, and pads it with leading zeros.
    pub(super) fn scalar(&mut self) -> Result<[u8; 32], Malformed> {
        let digits = match self.string()? {
            signed @ [0, 0x80..=0xff, ..] => &signed[1..],
            digits @ [1..=0x7f, ..] => digits,
            _ => return Err(Malformed),
        };

        let mut scalar = [0; 32];
        let padding = scalar.len().checked_sub(digits.len()).ok_or(Malformed)?;
        scalar[padding..].copy_from_slice(digits);
        Ok(scalar)
    }

    /// Fails unless all bytes have been read.
    pub(super) fn finish(self) -> Result<(), Malformed> {
        if self.0.is_empty() { Ok(()) } else { Err(Malformed) }
    }
}

/// Encodes each value as a `string`.
pub(super) fn strings(values: &[&[u8]]) -> Vec<u8> {
    let mut encoded = Vec::new();
    for value in values {
        encoded.extend((value.len() as u32).to_be_bytes());
        encoded.extend_from_slice(value);
    }
    encoded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scalar_is_positive_minimal_and_at_most_256_bits() {
        let read = |digits: &[u8]| Reader(&strings(&[digits])).scalar().ok().map(Vec::from);

        assert_eq!(read(&[5; 31]), Some([&[0][..], &[5; 31]].concat()));
        assert_eq!(read(&[&[0][..], &[0x80; 32]].concat()), Some(vec![0x80; 32]));
        for digits in [&[][..], &[0], &[0, 5], &[0x80], &[5; 33]] {
            assert_eq!(read(digits), None, "{digits:?}");
        }
    }
}
