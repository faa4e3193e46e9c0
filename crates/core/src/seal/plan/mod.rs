//! The setup plan: the people, the approval policy and the backup schedule that the first unseal creates.

mod hash;
mod model;
mod validation;

pub use hash::{InvalidPlanHash, PlanHash, fingerprint};
pub use model::{PendingPlan, PlanRecord, PlannedPerson, PlannedPolicy, SetupPlan};
pub use validation::{PlanField, PlanProblem};
