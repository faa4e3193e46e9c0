//! Maps each refusal to one sentence that tells the caller what to do next.

mod permission;

pub(crate) use permission::needed_action;

use conclave_core::access::roles::{Action, Role};
use conclave_core::keys::lifecycle::{Allowed, DeletionPolicyError, KeyAction, KeyState};
use conclave_core::machine::command::CommandKind;
use conclave_core::machine::consequences::{Consequence, Consequences};
use conclave_core::machine::outcome::IssuerProblem;
use conclave_core::machine::outcome::{
    CeremonyProblem, KeyKindProblem, ObjectKind, PreconditionProblem, Refusal, RestrictionProblem,
    TeamProblem, TransitProblem, VersionToggleRefusal, join_with_or,
};
use conclave_formats::advice;
use conclave_formats::advice::{Advice, Remedy};

/// Returns the next step to suggest to a caller whose request was refused.
pub(crate) fn after(refusal: &Refusal) -> Advice {
    Advice::from(match refusal {
        Refusal::CredentialInvalid => {
            "use a valid token or client certificate; an Administrator can create one, which may need approval first, and a recovery token works only after its delay"
        }
        Refusal::FeatureLevel { .. } => {
            return advice![
                "finish the upgrade: install this release on every node, stop any older one, unseal, and retry after a few seconds; see: ",
                Manual.with("page", "operations/upgrade")
            ];
        }
        Refusal::CredentialExpired => "ask an Administrator for a new token",
        Refusal::RequestIdReused => "use a new request ID for each new request",
        Refusal::RequestTooOld { .. } => {
            "check whether the request took effect; if not, retry with a new request ID"
        }
        Refusal::PermissionDenied { action } => return after_denial(*action),
        Refusal::Suspended { .. } => {
            return advice![
                "ask an Administrator, or an approver under dual control, to end the suspension: ",
                ResumePrincipal
            ];
        }
        Refusal::OwnRemoval => "ask the requester to withdraw it, or another approver to reject it",
        Refusal::Restriction(problem) => return after_restriction(problem),
        Refusal::WrongCaller => {
            return advice![
                "initialize with an operator certificate: ",
                ClientCert,
                ", ",
                ClientKey,
                "; for anything else, use a principal's token: ",
                TokenFile
            ];
        }
        Refusal::InSession => {
            return advice![
                "authenticate with a token or a client certificate: ",
                TokenFile,
                ", ",
                ClientCert
            ];
        }
        Refusal::GrantsLocked => return advice!["cancel the deletion first: ", CancelDeletion],
        Refusal::KeyNotAdmitted => return advice!["see the rules of the instance: ", GetInstance],
        Refusal::SyncTooEarly { .. } => "retry when the hour has passed",
        Refusal::SelfGrant => {
            "ask another Administrator or Manager; to request a role yourself, give a reason and an end within a day"
        }
        Refusal::GrantNotHeld { .. } => "ask an Administrator to bind the role",
        Refusal::NotInitialized => {
            return advice![
                "initialize the cluster: ",
                Init,
                "; then unseal it with its shares: ",
                SubmitShare
            ];
        }
        Refusal::AlreadyInitialized => {
            return advice!["unseal the cluster with its shares: ", SubmitShare];
        }
        Refusal::OldEpoch { .. } => "use a share of the current epoch",
        Refusal::CeremonyElsewhere { .. } | Refusal::CeremonyOver => "submit the shares again",
        Refusal::Ceremony(problem) => return after_ceremony(*problem),
        Refusal::ThresholdNotMet { .. } => "submit the missing shares",
        Refusal::ShareRepeated { .. } => {
            "this share already counts; another custodian must submit theirs"
        }
        Refusal::AgreedBefore => "ask another principal to approve the request",
        Refusal::NoApprover { .. } => {
            "ask an approver who had both before the request was made; or withdraw the request and run the command again"
        }
        Refusal::VoteAddsNothing => {
            "ask another approver; if none is left, the custodians can override the request"
        }
        Refusal::UnpinnedCertificate => {
            return advice![
                "use a token, sign the approval, or add the certificate as a signing key: ",
                AddCredential
            ];
        }
        Refusal::GroupLacksApprover => "add an approver to each group first",
        Refusal::NotAccepted { .. } => {
            return advice![
                "use an older credential, or ask the approvers to accept you: ",
                AcceptApprovers
            ];
        }
        Refusal::NothingToAccept => {
            return advice![
                "list the roles and credentials that await acceptance: ",
                ListUnacceptedApprovers
            ];
        }
        Refusal::Unsigned => {
            return advice!["sign the approval with one of your signing keys: ", Signature];
        }
        Refusal::PasskeyNotAllowed => {
            return advice!["approve with a key file or a security key: ", Signature];
        }
        Refusal::SecurityKeyRequired => {
            "sign with a security key that you registered before the request was made"
        }
        Refusal::SignatureInvalid => {
            "sign the current request with a signing key that you registered before the request was made"
        }
        Refusal::ApprovalOver { state } if matches!(state.as_str(), "executed" | "granted") => {
            "the request has been approved, so it needs no further decision and no new request"
        }
        Refusal::ApprovalOver { .. } => {
            "to create a new approval request, run the original command again"
        }
        Refusal::TooFewApprovers { .. } => {
            return advice![
                "bind the role to more principals: ",
                BindRole,
                "; for signed approvals, add a signing key to each, or a security key if required: ",
                AddCredential,
                "; for an instance or a key, accept approvers who are newer than its policy: ",
                AcceptApprovers
            ];
        }
        Refusal::Issuer(problem) => return after_issuer(problem),
        Refusal::IssuerName => "choose another name for the issuer, without a colon",
        Refusal::PolicyStays => {
            "set a policy that covers the same actions and is at least as strict"
        }
        Refusal::NoPolicyHere => "use the scope cluster, instance:NAME or key:KEY",
        Refusal::ApprovalLife => "choose 1h to 90d",
        Refusal::NotFound { what: ObjectKind::Key | ObjectKind::Ring | ObjectKind::Instance } => {
            return advice![
                "check the name, the selected instance (",
                Instance,
                "), and that your roles cover it"
            ];
        }
        Refusal::NotFound { .. } => "check the name or ID",
        Refusal::AlreadyExists { what: ObjectKind::Alias } => {
            "choose another name, or look up the live or deleted key that has this alias"
        }
        Refusal::AlreadyExists { what: ObjectKind::ObjectIdentifier } => {
            "use another key ring, because an object keeps its identifier until it is purged; a key's ID is taken in every ring"
        }
        Refusal::AlreadyExists { .. } => "choose another name",
        Refusal::NameTaken { holder } => {
            return advice![
                "use that object, or choose another name; to move the name, run: ",
                MoveName.with("holder", holder)
            ];
        }
        Refusal::KeyState { state, action, allowed } => {
            return after_key_state(*state, *action, *allowed);
        }
        Refusal::KeyKind { problem } => match problem {
            KeyKindProblem::Secret => {
                return advice!["export the secret: ", ExportKey, "; or use another key"];
            }
            KeyKindProblem::Algorithm => {
                return advice![
                    "use a key whose algorithm supports the operation; see this key's algorithm: ",
                    GetKey
                ];
            }
            KeyKindProblem::NotExportable => {
                return advice!["create or import a key that is exportable: ", Exportable];
            }
            KeyKindProblem::Imported => {
                return advice!["import the new version with ", IntoKey, ": ", ImportKey];
            }
            KeyKindProblem::AwaitsImport => {
                return advice!["import the material with ", IntoKey, ": ", ImportKey];
            }
            KeyKindProblem::ImportedBefore => {
                return advice![
                    "use the key that has the material, or have its owner wrap it under new parameters: ",
                    CreateImportParams
                ];
            }
            KeyKindProblem::CacheOff => {
                return advice!["allow clients to cache branch keys: ", SetCacheAge];
            }
            KeyKindProblem::NoObject => "use a key that was created through KMIP",
            KeyKindProblem::ObjectBytes => {
                "let the KMIP client create a new object, or replace it with ReKey"
            }
            KeyKindProblem::ObjectUsage => "use an AES object whose usage mask has the operation",
            KeyKindProblem::ObjectInactive => {
                return advice![
                    "let the KMIP client activate it, or undo its revocation: ",
                    UpdateObject
                ];
            }
            KeyKindProblem::ObjectActivated => return advice!["see its status: ", GetKey],
            KeyKindProblem::ObjectNotStarted => {
                "wait for that date, or let the KMIP client change it"
            }
            KeyKindProblem::ObjectEnded => {
                return advice![
                    "let the KMIP client send ReKey with an Offset or new dates, or remove the date: ",
                    UpdateObject
                ];
            }
            KeyKindProblem::ObjectDateFinal => {
                return advice!["create a new object, or undo the deactivation: ", UpdateObject];
            }
            KeyKindProblem::ObjectDateOrder | KeyKindProblem::ReplacementEnded => {
                return advice!["choose other dates; see those of an existing object: ", GetKey];
            }
            KeyKindProblem::ReplacementExportable => {
                "ask for a replacement that is not exportable, or create a separate object"
            }
            KeyKindProblem::ObjectReplaced => {
                return advice!["use its replacement, which its attribute Link names: ", GetKey];
            }
            KeyKindProblem::FixedAttribute => "change another attribute, or create a new object",
            KeyKindProblem::ChosenIv => "omit the IV, so that the node generates one",
            KeyKindProblem::CacheUnderLimit => {
                "use an aes-256-gcm-siv key that has no usage limit, or message format 2, which then makes a call for each message"
            }
            KeyKindProblem::CacheUnderApproval => {
                "use a key whose uses need no approval, or message format 2, which then makes a call for each message"
            }
            KeyKindProblem::MaterialExpired => {
                return advice![
                    "import the same material again with ImportKeyMaterial of the AWS KMS API, or set a later date: ",
                    SetKeyExpiry
                ];
            }
            KeyKindProblem::HoldsCopy => "export the key that first received the material instead",
            KeyKindProblem::ExportLocked => {
                "use the key in Conclave, or create another key that is exportable"
            }
            KeyKindProblem::SecretNeedsExport => {
                "disable the secret instead, or remove the roles that can export it"
            }
            KeyKindProblem::PublicOnly => {
                return advice![
                    "ask the owner of the private key, or import that key with ",
                    IntoKey,
                    ": ",
                    ImportKey
                ];
            }
            KeyKindProblem::NeedsPrivateKey => {
                return advice!["import the private key instead: ", ImportKey];
            }
            KeyKindProblem::Generated => return advice!["rotate the key instead: ", RotateKey],
        },
        Refusal::InstanceClosing { .. } => {
            return advice!["reopen the instance first: ", ReopenInstance];
        }
        Refusal::Expired => "create a new key; the expired key can still decrypt",
        Refusal::WindowOver { .. } => "the deletion is permanent; create a new key or instance",
        Refusal::Retention { .. } => {
            return advice![
                "ask the principal that registered each resource to unregister it; list the resources: ",
                GetImpact
            ];
        }
        Refusal::Registered { .. } => {
            return advice![
                "unregister the resources, or delete with ",
                Force,
                "; list them: ",
                GetImpact
            ];
        }
        Refusal::VersionSwitch { problem: VersionToggleRefusal::Newest, .. } => {
            "rotate the key first, or disable the whole key"
        }
        Refusal::VersionSwitch { .. } => "no action is needed",
        Refusal::TooEarly { .. } => "send a new request after that time",
        Refusal::NotDue => "no action is needed; the cluster will run the operation when it is due",
        Refusal::NotEmpty { what: ObjectKind::Ring } => {
            return advice![
                "move or delete its keys; ",
                Force,
                " moves destroyed keys to the default key ring"
            ];
        }
        Refusal::NotEmpty { .. } => {
            "delete its keys first; if you have the KeyPurge role, destroyed keys past their purge floor will be purged with the instance"
        }
        Refusal::Permanent { .. } => "leave the default in place; it can stay empty",
        Refusal::PolicyInvalid(problem) => after_policy(*problem),
        Refusal::RotationPeriod => "choose 1 to 2560 days",
        Refusal::ExpiryInThePast => "choose a date in the future",
        Refusal::RoleScope { .. } => {
            "bind it with the scope cluster or, for an Administrator, instance:NAME"
        }
        Refusal::VersionDisabled { .. } => {
            return advice!["enable the version first: ", SetVersionEnabled];
        }
        Refusal::VersionTooOld { .. } => {
            return advice![
                "use a newer version, or lower the minimum in the key's transit configuration: ",
                MinVersion
            ];
        }
        Refusal::Transit(TransitProblem::Trimmed) => {
            return advice![
                "the older versions are trimmed; unless they are erased, cancel the trim first: ",
                TrimKey
            ];
        }
        Refusal::Transit(_) => {
            return advice!["read the key's versions and transit settings: ", GetKey];
        }
        Refusal::VersionLimit { limit: Some(conclave_core::limits::MAX_VERSIONS_PER_KEY) } => {
            return advice![
                "create a new key, or trim old versions that no stored data key or backup needs, which makes room once they are erased: ",
                TrimBelow
            ];
        }
        Refusal::VersionLimit { .. } => {
            return advice![
                "trim old versions that no stored data key or backup needs (",
                TrimBelow,
                "), which makes room once they are erased, or raise the key's limit: ",
                SetVersionLimit
            ];
        }
        Refusal::VersionLimitRange { .. } => {
            "choose a limit in that range; for a lower one, trim old versions that no stored data key or backup needs, and wait until they are erased"
        }
        Refusal::Limit { .. } => "stay within the limit, or remove unused entries first",
        Refusal::NodeRemoved { .. } => "give the new node a different node ID",
        Refusal::Precondition(problem) => return after_precondition(problem),
        Refusal::Team(problem) => return after_team(problem),
        Refusal::ErasureHeld => {
            return advice!["have an Administrator confirm the recovery: ", ConfirmRestore];
        }
        Refusal::TimeHeld => {
            return advice![
                "correct the nodes' clocks; if they are correct, have an Administrator accept the jump: ",
                AcceptTime
            ];
        }
        Refusal::NotReadmitted { .. } => {
            return advice!["have the custodians unseal the node: ", SubmitShare];
        }
        Refusal::NotProven => {
            return advice!["use another node, or have custodians unseal this one: ", SubmitShare];
        }
        Refusal::Unaccepted { missing } => {
            let accept = Remedy::Accept.with("consequences", Consequence::list(missing.iter()));
            return advice!["if that is intended, repeat the request with ", accept];
        }
        Refusal::Superseded => "retry with the same request ID",
    })
}

