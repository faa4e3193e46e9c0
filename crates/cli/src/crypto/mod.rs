//! `conclave encrypt`, `decrypt`, `rewrap`, `data-key`, `random`.

pub(crate) mod data_key;
pub(crate) mod decrypt;
pub(crate) mod encrypt;
pub(crate) mod random;
pub(crate) mod rewrap;

pub use data_key::DataKeyArgs;
pub use decrypt::DecryptArgs;
pub use encrypt::EncryptArgs;
pub use random::RandomArgs;
pub use rewrap::RewrapArgs;

pub(crate) use data_key::run as data_key;
pub(crate) use decrypt::{envelope_of, run as decrypt};
pub(crate) use encrypt::run as encrypt;
pub(crate) use random::run as random;
pub(crate) use rewrap::run as rewrap;

use std::io::Write;

use conclave_client::{Error, Reason};

use crate::error::CliError;
use crate::io::files::{OutFile, OverwritePolicy};
use crate::io::output;

/// The destination of a command's raw output: a file or stdout.
enum OutputTarget {
    File(OutFile),
    Stdout,
}

impl OutputTarget {
    /// Opens the output file, if any. Call before the request, so that a bad path fails before there is a result.
    fn open(path: Option<&std::path::Path>) -> Result<Self, CliError> {
        Ok(match path {
            Some(path) => OutputTarget::File(OutFile::create(path, OverwritePolicy::Replace)?),
            None => OutputTarget::Stdout,
        })
    }

    /// Returns a writer to the destination that can be moved to another thread.
    fn writer(&self) -> Result<Box<dyn Write + Send>, CliError> {
        Ok(match self {
            OutputTarget::File(file) => Box::new(file.handle()?),
            OutputTarget::Stdout => Box::new(std::io::stdout()),
        })
    }

    /// Writes all of `bytes` and finishes.
    fn put(mut self, bytes: &[u8]) -> Result<(), CliError> {
        match &mut self {
            OutputTarget::File(file) => file.write(bytes)?,
            OutputTarget::Stdout => output::to_stdout(bytes).map_err(|error| {
                let text = format!("cannot write to stdout: {error}");
                Error::new(Reason::LocalFile, text, "give a file with --out")
            })?,
        }
        self.finish()
    }

    /// Syncs the temporary file and renames it to its final path. Does nothing for stdout.
    fn finish(self) -> Result<(), CliError> {
        if let OutputTarget::File(file) = self {
            file.finish(OverwritePolicy::Replace)?;
        }
        Ok(())
    }
}
