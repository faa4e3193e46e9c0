//! Drives CLI commands in a pseudo-terminal and records their output for snapshot tests.

use conclave_formats::share_text::{ShareHeader, ShareText};
use conclave_harness::terminal::Terminal;
use conclave_harness::{CliRunner, Result, ensure};
use uuid::Uuid;

use crate::inputs::shares::{forged, leaks};

/// The escape sequence that clears the screen and the scrollback buffer.
const WIPE: &str = "\x1b[2J\x1b[3J\x1b[H";
const PROMPTS: [&str; 4] = ["first line (", "line 01: ", "line 02: ", "line 03: "];

/// The accumulated terminal output of a test's commands.
#[derive(Default)]
pub struct Transcript(String);

/// A CLI command running in a pseudo-terminal.
pub struct TerminalSession {
    pub terminal: Terminal,
    line: String,
    /// The shares that must not remain visible on the screen.
    shares: Vec<String>,
}

impl TerminalSession {
    /// Runs `conclave operator LINE`.
    pub fn start(cli: &CliRunner, line: &str) -> Result<TerminalSession> {
        let args: Vec<&str> = ["operator"].into_iter().chain(line.split(' ')).collect();
        Ok(TerminalSession {
            terminal: Terminal::start(cli, &args)?,
            line: line.to_owned(),
            shares: Vec::new(),
        })
    }

    pub fn answer(&mut self, question: &str, line: &str) -> Result<()> {
        self.terminal.wait_for(question)?;
        self.terminal.press(&format!("{line}\n"))
    }

    pub fn types(mut self, share: &str) -> Result<TerminalSession> {
        self.shares.push(share.to_owned());
        PROMPTS
            .iter()
            .zip(share.lines())
            .try_for_each(|(prompt, line)| self.answer(prompt, line))?;
        Ok(self)
    }

    /// Acknowledges the prompts as `count` custodians read their shares from the screen in turn.
    pub fn reads(mut self, count: usize) -> Result<TerminalSession> {
        for _ in 0..count {
            self.answer("only you can see the screen. ", "")?;
            self.answer("clear the screen. ", "")?;
        }
        Ok(self)
    }
}

impl Transcript {
    pub fn note(&mut self, what: &str) {
        self.0.push_str(&format!("# {what}\n"));
    }

    /// Replaces the last command's output after `line` with the placeholder `what`, as it varies between runs.
    pub fn cut_after(&mut self, line: &str, what: &str) {
        let rest = self.0.rfind(line).unwrap() + line.len()..self.0.rfind("[exit ").unwrap();
        self.0.replace_range(rest, &format!("[{what}]\n"));
    }

    /// Waits for the command to exit, and returns the shares it displayed, each on a screen that was then cleared.
    pub fn end(
        &mut self,
        TerminalSession { terminal, line, mut shares }: TerminalSession,
    ) -> Result<Vec<String>> {
        let (code, shown) = terminal.end()?;
        let shown = shown.replace('\r', "");
        let (wiped, left) = shown.rsplit_once(WIPE).unwrap_or(("", &shown));
        let (mut text, mut dealt) = (String::new(), Vec::new());
        for page in wiped.split_terminator(WIPE) {
            let lines = page.lines().skip_while(|line| !line.starts_with("conclave-share-v1"));
            let share = lines.take(4).collect::<Vec<_>>().join("\n");
            text.push_str(&format!("{}[the screen is wiped]\n", page.replace(&share, "[a share]")));
            dealt.push(share);
        }
        text.push_str(left);
        let text = without_what_varies(&text);
        shares.extend(dealt.clone());
        ensure(!shares.iter().any(|share| leaks(&text, share)), || {
            format!("a share is shown: {text}")
        })?;
        ensure(code == 0 || text.contains("\nnext: "), || format!("no advice: {text}"))?;
        self.0.push_str(&format!("$ conclave operator {line}\n{text}[exit {code}]\n\n"));
        Ok(dealt)
    }

    pub fn run(&mut self, cli: &CliRunner, line: &str) -> Result<()> {
        self.end(TerminalSession::start(cli, line)?).map(drop)
    }

    pub fn give(&mut self, cli: &CliRunner, line: &str, share: &str) -> Result<()> {
        self.end(TerminalSession::start(cli, line)?.types(share)?).map(drop)
    }

    /// Simulates a custodian who makes every kind of mistake. In the end, the valid share has counted exactly once.
    pub fn fumble(&mut self, cli: &CliRunner, line: &str, good: &str, old: &str) -> Result<()> {
        let parsed = ShareText::parse(good).unwrap();
        let header = ShareHeader { keyspace8: [1; 4], ..*parsed.header() };
        let foreign = ShareText::new(header, parsed.bytes()).unwrap().encode().to_string();
        let wrong = forged(good, |bytes| bytes[7] ^= 1);
        for (what, share) in [
            ("a wrong share", &*wrong),
            ("of the last epoch", old),
            ("of another keyspace", &foreign),
        ] {
            self.note(what);
            self.give(cli, line, share)?;
        }
        let lines: Vec<&str> = good.lines().collect();
        self.note("Ctrl-C in the middle");
        let mut session = TerminalSession::start(cli, line)?.types(&lines[..2].join("\n"))?;
        session.terminal.wait_for(PROMPTS[2])?;
        session.terminal.press(&format!("{}\x03", &lines[2][..14]))?;
        session.shares.push(good.to_owned());
        self.end(session)?;

        self.note("line 02: empty, with a typing error, too long, Unicode, then right");
        let mut session = TerminalSession::start(cli, line)?.types(&lines[..2].join("\n"))?;
        let typo =
            format!("02 {}{}", if &lines[2][3..4] == "A" { "B" } else { "A" }, &lines[2][4..]);
        let unicode = format!("02 Ä{}", &lines[2][4..]);
        for typed in ["", &typo, &format!("{} AAAAA", lines[2]), &unicode, lines[2]] {
            session.answer(&format!("\n{}", PROMPTS[2]), typed)?;
        }
        session.answer(PROMPTS[3], lines[3])?;
        session.shares.push(good.to_owned());
        self.end(session)?;
        self.note("the same share again");
        self.give(cli, line, good)
    }

    /// Compares the transcript with the stored snapshot `name`, and starts a new transcript.
    pub fn is(&mut self, name: &str) {
        let text = std::mem::take(&mut self.0);
        insta::with_settings!({prepend_module_to_snapshot => false}, { insta::assert_snapshot!(name, text) });
    }
}

/// Replaces ids, addresses and timestamps, which differ between runs, with placeholders.
fn without_what_varies(text: &str) -> String {
    let word = |word: &str| match word.trim_matches([':', ',', ';', '(', ')']) {
        id if Uuid::try_parse(id).is_ok() => word.replace(id, "ID"),
        time if time.parse::<jiff::Timestamp>().is_ok() => word.replace(time, "TIME"),
        _ => word.to_owned(),
    };
    text.lines()
        .map(|line| if line.starts_with("Cluster: 127.") { "Cluster: ADDRESSES" } else { line })
        .map(|line| line.trim_end().split(' ').map(word).collect::<Vec<_>>().join(" ") + "\n")
        .collect()
}