/// Returns the advice for another product's client, which cannot accept a consequence.
pub(crate) fn for_other_protocols(kind: CommandKind, missing: Consequences) -> Advice {
    let remedy = match kind {
        CommandKind::RotateKey => Remedy::RotateKey,
        CommandKind::DeleteKey | CommandKind::ReplaceKey => Remedy::DeleteKey,
        CommandKind::SetAlias => Remedy::RemoveAlias,
        CommandKind::DeleteInstance => Remedy::DeleteInstance,
        CommandKind::CloseInstance => Remedy::CloseInstance,
        CommandKind::RevokeToken => Remedy::RevokeToken,
        _ => Remedy::ConfigureKey,
    };
    let command = remedy.with("accept", Consequence::list(missing.iter()));
    match kind {
        CommandKind::CreateKey => {
            advice!["create the key without a schedule or an expiry, and set that with: ", command]
        }
        CommandKind::SetAlias => advice![
            "if that is intended, run: ",
            command,
            "; to move the alias, then add it to the other key"
        ],
        _ => advice!["if that is intended, make the change with: ", command],
    }
}

/// Returns the advice after a permission denial: which role to request, and from whom.
fn after_denial(action: Action) -> Advice {
    // Suggest the least privileged role that permits the action.
    let Some(role) = action.suggested_role() else { return Advice::default() };
    if role.is_administrative() {
        return ask_holder(role);
    }
    advice![
        ask_for(role, "in this scope"),
        format!(" to grant you {role}: "),
        BindRole.with("role", role)
    ]
}

