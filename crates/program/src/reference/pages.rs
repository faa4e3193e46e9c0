//! Renders commands as Markdown.

use clap::{Arg, Command};
use conclave_cli::help::{CommandGroup, Example, manual_page};
use conclave_conventions::exit;

use super::{path, usage, visible_subcommands, with_descendants};

const INTRODUCTION: &str = "\
# Commands

These pages describe every command of the `conclave` program, with its arguments, options and examples.
`conclave COMMAND --help` prints the same text.

In a usage line, `<NAME>` is required, `[NAME]` is optional, and `<--a|--b>` is a choice. IDs, names and files in the
examples stand for your own. [Accepted input](../input.md) describes how to write durations, times and files.

Backups are under [`conclave operator snapshot`](operator.md#conclave-operator-snapshot).
";

const GLOBAL_OPTIONS: &str = "\
## Global options

You can write these options before or after the name of any command. An option takes precedence over its environment
variable, and an empty variable counts as unset.

An option that a command cannot honor, such as `--instance` on `audit export`, is a usage error. Its variable is not.
[Instances](../../guide/instances.md#limit-a-command-to-an-instance) describes what `--instance` does in each command.
";

const EXIT_CODES: [(u8, &str); 7] = [
    (exit::DONE, "The command succeeded."),
    (exit::REFUSED, "The command was rejected or failed."),
    (exit::USAGE, "The command line or the configuration is invalid. Nothing was sent."),
    (exit::UNAVAILABLE, "The cluster is unavailable, or the outcome of a change is unknown."),
    (exit::WAITING, "The command is waiting for approval."),
    (exit::DRIFT, "The cluster differs from the manifest."),
    (exit::INTERRUPTED, "The command was interrupted."),
];

/// Returns the page that lists the top-level commands, the global options and the exit codes.
pub fn index(root: &Command) -> String {
    let link = |command: &Command| format!("{}.md", command.get_name());
    let mut blocks = vec![INTRODUCTION.to_owned()];
    for group in CommandGroup::of(path(root)) {
        blocks.push(format!("## {}\n", group.heading));
        blocks.push(command_table(members(root, group), link));
    }
    let codes = EXIT_CODES.map(|(code, meaning)| format!("| {code} | {meaning} |\n")).concat();
    blocks.extend([
        GLOBAL_OPTIONS.to_owned(),
        root.get_arguments().filter(|arg| arg.is_global_set()).map(argument).collect(),
        format!("## Exit codes\n\n| Code | Meaning |\n|---|---|\n{codes}"),
        "[Errors](../../errors/README.md#exit-codes) lists the exit code of each error, and the exit codes of\n\
         `conclave server` and `conclave dev`.\n"
            .to_owned(),
    ]);
    blocks.join("\n")
}

/// Returns the page of a top-level command and all commands below it.
pub fn page(command: &Command) -> String {
    let mut blocks: Vec<_> = with_descendants(command).into_iter().flat_map(section).collect();
    blocks.push(
        "See also the [global options](README.md#global-options) and the [exit codes](README.md#exit-codes).\n"
            .to_owned(),
    );
    blocks.join("\n")
}

/// Returns the paragraphs, lists and code blocks that describe one command.
fn section(command: &Command) -> Vec<String> {
    let path = path(command);
    let about = command.get_long_about().or(command.get_about()).unwrap().to_string();
    let mut blocks = vec![format!("{} {path}\n", "#".repeat(path.matches(' ').count()))];
    blocks.extend(about.split("\n\n").map(|paragraph| format!("{}\n", sentence(paragraph))));
    blocks.push(format!("```text\n{}\n```\n", usage(command)));
    blocks.extend(subcommand_tables(command));
    for (title, is_positional) in [("Arguments", true), ("Options", false)] {
        let is_listed = |arg: &&Arg| {
            let is_own = !arg.is_hide_set() && !arg.is_global_set() && arg.get_id() != "help";
            is_own && arg.is_positional() == is_positional
        };
        let list: String = command.get_arguments().filter(is_listed).map(argument).collect();
        blocks.extend((!list.is_empty()).then(|| format!("**{title}**\n\n{list}")));
    }
    // `text` keeps the tests of the manual from running the examples, many of which need several people or hosts.
    let examples: Vec<_> = Example::of(command, path).iter().map(Example::to_string).collect();
    blocks.push(format!("**Examples**\n\n```text\n{}\n```\n", examples.join("\n\n")));
    blocks.extend(manual_page(path).map(manual_link));
    blocks
}

fn manual_link(reference: &str) -> String {
    let (page, anchor) = reference.split_at(reference.find('#').unwrap_or(reference.len()));
    let docs = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
    let file = if docs.join(page).is_dir() { format!("{page}/README") } else { page.to_owned() };
    format!("Manual: [{reference}](../../{file}.md{anchor})\n")
}

fn subcommand_tables(command: &Command) -> Vec<String> {
    let link = |sub: &Command| format!("#{}", path(sub).replace(' ', "-"));
    let titled = |group: &CommandGroup| {
        format!("**{}**\n\n{}", group.heading, command_table(members(command, group), link))
    };
    match CommandGroup::of(path(command)) {
        [] if command.has_subcommands() => vec![command_table(visible_subcommands(command), link)],
        groups => groups.iter().map(titled).collect(),
    }
}

fn members<'a>(command: &'a Command, group: &CommandGroup) -> impl Iterator<Item = &'a Command> {
    group.names.iter().map(move |name| command.find_subcommand(name).unwrap())
}

