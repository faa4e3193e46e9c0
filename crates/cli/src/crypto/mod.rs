//! `conclave encrypt`, `decrypt`, `rewrap`, `data-key`, `random`.

mod data_key;
mod decrypt;
mod encrypt;
mod random;
mod rewrap;

pub(crate) use decrypt::envelope_of;

use std::io::Write;

use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::output::{self, CliResult};
use crate::io::output_file::{OutputFile, OverwritePolicy};
use conclave_client::{Error, Reason};

/// The verbs of the data plane.
#[derive(Debug, clap::Subcommand)]
pub enum CryptoSubcommand {
    /// Encrypt a file or stdin under a key
    Encrypt(encrypt::EncryptArgs),
    /// Decrypt a file or stdin
    Decrypt(decrypt::DecryptArgs),
    /// Re-encrypt a ciphertext under the newest version of its key
    ///
    /// The node re-encrypts without revealing the plaintext. A binary stream (the format of large files) is decrypted
    /// and re-encrypted on this machine instead: the key must allow both operations, and --out is required.
    Rewrap(rewrap::RewrapArgs),
    /// Generate a data key, both in plaintext and wrapped under a key
    DataKey(data_key::DataKeyArgs),
    /// Get random bytes from the cluster, as base64 on stdout or raw in a file
    Random(random::RandomArgs),
}

pub(crate) async fn run(verb: CryptoSubcommand, globals: &GlobalArgs) -> CliResult {
    match verb {
        CryptoSubcommand::Encrypt(args) => encrypt::run(args, globals).await,
        CryptoSubcommand::Decrypt(args) => decrypt::run(args, globals).await,
        CryptoSubcommand::Rewrap(args) => rewrap::run(args, globals).await,
        CryptoSubcommand::DataKey(args) => data_key::run(args, globals).await,
        CryptoSubcommand::Random(args) => random::run(args, globals).await,
    }
}

/// The destination of a command's raw output: a file or stdout.
enum OutputTarget {
    File(OutputFile),
    Stdout,
}

impl OutputTarget {
    /// Opens the output file, if any. Call before the request, so that a bad path fails before there is a result.
    fn open(path: Option<&std::path::Path>) -> Result<Self, CliError> {
        Ok(match path {
            Some(path) => Self::File(OutputFile::create(path, OverwritePolicy::Replace)?),
            None => Self::Stdout,
        })
    }

    /// Returns a writer to the destination that can be moved to another thread.
    fn writer(&self) -> Result<Box<dyn Write + Send>, CliError> {
        Ok(match self {
            Self::File(file) => Box::new(file.handle()?),
            Self::Stdout => Box::new(std::io::stdout()),
        })
    }

    /// Writes all of `bytes` and finishes.
    fn put(mut self, bytes: &[u8]) -> Result<(), CliError> {
        match &mut self {
            Self::File(file) => file.write(bytes)?,
            Self::Stdout => output::to_stdout(bytes).map_err(|error| {
                let text = format!("cannot write to stdout: {error}");
                Error::new(Reason::LocalFile, text, "write to a file with --out")
            })?,
        }
        self.finish()
    }

    /// Syncs the temporary file and renames it to its final path. Does nothing for stdout.
    fn finish(self) -> Result<(), CliError> {
        if let Self::File(file) = self {
            file.finish(OverwritePolicy::Replace)?;
        }
        Ok(())
    }
}