/// The advice if only an administrative role permits the action. One call is no reason to get such a role.
pub(crate) fn ask_holder(role: Role) -> Advice {
    format!("ask {} to do this, or use credentials with that role", with_article(role)).into()
}

/// Begins the advice to ask one of the principals who may grant `role`. `place` says where the role is needed.
pub(crate) fn ask_for(role: Role, place: &str) -> String {
    format!("use credentials with such a role {place}, or ask {}", granters(role))
}

/// Names the principals who may grant `role` to the caller.
pub(crate) fn granters(role: Role) -> String {
    format!("{} other than yourself", join_with_or(role.granted_by().map(with_article)))
}

fn after_team(problem: &TeamProblem) -> Advice {
    Advice::from(match problem {
        TeamProblem::OutsideInstance => {
            "stay within the service's instance, or ask a central Administrator for a principal of the cluster"
        }
        TeamProblem::ForeignLogin => {
            return advice![
                "a central Administrator adds people, KMIP clients and login prefixes; see your prefixes: ",
                GetInstance
            ];
        }
        TeamProblem::PrefixTaken(_) => {
            "choose a prefix that neither contains nor lies within that one"
        }
        TeamProblem::OwnApprovers(_) => {
            "apply the changes of that instance with a manifest of their own"
        }
        TeamProblem::HasServices => "keep the name, or create another instance",
        TeamProblem::NotAccepted(_) => {
            return advice!["ask the instance's approvers to accept it: ", AcceptApprovers];
        }
    })
}

