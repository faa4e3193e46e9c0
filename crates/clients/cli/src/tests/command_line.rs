//! Tests of argument parsing: which commands exist, which command lines are rejected, and shell completions.

use clap::{CommandFactory, Parser};

use super::ScenarioCli;
use crate::io::output::OutputFormat;

#[test]
fn the_command_line_is_consistent() {
    ScenarioCli::command().debug_assert();
}

/// An argument that shares its ID with a global option gets that option's value, and that of its variable.
#[test]
fn no_argument_takes_the_value_of_a_global_option() {
    let root = ScenarioCli::command();
    let globals: Vec<_> = root.get_arguments().filter(|it| it.is_global_set()).collect();
    assert!(!globals.is_empty());

    let mut commands = Vec::from_iter(root.get_subcommands());
    while let Some(command) = commands.pop() {
        commands.extend(command.get_subcommands());
        for argument in command.get_arguments() {
            let global = globals.iter().find(|global| global.get_id() == argument.get_id());
            assert!(
                global.is_none_or(|global| global.get_long() == argument.get_long()),
                "{} {argument:?}",
                command.get_name()
            );
        }
    }
}

#[test]
fn help_names_what_exists_and_nothing_else() {
    let command = ScenarioCli::command();
    let names = |command: &clap::Command| -> Vec<String> {
        command.get_subcommands().map(|sub| sub.get_name().to_owned()).collect()
    };
    let noun = |noun| names(command.find_subcommand(noun).unwrap());
    assert_eq!(
        names(&command),
        [
            "status",
            "whoami",
            "login",
            "operator",
            "instance",
            "key-ring",
            "key",
            "encrypt",
            "decrypt",
            "rewrap",
            "data-key",
            "sign",
            "verify",
            "mac",
            "jwt",
            "decrypt-asymmetric",
            "shared-secret",
            "encapsulate",
            "decapsulate",
            "random",
            "principal",
            "issuer",
            "token",
            "access-key",
            "kmip",
            "role",
            "policy",
            "approval",
            "audit",
            "erasure",
            "manifest",
            "notify",
            "setup",
            "pki",
            "migrate",
            "completions",
        ]
    );
    assert_eq!(
        noun("operator"),
        [
            "init",
            "unseal",
            "auto-unseal",
            "drill",
            "rekey",
            "rotate-wrapping-key",
            "recover",
            "status",
            "seal",
            "members",
            "snapshot",
            "assess",
            "recover-quorum",
            "retire",
            "rejoin",
            "diagnose",
            "upcoming",
            "reload",
            "revoke-certificate",
            "accept-time",
            "confirm-restore"
        ]
    );
    let operator = command.find_subcommand("operator").unwrap();
    let snapshot = operator.find_subcommand("snapshot");
    assert_eq!(
        names(snapshot.unwrap()),
        ["save", "verify", "copy", "schedule", "end-offsite", "restore"]
    );
    let members = operator.find_subcommand("members");
    assert_eq!(
        names(members.unwrap()),
        ["list", "add", "promote", "demote", "site", "clear-claim", "remove", "transfer-leader"]
    );
    assert_eq!(
        noun("instance"),
        ["create", "list", "show", "update", "close", "reopen", "delete", "floor"]
    );
    assert_eq!(noun("key-ring"), ["create", "list", "delete"]);
    assert_eq!(
        noun("key"),
        [
            "create",
            "import-params",
            "import",
            "export",
            "public-key",
            "csr",
            "certificate",
            "list",
            "show",
            "version",
            "history",
            "usage",
            "impact",
            "rotate",
            "enable",
            "disable",
            "trim",
            "update",
            "alias",
            "register",
            "delete",
            "cancel-deletion",
            "delete-now",
            "restore",
            "purge"
        ]
    );
    let key = command.find_subcommand("key").unwrap();
    assert_eq!(names(key.find_subcommand("alias").unwrap()), ["add", "remove"]);
    assert_eq!(
        noun("principal"),
        [
            "create",
            "prepare",
            "update",
            "list",
            "show",
            "disable",
            "suspend",
            "resume",
            "credential"
        ]
    );
    assert_eq!(noun("token"), ["create", "renew", "list", "revoke"]);
    assert_eq!(noun("role"), ["bind", "unbind", "list", "suggest", "check"]);
    assert_eq!(noun("pki"), ["cluster", "init", "issue"]);
}

