//! The four dates that a client can set. They are part of an object's status, and not stored as attributes.

use conclave_core::access::roles::Action;
use conclave_proto::v1::update_object_request::Change;
use prost_types::Timestamp;

use super::attribute::Attribute;
use super::attribute_table::{
    ACTIVATION_DATE, DEACTIVATION_DATE, PROCESS_START_DATE, PROTECT_STOP_DATE,
};
use crate::failure::{Failure, ResultReason};

/// Pairs of dates of which the first must not be later than the second.
const ORDER: [(&str, &str); 3] = [
    (ACTIVATION_DATE, PROCESS_START_DATE),
    (ACTIVATION_DATE, DEACTIVATION_DATE),
    (PROTECT_STOP_DATE, DEACTIVATION_DATE),
];

/// How a date of an existing object is set.
pub(crate) struct DateSetter {
    pub(crate) action: Action,
    pub(crate) change: fn(Timestamp) -> Change,
}

pub(crate) fn setter(name: &str) -> Option<DateSetter> {
    Some(match name {
        ACTIVATION_DATE => DateSetter { action: Action::UpdateKey, change: Change::ActivateAt },
        PROCESS_START_DATE => {
            DateSetter { action: Action::DisableKey, change: Change::ProcessFrom }
        }
        PROTECT_STOP_DATE => {
            DateSetter { action: Action::DisableKey, change: Change::ProtectUntil }
        }
        DEACTIVATION_DATE => DateSetter { action: Action::DisableKey, change: Change::ActiveUntil },
        _ => return None,
    })
}

pub(crate) fn is_date(name: &str) -> bool {
    setter(name).is_some()
}

/// Checks an attribute, if it is a date, against the dates among an object's `other` attributes.
pub(crate) fn check_order(new: &Attribute, other: &[Attribute]) -> Result<(), Failure> {
    for pair in other.iter().flat_map(|present| [[new, present], [present, new]]) {
        let [first, second] = pair;
        if ORDER.contains(&(first.name.as_str(), second.name.as_str()))
            && first.value.time()? > second.value.time()?
        {
            return Err(ResultReason::InvalidField
                .with(format!("the {} must not be later than the {}", first.name, second.name)));
        }
    }
    Ok(())
}
