//! What custodians are told about a recovery that overrides no approval request.

use super::appointment::Appointment;

/// The effect of a recovery, in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoverySummary {
    /// What the recovery does.
    pub description: String,
    /// What cannot be undone, in whole sentences.
    pub irreversible: String,
}

impl RecoverySummary {
    /// Describes an appointment or, without one, the recovery of an Administrator.
    pub fn of(appointment: Option<&Appointment>) -> Self {
        let Some(Appointment { appointees, replaces, instance, as_administrators }) = appointment
        else {
            return Self {
                description: "make the requester an Administrator for one hour".to_owned(),
                irreversible: "The Administrator's changes, such as new principals and roles, remain after that hour."
                    .to_owned(),
            };
        };

        let names: Vec<_> = appointees.iter().map(|new| new.name.as_str()).collect();
        let place =
            instance.as_ref().map_or("the cluster".to_owned(), |name| format!("instance {name}"));
        let also = if *as_administrators { " and as Administrators" } else { "" };

        let mut effects: Vec<_> = replaces
            .iter()
            .map(|name| format!("The principal {name} will be disabled permanently."))
            .collect();
        effects.push("The appointees can approve requests that destroy or export keys.".to_owned());

        Self {
            description: format!("appoint {} as approvers of {place}{also}", names.join(", ")),
            irreversible: effects.join(" "),
        }
    }
}