#[test]
fn wrong_command_lines_are_refused() {
    for line in [
        "key",
        "key show",
        "key delete",
        "key list --state Purged",
        "key list --state Enabled --all",
        "key list --limit 0",
        "key list --limit 1001",
        "key update orders",
        "operator confirm-restore 2 --dry-run",
        "key create orders --label x",
        "key create orders --expires tomorrow",
        "key create orders --rotate-every 0s",
        "key create orders --rotate-every 90",
        "key import orders --wrapped-file w",
        "key import-params",
        "key import-params --scheme rsa --out p",
        "key export orders",
        "key version enable orders",
        "key version disable orders 0",
        "key version disable orders one",
        "key alias",
        "key alias add orders",
        "key trim orders",
        "key trim orders --below 1",
        "key update orders --rotate-every never",
        "key update orders --rotate-every 0s",
        "key update orders --grace 1.5s",
        "key update orders --grace 1500ms",
        "key update orders --delete-now yes",
        "key trim orders --below 2 --cancel",
        "policy set cluster --preset dual",
        "policy set cluster --operations DeleteKey --approvers 1",
        "approval reject",
        "key register orders",
        "key register --remove orders",
        "key purge orders --force",
        "instance",
        "instance create",
        "instance create prod --preset custom",
        "instance create prod --delete-now maybe",
        "instance create prod --restore-to disabled",
        "instance update prod",
        "instance update prod --grace 72",
        "instance floor 72",
        "principal credential add jane",
        "principal credential add jane --cert-san u --jwt-sub corp:jane",
        "approval verify bundle.json",
        "token renew",
        "key-ring create",
        "key-ring delete",
        "encrypt",
        "encrypt k f --aad a --aad-file b",
        "encrypt k f --format hex",
        "data-key k",
        "data-key k --bytes 8 --wrapped-out w",
        "data-key k --bytes 65 --wrapped-out w",
        "random --bytes 0",
        "random --bytes 1025",
        "role bind Reader",
        "role bind Reader --principal a --group b",
        "role bind raeder --principal a",
        "role bind Reader --principal a --until tomorrow",
        "token create app",
        "token create app --token-out t --expires 0s",
        "pki init --unencrypted --dir d",
        "pki issue --dir d",
        "pki issue --dir d --node 1",
        "pki issue --dir d --node 0 --host h",
        "pki issue --dir d --operator eve --host h",
        "pki issue --dir d --operator eve --principal eve",
        "migrate data --from old",
        "migrate data --data-dir new",
        "completions tcsh",
        "status --request-id 7",
        "status --request-id 00000000-0000-0000-0000-000000000000",
        "status --timeout 10",
        "status -o yaml",
    ] {
        let words = std::iter::once("conclave").chain(line.split(' '));
        assert!(ScenarioCli::try_parse_from(words).is_err(), "`{line}` was accepted");
    }
}

#[test]
fn flags_stand_before_or_after_the_verb() {
    for line in ["--addr a:1,b:2 -o json status", "status --addr a:1,b:2 -o json"] {
        let words = std::iter::once("conclave").chain(line.split(' '));
        let globals = ScenarioCli::try_parse_from(words).unwrap().globals;
        assert_eq!(globals.addr, ["a:1", "b:2"]);
        assert_eq!(globals.output, OutputFormat::Json);
        assert_eq!(globals.timeout, conclave_client::DEFAULT_TIMEOUT);
    }
}

#[test]
fn any_one_flag_of_a_policy_is_enough() {
    let windows = ["--grace 1s", "--restore-window 1s", "--purge-floor 1s", "--auto-purge 1s"];
    let others = [
        "--preset layered",
        "--delete-now no",
        "--rotate-disabled no",
        "--rotate-pending no",
        "--restore-to prior",
        "--disable-deactivated no",
        "--enable-cooldown 1s",
        "--restore-cooldown 1s",
        "--rotate-cooldown 1s",
        "--rotation-restarts no",
    ];
    let keys = windows.iter().chain(&["--rotate-every off"]).map(|flag| ("key", flag));
    let instances = windows.iter().chain(&others).map(|flag| ("instance", flag));
    for (noun, flag) in keys.chain(instances) {
        let line = format!("conclave {noun} update orders {flag}");
        assert!(ScenarioCli::try_parse_from(line.split(' ')).is_ok(), "{line}");
    }
}

#[test]
fn scopes_are_passed_through() {
    for scope in ["cluster", "instance:prod", "ring:billing", "key:orders"] {
        let line = format!("role bind Reader --principal a --scope {scope}");
        let words = std::iter::once("conclave").chain(line.split(' '));
        assert!(ScenarioCli::try_parse_from(words).is_ok(), "{scope}");
    }
}

#[test]
fn completions_know_the_verbs() {
    use clap_complete::Shell;
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        let script = crate::command_line::completions::script(shell, &mut ScenarioCli::command());
        for word in ["conclave", "unseal", "data-key", "cancel-deletion", "--token-file"] {
            // The fish completion script lists options without their leading dashes.
            assert!(script.contains(word.trim_start_matches('-')), "{shell} {word}");
        }
    }
}
