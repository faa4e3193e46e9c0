//! Named mutants: known bugs, built into debug builds on purpose and chosen by name at
//! run time, never in a release. Each must be caught by an ordinary test.

/// A known bug that can be switched on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// Cryptographic operations do not wait for a read barrier.
    NoReadBarrier,
    /// A request joins a barrier round that has already been sent.
    JoinSentRound,
    /// A member confirms a leadership that it has helped to end.
    ConfirmBlindly,
    /// A leader gives the read index that it gave first, whatever was committed since.
    ClaimLagsBehind,
    /// A leader keeps its claim when it votes for another member, or when the membership changes.
    ClaimNeverEnds,
    /// A request is authorized from the view it finds on arrival, before its barrier.
    AuthorizeBeforeBarrier,
    /// The request memory forgets: a repeat has a second effect.
    ForgetRequests,
    /// Whether a request is too old is judged by the request memory of another principal.
    ForeignFloor,
    /// Tokens that have expired count for ever.
    DeadTokensCount,
    /// Apply does not check that the credential is still valid.
    TrustCredential,
    /// A principal may bind a role to itself.
    SelfGrant,
    /// A disabled key is used as if it were enabled.
    IgnoreDisabled,
    /// The audit chain does not cover the record before.
    UnchainedAudit,
    /// The applied index is published before the caches are told.
    PublishBeforeEvict,
    /// What was read before an eviction is kept in the caches after it.
    InsertAfterEvict,
    /// The caches outlive the installation of a snapshot.
    KeepCacheOnInstall,
    /// The log acknowledges what it has not committed yet.
    AckBeforeSync,
    /// The log takes a frame that was cut off for a whole one.
    TornFrame,
    /// The applied record is not in the transaction of the records that it speaks of.
    AppliedOutsideTransaction,
    /// The log drops committed entries without asking whether the state holds them durably.
    PurgeAhead,
    /// Consensus waits until the state is durable before it lets entries go.
    WaitForState,
    /// A starting member counts learners towards the majority that it waits for.
    LearnerCountsAsVoter,
    /// A snapshot leaves the request memory out.
    MemoryLostInSnapshot,
    /// An operation of the data plane is answered before its record is written.
    AnswerBeforeJournal,
    /// No timer of a key ever runs.
    TimersSleep,
    /// At the end of the restore window the material stays.
    KeepMaterial,
    /// What prevents deletion does not.
    ForceRetention,
    /// A destroyed key can be purged before its purge floor.
    PurgeEarly,
    /// A record that is written before the first one of its table is not seen by ranges over all.
    StaleFront,
    /// What a sync that runs is writing is not read.
    BlindToSync,
    /// When two runs of changes are merged, the older change of a key stays.
    OlderRunWins,
    /// A sync that removes many records also removes those between them.
    RemoveBetween,
    /// Nobody has to agree to anything.
    NobodyIsAsked,
    /// Whoever agrees twice counts twice.
    SamePrincipal,
    /// What was agreed to is done again with each further approval.
    DoneAgain,
    /// A member that has lost its state takes one that is older than its log.
    StateOfAnyAge,
    /// A member that has lost its log goes on as if it had never voted.
    ForgetsItsWord,
    /// A member that has restarted gets the wrapping keys, and nobody puts it down.
    ReadmitsInSecret,
    /// The time is what the member's own wall clock shows.
    OwnClock,
    /// A voter that does not show its clock is not missed.
    SilentClocksAgree,
    /// The time is that of the middle clock of those that are shown.
    MiddleClock,
    /// Wall clocks that are believed twice move the time twice.
    AcceptedTwice,
    /// Readers are told what time has done to a key before the log says so.
    ToldAhead,
    /// Commands count without a proof of an unsealed member.
    ProofsOptional,
    /// A command that was proven once counts for ever.
    OldProofsCount,
    /// A member can open a ceremony without a share.
    SharesUnsigned,
    /// A leader may stamp any time.
    AnyTimeCounts,
    /// A leader alone says whose state is wrong.
    DigestsBelieved,
    /// A member takes any state that another one sends.
    AnyStateCounts,
    /// A sealed member takes any wrapping keys that another one hands over.
    AnyKeysOpen,
    /// A leader may say who the members are.
    AnyMembershipCounts,
    /// A restore does not hear of purges.
    PurgedComesBack,
    /// A report of uses that arrives twice counts twice.
    ReportsCountTwice,
    /// It is written down that a recipient was told before it is told.
    NotedBeforeTold,
    /// A rekey switches before every new share is proven.
    SwitchesEarly,
    /// A rewrap leaves out what comes after the first page.
    RewrapsOnePage,
    /// What a share has signed in a drill serves for anything.
    IntentUnsigned,
    /// A recovery does not wait for its public delay.
    RecoversAtOnce,
    /// A block of uses counts as one use.
    BlocksCountOnce,
}

