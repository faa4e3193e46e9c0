//! `conclave rewrap`.

use std::path::PathBuf;

use clap::Args;
use conclave_formats::ciphertext;
use conclave_formats::form::Form;
use serde_json::{Value, json};

use super::Target;
use super::decrypt::{Given, header_of};
use crate::failure::Failure;
use crate::globals::Globals;
use crate::input::{AadArgs, Input};
use crate::output::{Answer, Outcome};

/// Arguments of `rewrap`.
#[derive(Debug, Args)]
pub struct RewrapArgs {
    /// File to encrypt again, in any format that `encrypt` writes; `-` or absent: stdin
    file: Option<PathBuf>,
    /// Write the new ciphertext to this file; on failure nothing is written
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    aad: AadArgs,
    /// Accept only a ciphertext of this key
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
}

pub(crate) async fn run(args: RewrapArgs, globals: &Globals) -> Outcome {
    let client = globals.client()?;
    let aad = args.aad.bytes()?;
    let input = Input::open(args.file.as_deref())?;
    let target = Target::open(args.out.as_deref())?;
    let key = args.key.as_deref();
    let (envelope, form) = match Given::read(input).await? {
        Given::Envelope(envelope, form) => (envelope, form),
        Given::Stream(start, rest) => {
            if matches!(target, Target::Stdout) {
                return Err(Failure::usage(
                    "a long file is good only when all of it has been encrypted again",
                    "name a file with --out",
                ));
            }
            // The data key is bound to the data, so the client must decrypt the stream and re-encrypt it.
            let new_key = header_of(&start)?.key_id.to_string();
            let (stream, _cancel) = rest.stream(start);
            let (reader, writer) = std::io::pipe().map_err(|error| {
                Failure::usage(format!("no pipe can be made: {error}"), "close other programs")
            })?;
            let decrypts = async {
                let (old, pipe) = client.decrypt_stream(key, aad.clone(), stream, writer).await?;
                // Close the pipe: the encrypting side is waiting for EOF.
                drop(pipe);
                Ok(old)
            };
            let encrypts = client.encrypt_stream(&new_key, aad.clone(), reader, target.writer()?);
            let (old, (new, _)) = tokio::try_join!(decrypts, encrypts)?;
            target.finish()?;
            let shown = shape(Value::Null, &new_key, new.version, old.version, "binary");
            return Ok(Answer::new(shown, ""));
        }
    };
    let answer = client.rewrap(envelope, aad, key).await?;
    let (bytes, text, format) = match form {
        Form::Text => {
            let text = ciphertext::text_of(&answer.ciphertext);
            (format!("{text}\n").into_bytes(), Value::from(text), "text")
        }
        Form::Binary | Form::Stream => (answer.ciphertext, Value::Null, "binary"),
    };
    let json = shape(text, &answer.key_id, answer.version, answer.from_version, format);
    match target {
        Target::Stdout if globals.json() => return Ok(Answer::new(json, "")),
        Target::Stdout => {
            target.put(&bytes)?;
            return Ok(Answer::written());
        }
        Target::File(_) => target.put(&bytes)?,
    }
    Ok(Answer::new(json, ""))
}

fn shape(ciphertext: Value, key_id: &str, version: u32, from: u32, format: &str) -> Value {
    json!({
        "ciphertext": ciphertext,
        "key_id": key_id,
        "version": version,
        "from_version": from,
        "format": format,
    })
}