fn after_precondition(problem: &PreconditionProblem) -> Advice {
    use PreconditionProblem as P;
    Advice::from(match problem {
        P::NotAMember(_) => return advice!["list the members: ", Status],
        P::NoFormerDisk(_) => {
            return advice!["wait until the node is removed or replaced: ", Status];
        }
        P::NotAFormerMember(_) => {
            return advice!["leave it out, and add it as a new member: ", InviteMember];
        }
        P::EmptySite(_) => return advice!["list the members and their sites: ", Status],
        P::HoldsKeys(_) => "give the witness a new node ID",
        P::NotAVoter(_) => return advice!["promote the node first: ", ChangeMember],
        P::Witness(_) => "name a node that holds keys",
        P::Replaced(_)
        | P::DeletionForbidden
        | P::ObjectActive
        | P::PlainImport
        | P::ExcludedShares => {
            "reject the request; if the change is still wanted, its requester can make a new one"
        }
        P::NameOfDeleted(key) => {
            return advice![
                "to get that object back: ",
                CancelDeletion.with("key", key),
                "; if no client needs it, an Administrator runs: ",
                AcknowledgeDeletions.with("key", key)
            ];
        }
        P::PrincipalDisabled => "create a new principal",
    })
}

fn after_issuer(problem: &IssuerProblem) -> Advice {
    Advice::from(match problem {
        IssuerProblem::CannotVote | IssuerProblem::OwnCredential => {
            return advice![
                "authenticate with a token or a client certificate: ",
                TokenFile,
                ", ",
                ClientCert
            ];
        }
        IssuerProblem::PatternForm => "end the pattern with `:*` or `/*`, or name one subject",
        IssuerProblem::Overlap { .. } => {
            return advice![
                "choose a subject or pattern that does not overlap it, or revoke it first: ",
                RevokeCredential
            ];
        }
        IssuerProblem::SharedKey { .. } => {
            return advice![
                "store each issuer's own keys, since only one issuer of a URL can have them fetched; to change the existing issuer, add it again under its name: ",
                AddIssuer
            ];
        }
        IssuerProblem::LocksOutApprovers { .. } => {
            return advice![
                "give them a token or a certificate, and have their policy accept it: ",
                AcceptApprovers,
                "; or revoke their subjects: ",
                RevokeCredential
            ];
        }
    })
}

