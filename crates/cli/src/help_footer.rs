//! The footer of `--help`: usage examples and a pointer to the global options.

use std::collections::BTreeSet;

use clap::{Arg, Command};

/// Example commands, ordered so that they succeed in sequence against `conclave dev` after sourcing `conclave-dev/env`.
/// An end-to-end test runs them in this order.
pub const EXAMPLES: &[&str] = &[
    "conclave dev",
    "conclave server --config conclave-dev/node-1/conclave.toml --check-config",
    "conclave status",
    "conclave status -o json",
    "conclave operator init --shares-dir shares --token-out admin.token",
    "conclave operator seal",
    "conclave operator upcoming",
    "conclave operator upcoming --within 365d",
    "conclave operator unseal",
    "conclave operator unseal --share-file conclave-dev/shares/share-1.txt",
    "conclave instance create shop --preset scheduled",
    "conclave instance list",
    "conclave instance show shop",
    "conclave instance policy shop --grace 14d",
    "conclave instance floor",
    "conclave instance delete shop",
    "conclave key-ring create billing",
    "conclave key-ring list",
    "conclave key create orders",
    "conclave key create invoices --ring billing --rotate-every 90d",
    "conclave key list",
    "conclave key list --ring billing --all",
    "conclave key show orders",
    "conclave key create webhook --algorithm secret",
    "conclave key export webhook --out webhook.key",
    "conclave key import-params --out params.pem",
    "conclave key import partner --wrapped-file partner.wrapped --params params.pem",
    "conclave key import vendor --public-key-file vendor.pem",
    "conclave encrypt orders conclave-dev/README.txt --out readme.enc",
    "conclave decrypt readme.enc --out readme.txt",
    "conclave data-key orders --wrapped-out backup.key",
    "conclave random --bytes 32",
    "conclave key create releases --algorithm ecdsa-p256",
    "conclave sign releases readme.txt --out readme.sig",
    "conclave verify releases readme.sig readme.txt",
    "conclave key public-key releases --out releases.pem",
    "conclave key create cookies --algorithm hmac-sha256",
    "conclave mac cookies readme.txt",
    "conclave key create sessions --algorithm ecdh-p256",
    "conclave shared-secret sessions releases.pem --out shared.key",
    "conclave key create inbox --algorithm ml-kem-768",
    "conclave encapsulate inbox --wrapped-out secret.kem",
    "conclave decapsulate inbox secret.kem --out secret.key",
    "conclave key rotate orders",
    "conclave rewrap readme.enc --out readme.enc",
    "conclave key versions orders",
    "conclave key version-disable orders 1",
    "conclave key version-enable orders 1",
    "conclave key alias add orders sales",
    "conclave key alias remove orders sales",
    "conclave key policy orders --rotate-every 90d",
    "conclave key register orders s3:backups --prevent-deletion",
    "conclave key unregister orders s3:backups",
    "conclave key disable orders",
    "conclave key enable orders",
    "conclave key enable --all",
    "conclave key impact orders",
    "conclave key delete orders",
    "conclave key cancel-deletion orders",
    "conclave key history orders",
    "conclave audit list --since 7d --key orders",
    "conclave audit tail --lines 20",
    "conclave audit export --out records --from 30d",
    "conclave audit verify records",
    "conclave principal create app",
    "conclave principal list",
    "conclave principal show app",
    "conclave principal home app --ring billing",
    "conclave principal home app --clear",
    "conclave principal group add services app",
    "conclave principal group remove services app",
    "conclave role bind Encrypter --principal app --scope ring:billing",
    "conclave role list",
    "conclave role check app Encrypt invoices",
    "conclave role suggest app",
    "conclave role unbind Encrypter --principal app --scope ring:billing",
    "conclave role revoke aws-grant:5f0c2a9e-7b1d-8c3f-9a64-2e8d1b7c4a50 --key orders",
    "conclave token create app --ttl 90d --token-out app.token",
    "conclave token list app",
    "conclave access-key create app --out app.credentials",
    "conclave access-key list",
    "conclave policy list",
    "conclave policy show instance:default",
    "conclave approval list",
    "conclave principal disable app",
    "conclave key update invoices --ring default --label team=sales",
    "conclave key-ring delete billing",
    "conclave key delete invoices --force",
    "conclave key delete-now invoices",
    "conclave key restore invoices",
    "conclave key purge invoices",
    "conclave erasure list",
    "conclave erasure node-keys",
    "conclave pki cluster --dir example --cluster example --operator alice kms-1 kms-2 kms-3",
    "conclave pki init --dir pki --cluster example",
    "conclave pki issue --dir pki --node 1 --host kms-1.example.org",
    "conclave pki issue --operator alice --dir pki",
    "conclave bench --dir conclave-dev --seconds 1 --only cipher",
    "conclave completions bash",
    "conclave man-pages --dir man1",
    "conclave operator auto-unseal status",
];

/// Maximum number of examples in the help of one command.
const MAX_EXAMPLES: usize = 2;

/// Quick-start instructions, shown below the top-level help.
const START: &str = "\
Try it:
  conclave dev                start a cluster on this machine
  . conclave-dev/env          in another shell: connect to that cluster
  conclave key create orders

Options and examples: conclave COMMAND --help";

/// Adds examples to the help of every subcommand, and hides the global options from all but the top-level help.
pub(crate) fn with_help(command: Command) -> Command {
    // clap does not propagate a global option to a subcommand that already defines it, so add hidden copies.
    let globals = command.get_arguments().filter(|arg| arg.is_global_set());
    let hidden: Vec<Arg> = globals.map(|arg| arg.clone().hide(true)).collect();
    let name = command.get_name().to_owned();
    command.mut_subcommands(|sub| with_examples(sub.args(&hidden), &name)).after_help(START)
}

fn with_examples(command: Command, parent: &str) -> Command {
    let path = format!("{parent} {}", command.get_name());
    let mut help = String::new();
    for example in examples_of(&path) {
        let heading = if help.is_empty() { "Examples:\n" } else { "" };
        help.push_str(&format!("{heading}  {example}\n"));
    }
    if !help.is_empty() {
        help.push('\n');
    }
    help.push_str("Options for every command (--addr, --instance, -o json, …): conclave --help");
    command.mut_subcommands(|sub| with_examples(sub, &path)).after_help(help)
}

/// Returns examples for the command `path`. Each has a different next word, so a group shows distinct commands.
fn examples_of(path: &str) -> impl Iterator<Item = &'static str> {
    let mut begun = BTreeSet::new();
    let is_new = move |example: &&'static str| {
        let after =
            example.strip_prefix(path).filter(|rest| rest.is_empty() || rest.starts_with(' '));
        after.is_some_and(|rest| begun.insert(rest.split(' ').nth(1)))
    };
    EXAMPLES.iter().copied().filter(is_new).take(MAX_EXAMPLES)
}
