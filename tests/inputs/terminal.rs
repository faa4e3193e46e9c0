//! Ceremonies at a terminal: what a person sees, and what stays.

use std::fs;

use conclave_harness::terminal::Terminal;
use conclave_harness::{Cluster, Result, ensure};

/// Empties the screen and what can be scrolled back to.
const WIPE: &str = "\x1b[2J\x1b[3J\x1b[H";

/// Ctrl-C while a share is shown: it leaves the screen, and the advice fits a cluster that nobody confirmed.
pub fn interrupted_init(cluster: &Cluster) -> Result<()> {
    let args = ["operator", "init", "--token-out", "lost.token"];
    let mut terminal = Terminal::start(&cluster.cli_operator(1), &args)?;
    terminal.wait_for("only you can see the screen.")?;
    terminal.press("\n")?;
    terminal.wait_for("conclave-share-v1")?;
    terminal.wait_for("press Enter to clear the screen.")?;
    terminal.press("\x03")?;
    let (code, shown) = terminal.end()?;
    let (before, after) = shown.rsplit_once(WIPE).unwrap_or((&shown, ""));
    ensure(code == 130 && before.contains("conclave-share-v1"), || {
        format!("exit {code}: {shown}")
    })?;
    let advice = "run `conclave operator init` again";
    ensure(after.contains(advice) && !after.contains("--request-id"), || format!("{shown:?}"))?;
    ensure(!cluster.dir().join("lost.token").exists(), || "a token was left".to_owned())
}

/// A mistyped line is named before the next one is asked for, and nothing of the share is shown.
pub fn typed_share(cluster: &Cluster, index: u32, verb: &str, answer: &str) -> Result<()> {
    let share = fs::read_to_string(cluster.share_file(index))?;
    let lines: Vec<&str> = share.lines().collect();
    let mut terminal = Terminal::start(&cluster.cli_bare(&[1]), &["operator", verb])?;
    terminal.wait_for("first line")?;
    terminal.press(&format!("{}\n", lines[0]))?;
    terminal.wait_for("line 01: ")?;
    let (start, last) = lines[1].split_at(lines[1].len() - 1);
    terminal.press(&format!("{start}{}\n", if last == "A" { "B" } else { "A" }))?;
    terminal.wait_for("line 01 has a typing error")?;
    for (line, text) in lines.iter().enumerate().skip(1) {
        terminal.wait_for(&format!("line {line:02}: "))?;
        terminal.press(&format!("{text}\n"))?;
    }
    let (code, shown) = terminal.end()?;
    ensure(code == 0 && shown.contains(answer), || format!("{code}: {shown}"))?;
    let groups = lines[1..].iter().flat_map(|line| line.split(' ').skip(1));
    let leaked = groups.filter(|group| group.len() == 5 && shown.contains(group)).count();
    ensure(leaked == 0, || format!("the terminal shows the share: {shown}"))
}
