//! Errors from parsing the text format of a share.

use crate::limits::MAX_SHARE_TEXT;

/// The number of base32 lines in a share.
pub(super) const LINES: usize = 3;

/// An error from parsing the text format of a share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShareTextError {
    /// The input is longer than any valid share.
    #[error("the text is longer than {MAX_SHARE_TEXT} characters; a share has four lines")]
    TooLong,
    /// The header line is malformed.
    #[error(
        "the first line is not that of a share; it reads `conclave-share-v1 <8 hex digits> epoch <e> index <i> of <n> need <t>`"
    )]
    Header,
    /// The share has a version that this program does not know.
    #[error(
        "the share is not of version v1; use the release of Conclave that wrote it, or a newer one"
    )]
    Version,
    /// The numbers in the header line are inconsistent.
    #[error(
        "the numbers of the first line do not fit each other; index and need lie between 1 and the number of shares"
    )]
    HeaderNumbers,
    /// The number of lines after the header is not three.
    #[error("{found} numbered lines follow the first line; a share has exactly {LINES}")]
    LineCount {
        /// The number of lines found after the header.
        found: usize,
    },
    /// A line's number does not match its position.
    #[error(
        "line {line:02} is missing, repeated or out of order; numbered lines run from 01 to 03"
    )]
    LineNumber {
        /// The number that was expected, from 1.
        line: u8,
    },
    /// A line has too many or too few characters.
    #[error(
        "line {line:02} does not have four groups of five characters and two check characters; compare it with the original"
    )]
    LineLength {
        /// The number of the line, from 1.
        line: u8,
    },
    /// A line contains a character outside the base32 alphabet.
    #[error(
        "line {line:02} has an invalid character in group {group}; allowed are A to Z and 2 to 7"
    )]
    Character {
        /// The number of the line, from 1.
        line: u8,
        /// The group in the line, from 1; 5 is the check characters.
        group: u8,
    },
    /// The check characters of a line do not match its content.
    #[error("line {line:02} has a typing error; compare it with the original")]
    LineCheck {
        /// The number of the first line with a wrong checksum, starting at 1.
        line: u8,
    },
    /// The checksums of all lines fail, which suggests a wrong header line.
    #[error(
        "no line fits the first line; check the first line, then whether the lines belong to it"
    )]
    HeaderCheck,
    /// Each line has a valid checksum, but the digest over the whole share does not match.
    #[error("the lines do not belong together; they seem to come from different shares")]
    Whole,
    /// The index in the share's bytes differs from the index in the header line.
    #[error("the index in the first line is not that of the share; check the first line")]
    Index,
}
