//! `conclave encrypt`, `decrypt`, `rewrap`, `data-key`, `random`.

mod data_key;
mod decrypt;
mod encrypt;
mod random;
mod rewrap;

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

use crate::failure::Failure;
use crate::files::{Existing, OutFile};
use crate::output;

/// The destination of a command's raw output: a file or stdout.
enum Target {
    File(OutFile),
    Stdout,
}

impl Target {
    /// Opens the output file, if any. Call before the request, so that a bad path fails before there is a result.
    fn open(path: Option<&std::path::Path>) -> Result<Self, Failure> {
        Ok(match path {
            Some(path) => Target::File(OutFile::create(path, Existing::Replace)?),
            None => Target::Stdout,
        })
    }

    /// Returns a writer to the destination that can be moved to another thread.
    fn writer(&self) -> Result<Box<dyn Write + Send>, Failure> {
        Ok(match self {
            Target::File(file) => Box::new(file.handle()?),
            Target::Stdout => Box::new(std::io::stdout()),
        })
    }

    /// Writes all of `bytes` and finishes.
    fn put(mut self, bytes: &[u8]) -> Result<(), Failure> {
        match &mut self {
            Target::File(file) => file.write(bytes)?,
            Target::Stdout => output::to_stdout(bytes).map_err(|error| {
                let text = format!("cannot write to stdout: {error}");
                Error::new(Reason::LocalFile, text, "give a file with --out")
            })?,
        }
        self.finish()
    }

    /// Syncs the temporary file and renames it to its final path. Does nothing for stdout.
    fn finish(self) -> Result<(), Failure> {
        if let Target::File(file) = self {
            file.finish(Existing::Replace)?;
        }
        Ok(())
    }
}
