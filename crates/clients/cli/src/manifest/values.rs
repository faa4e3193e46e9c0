//! The kinds of values in a manifest. Each is read into one form, so that its spelling does not affect the manifest's hash.

use crate::setup::file::values::{self, duration_ms, flag, number, text, word};
use conclave_client::v1;
use conclave_core::access::issuers::JwtAlgorithm;
use conclave_core::access::roles::Action;
use conclave_core::approvals::policy::ApprovalPreset;
use conclave_core::events::topic::Topic;
use conclave_core::keys::lifecycle::DeletionPreset;
use conclave_formats::values::duration;
use conclave_formats::values::name::{choose, choose_by};
use conclave_formats::values::time::UtcTime;
use conclave_formats::{Algorithm, names};
use prost_types::Timestamp;
use std::fmt::Display;
use toml::Value;

pub(super) struct Kind<T> {
    pub(super) read: fn(&Value) -> Result<T, String>,
    pub(super) write: fn(&T) -> Value,
}

const fn string(read: fn(&Value) -> Result<String, String>) -> Kind<String> {
    Kind { read, write: |text| text.as_str().into() }
}

pub(super) const TEXT: Kind<String> = string(text);
pub(super) const WORD: Kind<String> = string(word);
pub(super) const HOST_PATH: Kind<String> = string(values::path);
pub(super) const ROLE: Kind<String> = string(|it| values::role(it).map(|role| role.to_string()));
pub(super) const SIGNING_KEY: Kind<String> =
    string(|it| values::signing_key(it).map(|key| key.to_openssh()));
pub(super) const ACTION: Kind<String> = string(|it| one_of("action", it, Action::ALL));
pub(super) const ALGORITHM: Kind<String> =
    string(|it| parsed::<Algorithm>(it).map(|it| it.name().to_owned()));
pub(super) const JWT_ALGORITHM: Kind<String> =
    string(|it| one_of("JWT algorithm", it, JwtAlgorithm::ALL));
pub(super) const APPROVAL_PRESET: Kind<String> =
    string(|it| one_of("preset", it, ApprovalPreset::ALL));
pub(super) const DELETION_PRESET: Kind<String> =
    string(|it| parsed::<DeletionPreset>(it).map(|it| it.name().to_owned()));
pub(super) const HISTORY: Kind<String> = string(|it| one_of("history", it, ["keep", "drop"]));
pub(super) const ID: Kind<String> = string(|it| parsed::<uuid::Uuid>(it).map(|id| id.to_string()));
pub(super) const INSTANCE: Kind<String> = string(|it| checked(word(it)?, names::group_name));
pub(super) const PRINCIPAL: Kind<String> =
    string(|it| checked(word(it)?, names::full_principal_name));
/// `INSTANCE/` alone is the name of a key that has only an ID.
pub(super) const KEY: Kind<String> = string(|it| {
    checked(text(it)?, |name| match name.split_once('/') {
        Some((_, "")) => Ok(()),
        found => names::alias(found.map_or(name, |(_, alias)| alias)),
    })
});
pub(super) const ALIAS: Kind<String> = string(|it| checked(text(it)?, names::alias));
pub(super) const RING: Kind<String> = string(|it| {
    checked(word(it)?, |name| names::ring_name(name.split_once('/').map_or(name, |(_, ring)| ring)))
});
pub(super) const EMAIL: Kind<String> = string(|it| {
    checked(word(it)?, |address| if address.is_empty() { Ok(()) } else { names::mail(address) })
});
pub(super) const EVENT: Kind<String> = string(|it| {
    let topic = choose_by("event", &word(it)?, Topic::ALL, |topic| topic.name());
    topic.map(|it| it.name().to_owned()).map_err(|error| error.to_string())
});
pub(super) const SCOPE: Kind<String> = string(|it| {
    let scope = text(it)?;
    let is_valid = scope == "cluster"
        || ["instance:", "ring:", "key:"].iter().any(|kind| scope.starts_with(kind));
    is_valid
        .then_some(scope)
        .ok_or_else(|| "expected cluster, instance:NAME, ring:NAME or key:NAME".to_owned())
});
pub(super) const FILE: Kind<String> = string(|it| {
    let problem = "expected the path of a file; the address of a webhook is a secret, so replace it if others have seen it";
    Some(text(it)?).filter(|path| !path.contains("://")).ok_or_else(|| problem.to_owned())
});
pub(super) const PAIR: Kind<String> = string(|it| {
    Some(text(it)?)
        .filter(|pair| pair.contains('='))
        .ok_or_else(|| "expected NAME=VALUE".to_owned())
});

pub(super) const FLAG: Kind<bool> = Kind { read: flag, write: |it| (*it).into() };
pub(super) const COUNT: Kind<u32> =
    Kind { read: |it| number(0..=u32::MAX)(it), write: |it| (*it).into() };
