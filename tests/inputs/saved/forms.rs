//! The forms in which editors, shells, mail and chat leave a text.

use rand::RngExt;
use rand::rngs::StdRng;

/// What a form does to a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Changes only the bytes that stand for characters and line ends.
    Encoding,
    /// Changes the space between words and lines, or puts a mark before each line.
    Layout,
    /// Replaces or inserts characters within words.
    Characters,
    /// Adds text before or after.
    Surroundings,
    /// Moves line breaks.
    Reflow,
}

use Effect::{Characters, Layout, Reflow, Surroundings};

type Edit = fn(&str) -> String;
type Encoder = fn(&str) -> Vec<u8>;

pub const EDITS: [(&str, Effect, Edit); 27] = [
    ("no last line end", Layout, |it| it.trim_end().to_owned()),
    ("blank lines around", Layout, |it| format!("\n \n{it}\n\n")),
    ("double spacing", Layout, |it| it.replace('\n', "\n\n")),
    ("trailing spaces", Layout, |it| it.replace('\n', " \t\n")),
    ("indented", Layout, |it| each_line(it, "    ")),
    ("no-break spaces", Layout, |it| it.replace(' ', "\u{a0}")),
    ("ideographic spaces", Layout, |it| it.replace(' ', "\u{3000}")),
    ("Unicode line separators", Reflow, |it| it.replace('\n', "\u{2028}")),
    ("quoted reply", Layout, |it| each_line(it, "> ")),
    ("quoted twice", Layout, |it| each_line(&each_line(it, ">"), "> ")),
    ("code block", Layout, |it| format!("```text\n{}\n```\n", it.trim_end())),
    ("direction marks", Layout, |it| each_line(it, "\u{200e}")),
    ("typographic quotes", Layout, curly_quotes),
    ("en dashes", Characters, |it| it.replace('-', "–")),
    ("merged dashes", Characters, |it| it.replace("-----", "——-")),
    ("zero-width spaces", Characters, |it| every(it, 11, "\u{200b}")),
    ("soft hyphens", Characters, |it| every(it, 17, "\u{ad}")),
    ("terminal colours", Characters, |it| format!("\x1b[1;32m{}\x1b[0m\n", it.trim_end())),
    ("in a mail", Surroundings, |it| format!("Hello Jörg,\n\nhere it is:\n\n{it}\nRegards\nAnn\n")),
    ("in a sentence", Surroundings, |it| format!("Use this: `{}`, thanks.\n", it.trim_end())),
    ("in quotes", Surroundings, |it| format!("'{}'\n", it.trim_end())),
    ("one line", Reflow, |it| it.replace('\n', " ")),
    ("literal \\n", Reflow, |it| it.replace('\n', "\\n")),
    ("wrapped at 76", Reflow, |it| fold(it, 76)),
    ("wrapped at 30", Reflow, |it| fold(it, 30)),
    ("wrapped and quoted", Reflow, |it| each_line(&fold(it, 48), "> ")),
    ("wrapped in a mail", Reflow, |it| format!("Hello,\n\n{}\nAnn\n", fold(it, 72))),
];

pub const ENCODINGS: [(&str, Encoder); 11] = [
    ("UTF-8", |it| it.into()),
    ("byte order mark", |it| format!("\u{feff}{it}").into()),
    ("CRLF", |it| it.replace('\n', "\r\n").into()),
    ("CR", |it| it.replace('\n', "\r").into()),
    ("CRLF converted twice", |it| it.replace('\n', "\r\r\n").into()),
    ("PowerShell", |it| utf16(&format!("\u{feff}{it}").replace('\n', "\r\n"), u16::to_le_bytes)),
    ("UTF-16 BE", |it| utf16(&format!("\u{feff}{it}"), u16::to_be_bytes)),
    ("UTF-16 LE without a mark", |it| utf16(it, u16::to_le_bytes)),
    ("UTF-16 BE without a mark", |it| utf16(it, u16::to_be_bytes)),
    ("UTF-32", |it| {
        format!("\u{feff}{it}").chars().flat_map(|c| u32::from(c).to_le_bytes()).collect()
    }),
    ("Windows-1252", |it| it.chars().map(|c| u8::try_from(c).unwrap_or(b'?')).collect()),
];

/// Returns `text` in every form, with the form's name and effect.
pub fn all(text: &str) -> Vec<(&'static str, Effect, Vec<u8>)> {
    let encoded = ENCODINGS.map(|(name, encode)| (name, Effect::Encoding, encode(text)));
    let edited = EDITS.map(|(name, effect, edit)| (name, effect, edit(text).into_bytes()));
    let [.., (_, windows_1252)] = ENCODINGS;
    let notepad =
        ("no-break spaces in Windows-1252", Layout, windows_1252(&text.replace(' ', "\u{a0}")));
    encoded.into_iter().chain(edited).chain([notepad]).collect()
}

/// Applies up to three random edits, and a random encoding.
pub fn random(text: &str, rng: &mut StdRng) -> Vec<u8> {
    let mut text = text.to_owned();
    for _ in 0..rng.random_range(0..=3) {
        text = match EDITS.get(rng.random_range(0..EDITS.len() + 4)) {
            Some((_, _, edit)) => edit(&text),
            None => fold(&text, rng.random_range(20..130)),
        };
    }
    ENCODINGS[rng.random_range(0..ENCODINGS.len())].1(&text)
}

/// Damages `text` in one random way.
pub fn damage(text: &str, rng: &mut StdRng) -> String {
    let mut bytes = text.as_bytes().to_vec();
    let at = rng.random_range(1..bytes.len() - 1);
    let end = rng.random_range(at + 1..bytes.len().min(at + 70));
    match rng.random_range(0..7) {
        0 => bytes.truncate(at),
        1 => drop(bytes.drain(..at)),
        2 => drop(bytes.drain(at..end)),
        3 => bytes[at] = rng.random_range(b' '..=b'~'),
        4 => bytes.insert(at, rng.random_range(b' '..=b'~')),
        5 => bytes.swap(at, end),
        _ => drop(bytes.splice(at..at, text.bytes().take(end).skip(at))),
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn each_line(text: &str, prefix: &str) -> String {
    text.lines().map(|line| format!("{prefix}{line}\n")).collect()
}

fn every(text: &str, count: usize, inserted: &str) -> String {
    let characters: Vec<char> = text.chars().collect();
    characters.chunks(count).map(String::from_iter).collect::<Vec<_>>().join(inserted)
}

fn fold(text: &str, width: usize) -> String {
    text.lines().map(|line| every(line, width, "\n") + "\n").collect()
}

fn curly_quotes(text: &str) -> String {
    let mut quotes = ['“', '”'].into_iter().cycle();
    text.chars().map(|c| if c == '"' { quotes.next().unwrap() } else { c }).collect()
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}