fn command_table<'a>(
    commands: impl Iterator<Item = &'a Command>,
    link: impl Fn(&Command) -> String,
) -> String {
    let row = |command: &Command| {
        let about = markdown(&command.get_about().unwrap().to_string()).replace('|', "\\|");
        format!("| [`{}`]({}) | {about} |\n", command.get_name(), link(command))
    };
    format!("| Command | Purpose |\n|---|---|\n{}", commands.map(row).collect::<String>())
}

/// Returns the list item for an option or a positional argument.
fn argument(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help()).unwrap().to_string();
    let (help, described_default) = take_default(&help);
    let (text, details) = help.split_once('\n').unwrap_or((&help, ""));
    let mut details: Vec<_> =
        details.lines().map(|line| format!("\n  {}", markdown(line))).collect();
    let mut facts = Vec::new();
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values();
        let values = values.iter().filter(|value| !value.is_hide_set());
        let names: Vec<_> = values.clone().map(|value| format!("`{}`", value.get_name())).collect();
        facts.extend((!names.is_empty()).then(|| format!("Values: {}.", names.join(", "))));
        details.extend(values.filter(|_| !arg.is_hide_possible_values_set()).filter_map(|value| {
            Some(format!(
                "\n  - `{}`: {}",
                value.get_name(),
                sentence(&value.get_help()?.to_string())
            ))
        }));
        let defaults: Vec<_> =
            arg.get_default_values().iter().map(|it| it.to_string_lossy()).collect();
        let default =
            Some(defaults.join(",")).filter(|it| !it.is_empty()).map(|it| format!("`{it}`"));
        facts.extend(
            described_default.map(markdown).or(default).map(|it| format!("Default: {it}.")),
        );
    }
    facts.extend(arg.get_env().map(|name| format!("Environment variable: `{}`.", name.display())));
    // A description that ends in a colon introduces its list, so the facts follow that list.
    let facts = facts.iter().map(|fact| format!(" {fact}")).collect::<String>();
    let (before, after) = match text.ends_with(':') && !facts.is_empty() {
        true => (String::new(), format!("\n  -{facts}")),
        false => (facts, String::new()),
    };
    let short = arg.get_short().map(|letter| format!("`-{letter}`, ")).unwrap_or_default();
    format!("- {short}`{arg}`: {}{before}{}{after}\n", sentence(text), details.concat())
}

/// Separates a default that the help text describes in words, as `[default: …]`, from the rest of the text.
fn take_default(help: &str) -> (String, Option<&str>) {
    let parts = help
        .split_once(" [default: ")
        .and_then(|(before, rest)| Some((before, rest.split_once(']')?)));
    match parts {
        Some((before, (default, after))) => (format!("{before}{after}"), Some(default)),
        None => (help.to_owned(), None),
    }
}

/// Converts help text to Markdown, and adds the full stop that clap leaves out.
fn sentence(text: &str) -> String {
    let stop = if text.ends_with(['.', ':']) { "" } else { "." };
    format!("{}{stop}", markdown(text))
}

/// Converts help text to Markdown. Code spans stay as they are, and option names become code spans.
fn markdown(text: &str) -> String {
    let parts = text.split('`').enumerate().map(|(position, part)| match position % 2 {
        0 => part.split(' ').map(markdown_word).collect::<Vec<_>>().join(" "),
        _ => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join("`")
}

fn markdown_word(word: &str) -> String {
    if word.starts_with("--") {
        let option = word.trim_end_matches(|c: char| !c.is_alphanumeric());
        return format!("`{option}`{}", &word[option.len()..]);
    }
    let escaped = |c: char| if "\\<*_[".contains(c) { format!("\\{c}") } else { c.to_string() };
    word.chars().map(escaped).collect()
}

#[test]
fn help_text_keeps_its_meaning_in_markdown() {
    assert_eq!(
        markdown("Use --to, not `--a_b <X>` or <Y> *"),
        r"Use `--to`, not `--a_b <X>` or \<Y> \*"
    );
}