fn after_restriction(problem: &RestrictionProblem) -> Advice {
    use RestrictionProblem as P;
    Advice::from(match problem {
        P::ActionExcluded { .. } => {
            "use other credentials, or ask a Manager or an Administrator to grant you the action"
        }
        P::ContextMismatch { .. } => {
            "pass these pairs as the encryption context of AWS KMS, or as associated data that is a JSON object of strings"
        }
        P::NeedsUnrestricted { .. } | P::NotHeld { .. } => {
            "ask a Manager or an Administrator whose binding is not narrowed"
        }
        P::Empty => "name an action or a pair, or bind the whole role",
        P::NotOfRole { .. } => "leave the action out, or choose a role that permits it",
        P::ActionWithoutContext { .. } | P::UnusedCondition => {
            "bind the actions that have no encryption context separately, without a condition"
        }
        P::DelegatesGranting => {
            return advice!["leave the action out, and bind the role Manager instead: ", BindRole];
        }
        P::PartOfDocument => {
            return advice![
                "remove the whole grant or policy: ",
                RevokeGrant,
                ", ",
                RemoveAccessPolicy
            ];
        }
        P::TooLarge => "use fewer or shorter pairs, or one principal for each set of pairs",
    })
}

/// Names those who hold `role`, as in "a Manager".
pub(crate) fn holder_of(role: Role) -> String {
    match role {
        Role::KeyPurge => format!("a principal with the role {role}"),
        _ => with_article(role),
    }
}

fn with_article(role: Role) -> String {
    let name = role.to_string();
    let article = if name.starts_with(['A', 'E', 'I', 'O', 'U']) { "an" } else { "a" };
    format!("{article} {name}")
}

