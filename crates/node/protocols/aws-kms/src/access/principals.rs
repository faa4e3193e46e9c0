//! The ARNs of principals.

use crate::failure::{AwsResult, Failure, shown};
use crate::request::AwsRequest;
use conclave_formats::access_key::Account;
use conclave_formats::names;

/// A principal in the caller's account.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AwsPrincipal<'a> {
    /// The account itself, which stands for whatever its own access control permits.
    Root,
    /// The Conclave principal with this name, as [`crate::sts::iam_name`] writes it.
    Named(&'a str),
}

impl<'a> AwsPrincipal<'a> {
    /// Parses an account ID, or the ARN of an account's root, a user or a role. `invalid` is the name
    /// of the error for any other text.
    pub(super) fn parse(
        request: &AwsRequest,
        given: &'a str,
        invalid: &'static str,
    ) -> AwsResult<Self> {
        if given.contains('*') {
            let message =
                "a principal cannot be a wildcard; name each one, or bind a role to a group";
            return Err(Failure::unsupported(message));
        }
        if given.contains(":assumed-role/") {
            let message =
                "what is allowed to a session would hold for its whole role; name the role instead";
            return Err(Failure::unsupported(message));
        }
        let Some((account, principal)) = Self::split(given) else {
            let (given, account) = (shown(given), request.account);
            let message = format!(
                "{given} is no principal; write arn:{}:iam::{account}:user/NAME with the name of a Conclave principal",
                request.partition
            );
            return Err(Failure::new(invalid, message));
        };
        if account != request.account {
            return Err(Failure::unsupported(format!(
                "{} is in another account, and an access key works only in its own; name a principal in {}",
                shown(given),
                request.account
            )));
        }
        // Terraform retries the error `invalid` for minutes, in case the principal is new. This one can never exist.
        if principal != Self::Root
            && let Err(problem) = names::full_principal_name(&principal.name())
        {
            return Err(Failure::invalid(format!("{}: {problem}", shown(given))));
        }
        Ok(principal)
    }

    /// Reads an ARN without checking it, such as one that is stored.
    pub(super) fn split(given: &'a str) -> Option<(Account, Self)> {
        let ["arn", _, service, "", account, resource] =
            given.splitn(6, ':').collect::<Vec<_>>()[..]
        else {
            return Some((Account::parse(given)?, Self::Root));
        };
        let account = Account::parse(account)?;
        let name = match (service, &resource.split('/').collect::<Vec<_>>()[..]) {
            ("iam", ["root"]) => return Some((account, Self::Root)),
            ("iam", ["user" | "role", .., name]) | ("sts", ["assumed-role", name, _]) => *name,
            _ => return None,
        };
        Some((account, Self::Named(name)))
    }

    /// The name of the Conclave principal, which is empty for the account.
    pub(super) fn name(self) -> String {
        match self {
            Self::Root => String::new(),
            Self::Named(name) => name.replace('+', "/"),
        }
    }
}

pub(super) fn root_arn(request: &AwsRequest) -> String {
    format!("arn:{}:iam::{}:root", request.partition, request.account)
}

/// Gives the API's error about an unknown principal the name `kind`.
pub(super) fn rename_unknown(failure: Failure, kind: &'static str) -> Failure {
    match failure.cause.as_ref().and_then(|it| it.object()) {
        Some("Principal") => failure.renamed(kind),
        _ => failure,
    }
}