impl Mutant {
    /// All mutants.
    pub const ALL: [Mutant; 59] = [
        Mutant::NoReadBarrier,
        Mutant::JoinSentRound,
        Mutant::ConfirmBlindly,
        Mutant::ClaimLagsBehind,
        Mutant::ClaimNeverEnds,
        Mutant::AuthorizeBeforeBarrier,
        Mutant::ForgetRequests,
        Mutant::ForeignFloor,
        Mutant::DeadTokensCount,
        Mutant::TrustCredential,
        Mutant::SelfGrant,
        Mutant::IgnoreDisabled,
        Mutant::UnchainedAudit,
        Mutant::PublishBeforeEvict,
        Mutant::InsertAfterEvict,
        Mutant::KeepCacheOnInstall,
        Mutant::AckBeforeSync,
        Mutant::TornFrame,
        Mutant::AppliedOutsideTransaction,
        Mutant::PurgeAhead,
        Mutant::WaitForState,
        Mutant::LearnerCountsAsVoter,
        Mutant::MemoryLostInSnapshot,
        Mutant::AnswerBeforeJournal,
        Mutant::TimersSleep,
        Mutant::KeepMaterial,
        Mutant::ForceRetention,
        Mutant::PurgeEarly,
        Mutant::StaleFront,
        Mutant::BlindToSync,
        Mutant::OlderRunWins,
        Mutant::RemoveBetween,
        Mutant::NobodyIsAsked,
        Mutant::SamePrincipal,
        Mutant::DoneAgain,
        Mutant::StateOfAnyAge,
        Mutant::ForgetsItsWord,
        Mutant::ReadmitsInSecret,
        Mutant::OwnClock,
        Mutant::SilentClocksAgree,
        Mutant::MiddleClock,
        Mutant::AcceptedTwice,
        Mutant::ToldAhead,
        Mutant::ProofsOptional,
        Mutant::OldProofsCount,
        Mutant::SharesUnsigned,
        Mutant::AnyTimeCounts,
        Mutant::DigestsBelieved,
        Mutant::AnyStateCounts,
        Mutant::AnyKeysOpen,
        Mutant::AnyMembershipCounts,
        Mutant::PurgedComesBack,
        Mutant::ReportsCountTwice,
        Mutant::NotedBeforeTold,
        Mutant::SwitchesEarly,
        Mutant::RewrapsOnePage,
        Mutant::IntentUnsigned,
        Mutant::RecoversAtOnce,
        Mutant::BlocksCountOnce,
    ];

    /// The name by which it is chosen.
    pub const fn name(self) -> &'static str {
        match self {
            Mutant::NoReadBarrier => "no_read_barrier",
            Mutant::JoinSentRound => "join_sent_round",
            Mutant::ConfirmBlindly => "confirm_blindly",
            Mutant::ClaimLagsBehind => "claim_lags_behind",
            Mutant::ClaimNeverEnds => "claim_never_ends",
            Mutant::AuthorizeBeforeBarrier => "authorize_before_barrier",
            Mutant::ForgetRequests => "forget_requests",
            Mutant::ForeignFloor => "foreign_floor",
            Mutant::DeadTokensCount => "dead_tokens_count",
            Mutant::TrustCredential => "trust_credential",
            Mutant::SelfGrant => "self_grant",
            Mutant::IgnoreDisabled => "ignore_disabled",
            Mutant::UnchainedAudit => "unchained_audit",
            Mutant::PublishBeforeEvict => "publish_before_evict",
            Mutant::InsertAfterEvict => "insert_after_evict",
            Mutant::KeepCacheOnInstall => "keep_cache_on_install",
            Mutant::AckBeforeSync => "ack_before_sync",
            Mutant::TornFrame => "torn_frame",
            Mutant::AppliedOutsideTransaction => "applied_outside_transaction",
            Mutant::PurgeAhead => "purge_ahead",
            Mutant::WaitForState => "wait_for_state",
            Mutant::LearnerCountsAsVoter => "learner_counts_as_voter",
            Mutant::MemoryLostInSnapshot => "memory_lost_in_snapshot",
            Mutant::AnswerBeforeJournal => "answer_before_journal",
            Mutant::TimersSleep => "timers_sleep",
            Mutant::KeepMaterial => "keep_material",
            Mutant::ForceRetention => "force_retention",
            Mutant::PurgeEarly => "purge_early",
            Mutant::StaleFront => "stale_front",
            Mutant::BlindToSync => "blind_to_sync",
            Mutant::OlderRunWins => "older_run_wins",
            Mutant::RemoveBetween => "remove_between",
            Mutant::NobodyIsAsked => "nobody_is_asked",
            Mutant::SamePrincipal => "same_principal",
            Mutant::DoneAgain => "done_again",
            Mutant::StateOfAnyAge => "state_of_any_age",
            Mutant::ForgetsItsWord => "forgets_its_word",
            Mutant::ReadmitsInSecret => "readmits_in_secret",
            Mutant::OwnClock => "own_clock",
            Mutant::SilentClocksAgree => "silent_clocks_agree",
            Mutant::MiddleClock => "middle_clock",
            Mutant::AcceptedTwice => "accepted_twice",
            Mutant::ToldAhead => "told_ahead",
            Mutant::ProofsOptional => "proofs_optional",
            Mutant::OldProofsCount => "old_proofs_count",
            Mutant::SharesUnsigned => "shares_unsigned",
            Mutant::AnyTimeCounts => "any_time_counts",
            Mutant::DigestsBelieved => "digests_believed",
            Mutant::AnyStateCounts => "any_state_counts",
            Mutant::AnyKeysOpen => "any_keys_open",
            Mutant::AnyMembershipCounts => "any_membership_counts",
            Mutant::PurgedComesBack => "purged_comes_back",
            Mutant::ReportsCountTwice => "reports_count_twice",
            Mutant::NotedBeforeTold => "noted_before_told",
            Mutant::SwitchesEarly => "switches_early",
            Mutant::RewrapsOnePage => "rewraps_one_page",
            Mutant::IntentUnsigned => "intent_unsigned",
            Mutant::RecoversAtOnce => "recovers_at_once",
            Mutant::BlocksCountOnce => "blocks_count_once",
        }
    }

    /// The mutant with this name.
    ///
    /// # Errors
    /// There is none; the known names are listed.
    pub fn named(name: &str) -> Result<Mutant, String> {
        Mutant::ALL.into_iter().find(|mutant| mutant.name() == name).ok_or_else(|| {
            let names: Vec<_> = Mutant::ALL.iter().map(|mutant| mutant.name()).collect();
            format!("there is no mutant {name:?}; the mutants are {}", names.join(", "))
        })
    }

    /// Whether this mutant is switched on; always false in a release.
    #[inline]
    pub fn active(self) -> bool {
        #[cfg(debug_assertions)]
        {
            selection::chosen() == Some(self)
        }
        #[cfg(not(debug_assertions))]
        {
            false
        }
    }
}

