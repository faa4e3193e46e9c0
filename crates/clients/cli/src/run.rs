//! Runs one command and turns its result into output and an exit code.

use crate::access::{access_key, issuer, principal, role, token};
use crate::approvals::{self, policy};
use crate::command::CliCommand;
use crate::command_line::completions;
use crate::command_line::own_input::may_block;
use crate::extension::ExtensionCommand;
use crate::globals::GlobalArgs;
use crate::instances::{self, key_ring};
use crate::io::output::{self, CliResult, CommandOutput, OutputFormat};
use crate::io::replaced_files;
use crate::offline::OfflineRunner;
use crate::options::typed::TypedCommand;
use crate::{audit, crypto, error_advice, events, keys, migrate, operator, options, pki, status};
use conclave_client::{Error, Reason, RequestId};
use conclave_conventions::exit;
use conclave_formats::text::redact;
use conclave_platform::process::{forbid_core_dumps, interrupted};
use conclave_platform::terminal::restore_echo;
use std::borrow::Cow;
use std::pin::Pin;

use clap::error::ErrorKind;

/// How long an interrupted command has to remove its temporary files.
const CLEANUP_TIME: std::time::Duration = std::time::Duration::from_secs(1);

/// A parsed command that is ready to run.
pub enum Invocation {
    /// A command of this crate, and the function that runs the tasks that need a node's files.
    BuiltIn(Box<CliCommand>, OfflineRunner),
    /// A command that the program adds.
    Extension(ExtensionCommand),
}

impl Invocation {
    async fn execute(
        self,
        globals: &GlobalArgs,
        arguments: &clap::ArgMatches,
        define: &dyn Fn() -> clap::Command,
    ) -> CliResult {
        if options::uses_client_key(arguments) {
            globals.ask_for_client_key_passphrase().await?;
        }
        options::contradiction::check_arguments(globals, arguments).await?;
        replaced_files::check(&TypedCommand::of(arguments), globals)?;

        match self {
            Self::BuiltIn(verb, offline) => dispatch(*verb, globals, define, offline).await,
            Self::Extension(run) => run(globals).await,
        }
    }
}

/// Runs a command, prints its result, and returns the exit code. `define` builds the binary's clap definition, which only
/// completions and man pages need; `arguments` fill in the commands that errors suggest.
///
/// On Ctrl-C or SIGTERM the command is dropped, which removes its partly written files, and the exit code is 130. A
/// thread may still be blocked reading a terminal or a pipe, so exit with [`std::process::exit`] instead of waiting for
/// the runtime to shut down.
///
/// The future is boxed so that the commands are compiled in this crate, not in the one that awaits them.
pub fn run(
    invocation: Invocation,
    globals: GlobalArgs,
    define: Box<dyn Fn() -> clap::Command>,
    arguments: clap::ArgMatches,
) -> Pin<Box<dyn Future<Output = u8>>> {
    Box::pin(run_verb(invocation, globals, define, arguments))
}

