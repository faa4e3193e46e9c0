//! A row of a protocol's table: a valid request, and the actions that it needs.

use super::keys::KeyFixture;
use super::world::Context;
use conclave_core::access::roles::Action;
use serde_json::Value;

/// What a binding must cover.
#[derive(Clone, Copy, PartialEq)]
pub enum Target {
    Key,
    /// Any part of the instance: the operation lists what the caller may see.
    VisiblePart,
    Instance,
    Cluster,
}

#[derive(Clone)]
pub struct Row {
    /// The name in the protocol's table of routes or RPCs.
    pub operation: String,
    /// The alternatives, each with all the actions that it needs.
    pub needs: Vec<Vec<&'static str>>,
    pub key: KeyFixture,
    /// The method and path, or the name of an RPC or operation. `World::request` fills in the placeholders, which start
    /// with `$`, here and in the body.
    pub line: String,
    pub body: String,
    pub target: Target,
    /// A text that a successful response has exactly if the caller also has this action.
    pub reveals: Option<(&'static str, &'static str)>,
    pub widens_rights: bool,
    pub is_slow: bool,
    pub is_for_instance_only: bool,
    /// The key ring that a request of Key Protect names in a header.
    pub ring: Option<&'static str>,
}

impl Row {
    /// `needs` reads like `Rewrap | Decrypt Encrypt`, and is empty if any binding will do.
    pub fn new(
        operation: impl std::fmt::Debug,
        needs: &'static str,
        key: KeyFixture,
        line: &str,
        body: &Value,
    ) -> Row {
        Row {
            operation: format!("{operation:?}"),
            needs: needs.split('|').map(|all| all.split_whitespace().collect()).collect(),
            key,
            line: line.to_owned(),
            body: body.to_string(),
            target: Target::Key,
            reveals: None,
            widens_rights: false,
            is_slow: false,
            is_for_instance_only: false,
            ring: None,
        }
    }

    pub fn on(self, target: Target) -> Row {
        Row { target, ..self }
    }

    pub fn revealing(self, action: &'static str, text: &'static str) -> Row {
        Row { reveals: Some((action, text)), ..self }
    }

    /// Marks an operation that no narrowed binding permits, because it can widen somebody's rights.
    pub fn widening_rights(self) -> Row {
        Row { widens_rights: true, ..self }
    }

    /// Marks an operation that generates a large RSA key. Only the full run lets it succeed.
    pub fn slow(self) -> Row {
        Row { is_slow: true, ..self }
    }

    /// Marks a row that is not called with a binding on the key: the key is gone, or the caller would have import
    /// parameters of its own, which take long to generate.
    pub fn for_instance_only(self) -> Row {
        Row { is_for_instance_only: true, ..self }
    }

    pub fn mentions(&self, placeholder: &str) -> bool {
        self.line.contains(placeholder) || self.body.contains(placeholder)
    }

    pub fn is_change(&self) -> bool {
        self.needs.iter().flatten().any(|it| it.parse::<Action>().unwrap().is_change())
    }

    pub fn takes_context(&self) -> bool {
        self.contexts().len() > 1
    }

    /// The contexts that the request can present.
    pub fn contexts(&self) -> &'static [Context] {
        use Context::{Absent, NoObject, OtherTenant, OwnTenant};
        match (self.mentions("$AAD"), self.mentions("$CONTEXT")) {
            (true, _) => &[OwnTenant, OtherTenant, Absent, NoObject],
            (_, true) => &[OwnTenant, OtherTenant, Absent],
            _ => &[OwnTenant],
        }
    }

    pub fn makes_ciphertext(&self) -> bool {
        self.needs.iter().flatten().any(|it| matches!(*it, "Encrypt" | "Rewrap"))
    }
}

/// Returns the names of a front end's operations.
pub fn names<T: std::fmt::Debug>(all: &[T]) -> Vec<String> {
    all.iter().map(|it| format!("{it:?}")).collect()
}