#[cfg(debug_assertions)]
pub use selection::choose;

#[cfg(debug_assertions)]
mod selection {
    use super::Mutant;
    use std::cell::Cell;
    use std::sync::OnceLock;

    static PROCESS: OnceLock<Mutant> = OnceLock::new();

    thread_local! {
        static THREAD: Cell<Option<Mutant>> = const { Cell::new(None) };
    }

    /// Switches a mutant on for the whole process, by name.
    ///
    /// # Errors
    /// The name is unknown (the known names are listed), or another mutant was chosen before.
    pub fn choose(name: &str) -> Result<(), String> {
        let mutant = Mutant::named(name)?;
        PROCESS.set(mutant).map_err(|_| "a mutant was chosen already".to_owned())
    }

    /// Runs `f` with a mutant switched on for this thread: for tests of single functions.
    pub fn with<T>(mutant: Mutant, f: impl FnOnce() -> T) -> T {
        let _off_at_the_end = SwitchOff;
        THREAD.set(Some(mutant));
        f()
    }

    /// Switches off when it goes, also when the test between has panicked.
    struct SwitchOff;

    impl Drop for SwitchOff {
        fn drop(&mut self) {
            THREAD.set(None);
        }
    }

    pub(super) fn chosen() -> Option<Mutant> {
        THREAD.get().or_else(|| PROCESS.get().copied())
    }
}

#[cfg(debug_assertions)]
pub use selection::with;

#[cfg(debug_assertions)]
pub use table::{TableCell, with_flipped};

#[cfg(debug_assertions)]
pub(crate) use table::is_flipped;

/// A mutant of each cell of the lifecycle table: what is allowed becomes refused, what is refused leads
/// to where the key is, and a timer that does something does nothing.
#[cfg(debug_assertions)]
mod table {
    use crate::lifecycle::{KeyAction, KeyState, Timer};
    use std::cell::Cell;

    /// A cell of the lifecycle table.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum TableCell {
        /// What an action does in a state.
        Action(KeyState, KeyAction),
        /// What a timer does in a state.
        Timer(KeyState, Timer),
    }

    thread_local! {
        static FLIPPED: Cell<Option<TableCell>> = const { Cell::new(None) };
    }

    /// Runs `f` with a cell flipped for this thread.
    pub fn with_flipped<T>(cell: TableCell, f: impl FnOnce() -> T) -> T {
        let _back_at_the_end = FlipBack;
        FLIPPED.set(Some(cell));
        f()
    }

    /// Flips back when it goes, also when the test between has panicked.
    struct FlipBack;

    impl Drop for FlipBack {
        fn drop(&mut self) {
            FLIPPED.set(None);
        }
    }

    pub(crate) fn is_flipped(cell: TableCell) -> bool {
        FLIPPED.get() == Some(cell)
    }
}
