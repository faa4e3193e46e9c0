//! `conclave kmip …`.

mod aes_key;
mod client_files;
mod enroll;
mod principal;

pub use aes_key::new_aes_key;
pub use enroll::enroll_for_development;

use clap::Subcommand;
use conclave_client::v1::{self, update_object_request::Change};

use crate::globals::GlobalArgs;
use crate::io::output::CliResult;
use crate::keys;

/// Verbs of `kmip`.
#[derive(Debug, Subcommand)]
pub enum KmipSubcommand {
    /// Give a KMIP client a principal, a key ring, a narrow role and a certificate
    ///
    /// You need the roles Administrator and Manager. The certificate is pinned by its fingerprint, and works only on the
    /// KMIP port.
    ///
    /// Under an approval policy, one request covers all of that. To renew a certificate, repeat the command
    /// with the same options and a new --dir.
    Enroll(enroll::EnrollArgs),
    /// Create an active AES-256 key for a client that does not create its own
    Create {
        /// Name by which the client can locate the key
        #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
        name: String,
        /// Key ring of the client
        #[arg(long, value_name = "RING", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        ring: String,
        /// Never let the key leave the cluster, so that the client can only encrypt and decrypt with it
        #[arg(long)]
        not_exportable: bool,
    },
    /// Undo the revocation of an object
    Reinstate {
        /// Key ID (UUID) or alias
        key: String,
    },
}

pub(crate) async fn run(verb: KmipSubcommand, globals: &GlobalArgs) -> CliResult {
    let (client, request_id) = (globals.client()?, globals.request_id());
    let answer = match verb {
        KmipSubcommand::Enroll(args) => return enroll::run(args, globals, &client).await,
        KmipSubcommand::Create { name, ring, not_exportable } => {
            let key = new_aes_key(&name, !not_exportable);
            client.create_object(v1::CreateObjectRequest { request_id, ring, ..key }).await?
        }
        KmipSubcommand::Reinstate { key } => {
            client
                .update_object(v1::UpdateObjectRequest {
                    request_id,
                    key,
                    change: Some(Change::Reinstate(true)),
                })
                .await?
        }
    };
    Ok(keys::answer_of(&answer))
}