async fn run_verb(
    invocation: Invocation,
    mut globals: GlobalArgs,
    define: Box<dyn Fn() -> clap::Command>,
    arguments: clap::ArgMatches,
) -> u8 {
    // A crash must not write a share or a key to disk. Lowering a limit fails only in a sandbox that forbids the call.
    forbid_core_dumps().ok();

    options::suggestions::repeat_options(&globals, &arguments);

    if globals.request_id.is_some() {
        crate::io::expiry::warn_if_not_repeatable();
    }

    // Generate the request id up front, so that the error after an interruption can include it.
    let id = globals.ensure_request_id();

    let verb = match &invocation {
        Invocation::BuiltIn(verb, _) => Some(&**verb),
        Invocation::Extension(_) => None,
    };
    let of_verb = match verb {
        Some(CliCommand::Operator(verb)) => operator::interruption(verb),
        Some(CliCommand::Migrate(verb)) => Some(migrate::interruption(verb)),
        Some(CliCommand::Key(verb)) => keys::interruption(verb),
        Some(CliCommand::Setup(_) | CliCommand::Login(_)) => {
            Some(Error::new(Reason::Interrupted, "interrupted", "run the same command again"))
        }
        _ => None,
    };
    let goes_on = matches!(verb, Some(CliCommand::Audit(verb)) if verb.runs_until_interrupted());
    if may_block(&arguments) {
        exit_if_blocked();
    }

    let outcome = tokio::select! {
        outcome = invocation.execute(&globals, &arguments, &define) => outcome,
        () = interrupted(), if goes_on => Ok(CommandOutput::written()),
        () = interrupted() => Err(of_verb.unwrap_or_else(|| interruption(globals.sent(id))).into()),
    };
    restore_echo();

    let outcome = match outcome {
        Err(failure) => approvals::waiting(failure.error(), &globals).await.ok_or(failure),
        done => done,
    };
    // A command that waits has compared the reason with that of its request.
    if outcome.as_ref().is_ok_and(|answer| answer.code() != exit::WAITING) {
        approvals::reason::warn_if_reason_unrecorded(&globals);
    }

    let outcome = outcome
        .map_err(|failure| failure.with_next(|error| error_advice::filled_in(error, &arguments)))
        .map_err(|failure| {
            failure.with_next(|error| crate::login::advice(error, &globals, &arguments))
        });
    finish(outcome, globals.output)
}

/// Prints a command-line parsing error, or the requested help or version, and returns the exit code. With `-o json` (or
/// `CONCLAVE_OUTPUT=json`) the error is printed as JSON.
pub fn usage_error(error: &clap::Error) -> u8 {
    let wanted = matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
    if !wanted && requested_format() == OutputFormat::Json {
        let text = match error.kind() {
            ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => "no command given".to_owned(),
            _ => error.render().to_string(),
        };
        output::print_error(&usage_json_error(&text), OutputFormat::Json);
    } else if let Cow::Owned(text) = redact(&error.render().to_string()) {
        // clap quotes arguments, and one of them is a secret.
        output::note_raw(&text);
    } else {
        // Ignore write errors: a closed stream has no reader to report them to.
        error.print().ok();
    }
    if wanted { exit::DONE } else { exit::USAGE }
}

pub(crate) async fn dispatch(
    verb: CliCommand,
    globals: &GlobalArgs,
    define: &dyn Fn() -> clap::Command,
    offline: OfflineRunner,
) -> CliResult {
    match verb {
        CliCommand::Status(args) => status::run(&args, globals).await,
        CliCommand::Login(args) => crate::login::run(args, globals).await,
        CliCommand::Whoami => crate::access::whoami::run(globals).await,
        CliCommand::Operator(verb) => operator::run(verb, globals, offline).await,
        CliCommand::Instance(verb) => instances::run(verb, globals).await,
        CliCommand::KeyRing(verb) => key_ring::run(verb, globals).await,
        CliCommand::Key(verb) => keys::run(verb, globals).await,
        CliCommand::Crypto(verb) => crypto::run(verb, globals).await,
        CliCommand::Principal(verb) => principal::run(verb, globals).await,
        CliCommand::Audit(verb) => audit::run(verb, globals).await,
        CliCommand::Erasure(verb) => crate::erasure::run(verb, globals).await,
        CliCommand::Manifest(args) => crate::manifest::run(args, globals).await,
        CliCommand::Notify(verb) => events::run(verb, globals).await,
        CliCommand::Issuer(verb) => issuer::run(verb, globals).await,
        CliCommand::Token(verb) => token::run(verb, globals).await,
        CliCommand::AccessKey(verb) => access_key::run(verb, globals).await,
        CliCommand::Role(verb) => role::run(verb, globals).await,
        CliCommand::Kmip(verb) => crate::kmip::run(verb, globals).await,
        CliCommand::Policy(verb) => policy::run(verb, globals).await,
        CliCommand::Approval(verb) => approvals::run(verb, globals).await,
        CliCommand::Setup(command) => crate::setup::run(command).await,
        CliCommand::Pki(verb) => pki::run(verb).await,
        CliCommand::Migrate(verb) => migrate::run(verb, globals, offline).await,
        CliCommand::Completions(args) => Ok(completions::run(&args, define())),
    }
}

