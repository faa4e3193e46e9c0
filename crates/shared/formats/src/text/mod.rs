//! The one reader for text that people save, paste or type: shares, tokens, ciphertexts, PEM, JSON and TOML.
//!
//! Libraries decode it, and parse PEM, JSON and TOML as they are. Only what people copy by hand, such as shares, tokens and
//! ciphertexts, is repaired. Plaintext and key material never pass through it.
//!
//! Any such text may be secret, if only because somebody named the wrong file. [`InputText`] therefore has no `Display`
//! and gives its content only to parsers whose error type is `Copy + 'static`. Such an error cannot own or borrow a
//! string, so the message of a third-party parser, which may quote its input, cannot reach the user.

mod alteration;
mod encoded;
mod error;
mod file;
mod foreign_key_format;
mod pasted;
mod pem;
mod pkcs7;
mod redact;
mod variables;
mod wrapped;

use std::borrow::Cow;
use std::fmt;

use encoding_rs::UTF_8;
use zeroize::Zeroizing;

pub use alteration::{ALTERATION_SAMPLE, LINE_END_HINT, alteration, may_have_line_ends, packaging};
pub(crate) use encoded::decode_leading;
pub use error::InputError;
pub use file::{
    FileError, is_dash, is_stdin, is_stream, open, read_bytes, read_large, read_prefix,
    remember_pipes,
};
pub use foreign_key_format::ForeignKeyFormat;
pub use pasted::typed;
pub use pem::Section as PemSection;
pub use pkcs7::is_pkcs7_bundle;
pub use redact::redact;
pub use variables::{Variable, variables};
pub(crate) use wrapped::{ends_at_a_byte, unwrap_base64};
pub use wrapped::{find_marker, unwrap_fixed};

/// Decoded text with `\n` line ends, which may be secret. Zeroized on drop.
pub struct InputText {
    text: Zeroizing<String>,
    /// The archive format or the encoding that the bytes had instead, which explains any failure to parse them.
    other_format: Option<InputError>,
}

impl InputText {
    /// Decodes UTF-8, or UTF-16 with a byte order mark, with any line ends. Other bytes become U+FFFD.
    pub fn decode(bytes: &[u8]) -> Self {
        let (decoded, encoding, has_errors) = UTF_8.decode(bytes);

        // The string never grows, so it leaves no copy behind.
        let mut text = Zeroizing::new(String::with_capacity(decoded.len()));
        for line in decoded.split_inclusive('\n') {
            let content = line.trim_end_matches(['\r', '\n']);
            text.extend(content.chars().map(|c| if c == '\r' { '\n' } else { c }));
            text.extend((content.len() < line.len()).then_some('\n'));
        }
        if let Cow::Owned(copy) = decoded {
            drop(Zeroizing::new(copy));
        }

        let is_legacy = has_errors && encoding == UTF_8 && !error::is_binary(&text);
        let other_format = packaging(bytes).or_else(|| InputError::of_encoding(bytes, is_legacy));
        Self { text, other_format }
    }

    /// Fails if the text is in another encoding, in which some of its characters would be misread.
    pub fn check_encoding(&self) -> Result<(), InputError> {
        match self.other_format {
            Some(error @ InputError::Encoding { .. }) => Err(error),
            _ => Ok(()),
        }
    }

    /// Parses the text with its characters unchanged. For passwords, and for files that programs write.
    pub fn parse_exact<T, E: Copy + 'static>(
        &self,
        parser: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<T, E> {
        parser(&self.text)
    }

    /// Parses an ASCII payload. The parser sees trimmed lines with their original numbers, ASCII spaces, dashes and
    /// quotes, and no invisible characters, mail quoting, code fences or `#` comments.
    pub fn parse<T, E: Copy + 'static>(
        &self,
        parser: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<T, E> {
        parser(&pasted::clean(&self.text))
    }

    /// Parses JSON or TOML unchanged. If that fails on a line that has been reformatted, the error says so.
    pub fn parse_structured<T>(
        &self,
        parser: impl FnOnce(&str) -> Result<T, InputError>,
    ) -> Result<T, InputError> {
        self.check_encoding()?;
        parser(&self.text).map_err(|error| match error {
            _ if self.text.trim().is_empty() => InputError::Empty,
            _ if let Some(other_format) = self.other_format => other_format,
            _ if self.decode_whole().is_some_and(|decoded| decoded.starts_with(b"{")) => {
                InputError::Packed { how: "encoded in base64", command: "base64 -di" }
            }
            InputError::Line { line, .. } | InputError::Position { line, .. }
                if self
                    .text
                    .lines()
                    .nth(line.saturating_sub(1))
                    .is_some_and(pasted::is_reformatted) =>
            {
                InputError::Reformatted { line }
            }
            _ => error,
        })
    }

    /// Returns a password or similar opaque secret: one line, without the whitespace around it.
    pub fn password(&self) -> Result<Zeroizing<String>, InputError> {
        self.check_encoding()?;
        match self.text.trim() {
            "" => Err(InputError::Empty),
            text if text.contains(['\0', char::REPLACEMENT_CHARACTER]) => {
                Err(InputError::Binary { what: "password" })
            }
            text if text.contains('\n') => Err(InputError::Several { what: "line" }),
            text => Ok(Zeroizing::new(text.to_owned())),
        }
    }

    /// Explains why the text has no `what`, such as "token".
    pub fn missing(&self, what: &'static str) -> InputError {
        self.other_format.unwrap_or_else(|| InputError::missing(&self.text, what))
    }
}

impl From<&str> for InputText {
    fn from(text: &str) -> Self {
        Self::decode(text.as_bytes())
    }
}

impl fmt::Debug for InputText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InputText").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
