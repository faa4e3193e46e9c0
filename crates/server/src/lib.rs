//! The `conclave` program: a node (`server`), a development cluster (`dev`), and the subcommands of `conclave-cli`.
//!
//! Start reading at [`node`], which has the startup and shutdown sequence. Only [`process`] reads the clock, draws entropy
//! and contains `unsafe` code.
//!
//! Request handling is in `conclave-api`, the state machine in `conclave-core`, and replication in `conclave-raft`.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

mod audit;
mod backup;
mod config;
mod dev;
mod events;
mod exit;
mod exit_error;
mod health;
mod limits;
mod listen;
mod migrate;
mod node;
mod offline;
mod outbound_client;
mod plural;
mod process;
mod restore;
mod tls;

use conclave_cli::{CliCommand, GlobalArgs};
use dev::DevArgs;
use exit_error::ExitError;
use node::command::{self, ServerArgs};
use process::allocator;
use std::future::Future;
use std::io::Write;

use clap::{CommandFactory, Parser, Subcommand};

#[global_allocator]
static ALLOCATOR: allocator::ZeroizingAllocator<mimalloc::MiMalloc> =
    allocator::ZeroizingAllocator(mimalloc::MiMalloc);

/// Distributed key management: a replicated cluster whose root key is split into shares.
#[derive(Parser)]
#[command(name = "conclave", version)]
struct ConclaveArgs {
    #[command(flatten)]
    globals: GlobalArgs,
    #[command(subcommand)]
    command: TopLevelCommand,
}

#[derive(Subcommand)]
enum TopLevelCommand {
    /// Run a node
    Server(ServerArgs),
    /// Run a development cluster on this machine
    Dev(DevArgs),
    #[command(flatten)]
    Verb(CliCommand),
}

/// Runs the command line, and ends the process with its exit code.
pub fn main() -> ! {
    let code = match conclave_cli::parse::<ConclaveArgs>() {
        Ok(ConclaveArgs { globals, command }) => run(globals, command),
        Err(error) => conclave_cli::usage_error(&error),
    };
    // Exit explicitly instead of returning: another thread may be blocked reading the terminal.
    std::process::exit(code.into())
}

fn run(globals: GlobalArgs, command: TopLevelCommand) -> u8 {
    let outcome = match command {
        TopLevelCommand::Server(args) => command::run(&args),
        TopLevelCommand::Dev(args) => block_on(dev::run(args)).and_then(|code| code),
        TopLevelCommand::Verb(verb) => {
            block_on(conclave_cli::run(verb, globals, ConclaveArgs::command(), offline::run))
        }
    };
    outcome.unwrap_or_else(|failure| {
        // If stderr is closed, there is nowhere to report the error.
        let _ = writeln!(std::io::stderr(), "{failure}");
        failure.code
    })
}

/// Runs a future to completion on a new single-threaded runtime.
fn block_on<T>(future: impl Future<Output = T>) -> Result<T, ExitError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| {
        ExitError::refused(
            format!("cannot start the runtime: {error}"),
            "free memory or file descriptors",
        )
    })?;
    Ok(runtime.block_on(future))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_example_of_the_help_is_a_command() {
        for example in conclave_cli::EXAMPLES {
            let parsed = ConclaveArgs::try_parse_from(example.split(' '));
            assert!(parsed.is_ok(), "{example}: {}", parsed.err().unwrap());
        }
    }
}