/// Prints the result or the error of a command, and returns the exit code.
pub(crate) fn finish(outcome: CliResult, format: OutputFormat) -> u8 {
    let failure = match outcome {
        // The command is only waiting for approval, so print to stderr, as for an error: stdout is for results.
        Ok(answer) if answer.code() == exit::WAITING && format == OutputFormat::Table => {
            output::note_raw(&answer.render(format));
            return answer.code();
        }
        Ok(answer) => match output::to_stdout(answer.render(format).as_bytes()) {
            Ok(()) => return answer.code(),
            // The reader has closed the pipe and wants no more output, not even an error.
            Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => return exit::REFUSED,
            Err(error) => {
                let text = format!("cannot write to stdout: {error}");
                Error::new(Reason::LocalFile, text, "the command itself has completed").into()
            }
        },
        Err(failure) => failure,
    };
    output::print_error(failure.error(), format);
    failure.exit_code()
}

/// Ends the process shortly after Ctrl-C or SIGTERM, even if the command is blocked on a pipe and cannot notice.
fn exit_if_blocked() {
    std::thread::spawn(|| {
        let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else {
            return;
        };
        runtime.block_on(async {
            interrupted().await;
            tokio::time::sleep(CLEANUP_TIME).await;
        });
        restore_echo();
        std::process::exit(exit::INTERRUPTED.into());
    });
}

fn interruption(id: RequestId) -> Error {
    let mut error = Error::new(
        Reason::Interrupted,
        "interrupted; a change that was in progress may or may not have taken effect",
        format!("retry a change with --request-id {id}; it runs at most once"),
    );
    error.request_id = Some(Box::new(id));
    error
}

fn usage_json_error(text: &str) -> Error {
    let text = text.trim();
    let text = text.strip_prefix("error: ").unwrap_or(text);
    // Drop the usage text, which clap puts after the first blank line.
    let lines = text.lines().take_while(|line| !line.trim().is_empty()).map(str::trim);
    let message = lines.collect::<Vec<_>>().join(" ");
    Error::new(Reason::InvalidArgument, message, "run the command with --help")
}

/// Returns the output format that the raw arguments and the environment of the process request.
pub(crate) fn requested_format() -> OutputFormat {
    let args = std::env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned());
    match wants_json(args, std::env::var("CONCLAVE_OUTPUT").ok().as_deref()) {
        true => OutputFormat::Json,
        false => OutputFormat::Table,
    }
}

/// Whether JSON output was requested, determined from the raw arguments when clap could not parse them.
fn wants_json(args: impl Iterator<Item = String>, variable: Option<&str>) -> bool {
    let is_json = |value: &str| value.eq_ignore_ascii_case("json");
    let mut wanted = variable.is_some_and(is_json);
    let mut value_follows = false;
    for arg in args.take_while(|arg| arg != "--") {
        if value_follows {
            wanted = is_json(&arg);
        }
        value_follows = arg == "-o" || arg == "--output";
        let attached = arg.strip_prefix("--output=").or_else(|| {
            let short = arg.strip_prefix("-o")?;
            Some(short.strip_prefix('=').unwrap_or(short)).filter(|value| !value.is_empty())
        });
        if let Some(value) = attached {
            wanted = is_json(value);
        }
    }
    wanted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_recognised_in_a_command_line_that_is_wrong() {
        let table = [
            ("key show -o json", None, true),
            ("-o json key show", None, true),
            ("key show -ojson", None, true),
            ("key show -o=json", None, true),
            ("key show --output json", None, true),
            ("key show --output=json", None, true),
            ("key show", Some("json"), true),
            ("key show -o table", Some("json"), false),
            ("key show", None, false),
            ("key show json", None, false),
            ("key show -- -o json", None, false),
        ];
        for (line, variable, expected) in table {
            let args = line.split(' ').map(str::to_owned);
            assert_eq!(wants_json(args, variable), expected, "{line} {variable:?}");
        }
    }

    #[test]
    fn a_usage_error_in_json_has_no_usage_text() {
        let error = usage_json_error("error: these are missing:\n  <KEY>\n\nUsage: …\n");
        assert_eq!(error.message, "these are missing: <KEY>");
    }
}
