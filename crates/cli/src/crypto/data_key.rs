//! `conclave data-key`.

use std::path::{Path, PathBuf};

use clap::Args;
use conclave_formats::ciphertext;
use conclave_formats::limits::MIN_DATA_KEY;
use serde_json::json;
use zeroize::Zeroizing;

use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::input::AadArgs;
use crate::io::output::{CliResult, CommandOutput};
use crate::io::output_file::{OutputFile, OverwritePolicy, is_same_file, is_stdout};
use crate::io::table;

/// Maximum length of a data key in bytes (the API's limit).
const MAX_BYTES: i64 = 64;

/// Arguments of `data-key`.
#[derive(Debug, Args)]
pub struct DataKeyArgs {
    /// Key ID (UUID) or alias
    key: String,
    /// Length of the data key in bytes, 16 to 64
    #[arg(long, value_name = "N", default_value_t = 32,
        value_parser = clap::value_parser!(u32).range(MIN_DATA_KEY as i64..=MAX_BYTES))]
    bytes: u32,
    #[command(flatten)]
    aad: AadArgs,
    /// Write the plaintext data key to this file (raw bytes, mode 0600); without this option it is discarded
    #[arg(long, value_name = "FILE")]
    plain_out: Option<PathBuf>,
    /// Write the wrapped data key to this file; `conclave decrypt` unwraps it
    #[arg(long, value_name = "FILE")]
    wrapped_out: PathBuf,
}

pub(crate) async fn run(args: DataKeyArgs, globals: &GlobalArgs) -> CliResult {
    let client = globals.client()?;
    let aad = args.aad.bytes()?;
    let is_same = |plain: &Path| {
        is_same_file(plain, &args.wrapped_out) || is_stdout(plain) && is_stdout(&args.wrapped_out)
    };
    if args.plain_out.as_deref().is_some_and(is_same) {
        return Err(CliError::usage(
            "--plain-out and --wrapped-out name the same file",
            "use two different files",
        ));
    }
    let mut wrapped_file = OutputFile::create_to_keep(&args.wrapped_out, OverwritePolicy::Replace)?;
    let plain_file = match &args.plain_out {
        Some(path) => Some(OutputFile::create(path, OverwritePolicy::Replace)?),
        None => None,
    };
    let answer = client.generate_data_key(&args.key, args.bytes, aad).await?;
    let plain = Zeroizing::new(answer.plaintext);
    let wrapped = ciphertext::text_of(&answer.wrapped);
    wrapped_file.write(format!("{wrapped}\n").as_bytes())?;
    let plain_path = plain_file.as_ref().and_then(|file| Some(file.paths()?.1.to_owned()));
    if let Some(mut file) = plain_file {
        file.write(&plain)?;
        file.finish(OverwritePolicy::Replace)?;
    }
    // Finish the wrapped key last. If that fails, remove the plaintext key, which is useless without it.
    if let Err(failure) = wrapped_file.finish(OverwritePolicy::Replace) {
        if let Some(path) = plain_path {
            std::fs::remove_file(path).ok();
        }
        return Err(failure);
    }
    let json = json!({"key_id": answer.key_id, "version": answer.version, "wrapped": wrapped});
    let text = table::fields(&[
        ("key", answer.key_id),
        ("version", answer.version.to_string()),
        ("wrapped", args.wrapped_out.display().to_string()),
        ("plain", args.plain_out.map(|path| path.display().to_string()).unwrap_or_default()),
    ]);
    Ok(CommandOutput::new(json, text))
}