/// Returns the advice for an action that the key's lifecycle state does not allow.
fn after_key_state(state: KeyState, action: KeyAction, allowed: Allowed) -> Advice {
    use KeyAction as A;
    use KeyState::{Deactivated, Destroyed, Disabled, Enabled, PendingDeletion};
    let may = |wanted: KeyAction| allowed.actions().any(|action| action == wanted);
    Advice::from(match (state, action) {
        (Enabled, A::Enable) | (Disabled, A::Disable) => {
            "no action is needed: the key is already in this state"
        }
        (Enabled | Disabled | Deactivated, A::Restore | A::CancelDeletion) => {
            "no action is needed: the key is not being deleted"
        }
        (Enabled | Disabled | Deactivated, A::DeleteNow | A::Purge) => {
            return advice!["request deletion first: ", DeleteKey];
        }
        (Enabled, _) => "use one of the allowed actions",
        (Disabled, _) => return advice!["enable the key first: ", EnableKey],
        (Deactivated, A::Disable) => {
            "no action is needed: the key has expired and no longer encrypts"
        }
        (Deactivated, _) => "the key has expired; create a new key for new data",
        (PendingDeletion, A::Delete) => "no action is needed: deletion has already been requested",
        (PendingDeletion, A::DeleteNow) => {
            "wait for the grace period to expire; the key's policy does not allow skipping it"
        }
        (PendingDeletion, A::Purge) => {
            return advice![
                "wait until the key is destroyed, or skip the grace period: ",
                DeleteNow
            ];
        }
        (PendingDeletion, A::Restore) => {
            return advice!["the key is not destroyed yet; to keep it: ", CancelDeletion];
        }
        (PendingDeletion, _) => return advice!["cancel the deletion first: ", CancelDeletion],
        (Destroyed, A::Delete | A::DeleteNow) => "no action is needed: the key is already deleted",
        (Destroyed, _) if may(A::Restore) => return advice!["restore the key first: ", RestoreKey],
        (Destroyed, _) => {
            return advice!["the key cannot be restored and can only be purged: ", PurgeKey];
        }
    })
}

fn after_ceremony(problem: CeremonyProblem) -> Advice {
    use CeremonyProblem as P;
    Advice::from(match problem {
        P::NotRunning => return advice!["check which ceremonies are in progress: ", Status],
        P::RenewalRuns => {
            return advice![
                "wait for the ceremony to finish, or have a custodian cancel it; check its progress: ",
                Status
            ];
        }
        P::RecoveryRuns => {
            return advice!["wait for that recovery to finish, or stop it: ", StopRecovery];
        }
        P::UnsealRuns => {
            return advice!["finish the unseal: ", SubmitShare, "; then submit this share again"];
        }
        P::CustodiansDone => return advice!["no action is needed; check the progress: ", Status],
        P::NoNewShare => {
            return advice![
                "use your new share; its first line must name the new epoch, shown in the status: ",
                Status
            ];
        }
        P::NotValidYet => "use an old share until all new shares have been verified",
        P::TooFewProofs => "have more of the new custodians verify their shares",
        P::CancelsTooOften => "ask another custodian to cancel the ceremony",
        P::RequestExpiresFirst => {
            "withdraw the approval request, run its command again, and use the new request's ID"
        }
        P::NoPolicy => "name the instance that has the policy, or recover an Administrator instead",
        P::AppointeeCannotSign => {
            "have each appointee prepare their credentials with a signing key, or a security key if the policy requires one"
        }
        P::InvalidNames => {
            return advice!["see the rules for names: ", Manual.with("page", "reference/names")];
        }
        P::InvalidPlan => return advice!["check the cluster file: ", CheckPlan],
        P::NameAssigned => {
            return advice![
                "see the recorded name, and tell the operator if it is not yours: ",
                Drill
            ];
        }
        P::TooFewAppointees => "appoint more people in the same recovery",
        P::Excluded => "ask the other custodians to submit their shares",
        P::StartedAnother => {
            "if you did not start that recovery, warn the other custodians that your share is compromised; otherwise ask another custodian to start this one"
        }
        P::NoManager => "ask such a Manager, or a threshold of custodians, to stop the recovery",
        P::NoCommandKey => {
            return advice!["submit the shares once, even if no node is sealed: ", SubmitShare];
        }
    })
}

fn after_policy(problem: DeletionPolicyError) -> &'static str {
    match problem {
        DeletionPolicyError::RestoreAfterPurge => {
            "shorten the restore window, or lengthen the automatic purge delay"
        }
        DeletionPolicyError::FloorAfterPurge => {
            "lower the purge floor, or lengthen the automatic purge delay"
        }
        DeletionPolicyError::TooLong => "check the unit: 30s 15m 72h 30d",
        DeletionPolicyError::UnderFloor { .. } => {
            "lengthen the grace period or the restore window; an Administrator sets the floor"
        }
        DeletionPolicyError::Shortened => {
            "specify only periods that are at least as long as the current ones"
        }
    }
}

#[cfg(test)]
mod tests;