pub(super) const LARGE_COUNT: Kind<u64> = Kind {
    read: |it| number(0..=i64::MAX as u64)(it),
    write: |it| i64::try_from(*it).unwrap_or(i64::MAX).into(),
};

/// A count for which zero means that there is no limit.
pub(super) const LIMIT: Kind<u64> = Kind {
    read: |it| if is_word(it, "off") { Ok(0) } else { (LARGE_COUNT.read)(it) },
    write: |it| if *it == 0 { "off".into() } else { (LARGE_COUNT.write)(it) },
};

pub(super) const SECONDS: Kind<u64> =
    Kind { read: |it| Ok(duration_ms(it)? / 1_000), write: |it| duration::format(*it).into() };
/// A duration for which zero means that the feature is off.
pub(super) const PERIOD: Kind<u64> = Kind {
    read: |it| if is_word(it, "off") { Ok(0) } else { (SECONDS.read)(it) },
    write: |it| if *it == 0 { "off".into() } else { (SECONDS.write)(it) },
};
pub(super) const SHORT_PERIOD: Kind<u32> = Kind {
    read: |it| (PERIOD.read)(it).map(|seconds| seconds.try_into().unwrap_or(u32::MAX)),
    write: |it| (PERIOD.write)(&(*it).into()),
};

/// The Unix epoch stands for `never`.
pub(super) const END: Kind<Timestamp> = Kind {
    read: end,
    write: |at| match UtcTime::from_unix(at.seconds, at.nanos)
        .filter(|_| *at != Timestamp::default())
    {
        Some(_) => at.to_string().into(),
        None => "never".into(),
    },
};
pub(super) const AT_LIMIT: Kind<bool> = Kind {
    read: |it| Ok(one_of("choice", it, ["rotate", "refuse"])? == "rotate"),
    write: |rotates| if *rotates { "rotate" } else { "refuse" }.into(),
};
pub(super) const RESTORE_TO: Kind<i32> = Kind {
    read: |it| {
        let is_prior = one_of("state", it, ["prior", "enabled"])? == "prior";
        Ok(if is_prior { v1::RestoreTo::Prior } else { v1::RestoreTo::Enabled }.into())
    },
    write: |it| if *it == i32::from(v1::RestoreTo::Prior) { "prior" } else { "enabled" }.into(),
};
pub(super) const LABELS: Kind<v1::ManifestList> = Kind {
    read: |it| {
        let label = |(name, value): (&String, &Value)| {
            let value = text(value).map_err(|problem| match value.is_table() {
                true => format!("put the name that begins with {name:?} in quotes"),
                false => format!("{name:?}: {problem}"),
            })?;
            names::label(name, &value)
                .map(|()| format!("{name}={value}"))
                .map_err(|error| error.to_string())
        };
        let table = it.as_table().ok_or("expected { NAME = \"VALUE\" }")?;
        Ok(v1::ManifestList { items: table.iter().map(label).collect::<Result<_, _>>()? })
    },
    write: |list| {
        let pairs = list.items.iter().filter_map(|label| label.split_once('='));
        Value::Table(pairs.map(|(name, value)| (name.to_owned(), value.into())).collect())
    },
};

/// A duration such as `30d` would give another end each time that the manifest is applied.
fn end(value: &Value) -> Result<Timestamp, String> {
    if is_word(value, "never") {
        return Ok(Timestamp::default());
    }

    let text = value.as_datetime().map_or_else(|| word(value), |time| Ok(time.to_string()))?;
    let starts_with_year = text.as_bytes().get(4) == Some(&b'-');
    let unused_now = UtcTime::from_unix_ms(0).filter(|_| starts_with_year);
    let (seconds, nanos) = unused_now
        .and_then(|now| UtcTime::parse(&text, now).ok())
        .ok_or("expected \"never\", a date or a time, such as 2030-01-31T12:00:00Z")?
        .unix();
    // The epoch itself has passed too.
    Ok(Timestamp { seconds: seconds.max(1), nanos })
}

fn is_word(value: &Value, expected: &str) -> bool {
    word(value).is_ok_and(|word| word.eq_ignore_ascii_case(expected))
}

fn one_of<T: Display, const N: usize>(
    what: &'static str,
    value: &Value,
    all: [T; N],
) -> Result<String, String> {
    choose(what, &word(value)?, all).map(|it| it.to_string()).map_err(|error| error.to_string())
}

fn parsed<T: std::str::FromStr<Err: Display>>(value: &Value) -> Result<T, String> {
    word(value)?.parse().map_err(|error: T::Err| error.to_string())
}

fn checked(
    name: String,
    check: fn(&str) -> Result<(), names::NameError>,
) -> Result<String, String> {
    check(&name).map(|()| name).map_err(|error| error.to_string())
}
