//! What the command line says itself when the nodes have release 0.2.0.

use clap::{ArgMatches, CommandFactory};
use conclave_client::{Error, Reason};
use conclave_formats::names::NameError;

use super::ScenarioCli;
use crate::announcements::earlier_nodes::warnings;
use crate::error_advice::unsupported_name;
use crate::options::typed::TypedCommand;

fn parse(line: &str) -> ArgMatches {
    ScenarioCli::command()
        .try_get_matches_from(["conclave"].into_iter().chain(line.split(' ')))
        .unwrap()
}

#[test]
fn a_change_that_the_node_would_announce_has_a_fixed_warning() {
    for (line, expected) in [
        ("principal disable admin", "never be enabled"),
        ("role unbind administrator --principal admin", "locks out"),
        ("role unbind Reader --principal app", ""),
        ("key delete pay --yes", "never be decrypted"),
        ("key delete pay", ""),
        ("key update pay --expires 2090-01-01", "never encrypt"),
        ("key update pay --lock-export --yes", "cannot be undone"),
        ("key update pay --grace 1h", "permanent sooner"),
        ("key update pay --label a=1 --yes", ""),
        ("policy set key:pay --preset dual-delete --yes", "never be removed"),
    ] {
        let text = warnings(&TypedCommand::of(&parse(line)), line.ends_with("--yes")).join(" ");
        assert!(
            text.contains(expected) && text.is_empty() == expected.is_empty(),
            "{line}: {text}"
        );
    }
}

#[test]
fn only_a_valid_name_with_an_instance_is_blamed_on_the_release() {
    for (line, problem, is_blamed) in [
        ("key show shop/pay", NameError::Alias, true),
        ("role bind Reader --group all --scope key:shop/pay", NameError::Alias, true),
        ("key list --ring shop/pay", NameError::RingName, true),
        ("key show shop/p!y", NameError::Alias, false),
        ("key alias add shop/pay p!y", NameError::Alias, false),
    ] {
        let error = Error::new(Reason::InvalidArgument, problem.to_string(), "");
        let arguments = parse(line);

        let found = unsupported_name(&error, &TypedCommand::of(&arguments));
        assert_eq!(found, is_blamed.then_some(("shop", "pay")), "{line}");
    }
}
