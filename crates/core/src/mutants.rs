//! Mutants: deliberate bugs that exist only in debug builds and are enabled by name at run time. They test the test
//! suite: an ordinary test must catch each one.

/// A deliberate bug that can be enabled in debug builds, to check that tests catch it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// Cryptographic operations do not wait for a read barrier.
    NoReadBarrier,
    /// A request joins a barrier round that has already been sent.
    JoinSentRound,
    /// A member confirms a leader although it has since voted for a newer one.
    ConfirmBlindly,
    /// A leader keeps returning its first read index and ignores later commits.
    ClaimLagsBehind,
    /// A leader keeps its cached leader state after it votes for another member or the membership changes.
    ClaimNeverEnds,
    /// A request is authorized against the state at its arrival, before its read barrier.
    AuthorizeBeforeBarrier,
    /// The idempotency table is ignored, so a retry takes effect twice.
    ForgetRequests,
    /// The check for too-old requests uses another principal's idempotency records.
    ForeignFloor,
    /// Expired tokens count towards their principal's token limit forever.
    DeadTokensCount,
    /// Apply does not check that the credential is still valid.
    TrustCredential,
    /// A principal may bind a role to itself.
    SelfGrant,
    /// A disabled key is used as if it were enabled.
    IgnoreDisabled,
    /// An audit record's hash does not cover the previous record.
    UnchainedAudit,
    /// The applied index is published before the caches are invalidated.
    PublishBeforeEvict,
    /// A value that was read before a cache eviction is inserted after it.
    InsertAfterEvict,
    /// The caches outlive the installation of a snapshot.
    KeepCacheOnInstall,
    /// The log acknowledges entries before they are synced to disk.
    AckBeforeSync,
    /// The log accepts a torn frame as complete.
    TornFrame,
    /// The applied index is not written in the same transaction as the records that it covers.
    AppliedOutsideTransaction,
    /// The log purges committed entries without checking that the state holds them durably.
    PurgeAhead,
    /// Raft blocks until the state is durable before it purges log entries.
    WaitForState,
    /// A starting member counts learners towards the majority that it waits for.
    LearnerCountsAsVoter,
    /// A snapshot omits the idempotency table.
    MemoryLostInSnapshot,
    /// A data-plane operation returns its response before its audit record is written.
    AnswerBeforeJournal,
    /// No timer of a key ever runs.
    TimersSleep,
    /// Key material is not erased at the end of the restore window.
    KeepMaterial,
    /// A retention does not prevent the deletion of a key.
    ForceRetention,
    /// A destroyed key can be purged before its purge floor.
    PurgeEarly,
    /// Range scans miss a record that was inserted before the first record of its table.
    StaleFront,
    /// Reads miss the records that a running sync is writing to disk.
    BlindToSync,
    /// When two runs of changes are merged, the older change of a key wins.
    OlderRunWins,
    /// A sync that removes many records also removes those between them.
    RemoveBetween,
    /// No command requires approval.
    NobodyIsAsked,
    /// A principal that approves twice is counted twice.
    SamePrincipal,
    /// An approved command is executed again with each further approval.
    DoneAgain,
    /// A member that lost its state accepts a snapshot older than the start of its log.
    StateOfAnyAge,
    /// A member that lost its log continues as if it had never voted.
    ForgetsItsWord,
    /// A restarted member receives the wrapping keys without a record in the log.
    ReadmitsInSecret,
    /// A member uses its own wall clock as cluster time.
    OwnClock,
    /// A voter that reports no clock reading is assumed to agree with the latest reading.
    SilentClocksAgree,
    /// Cluster time is the median of the reported clocks, ignoring voters that reported none.
    MiddleClock,
    /// Accepting the same clock jump twice advances cluster time twice.
    AcceptedTwice,
    /// Reads show the effect of a key's timer before the log has recorded it.
    ToldAhead,
    /// Commands are accepted without an unsealed member's signature.
    ProofsOptional,
    /// A command signature never expires.
    OldProofsCount,
    /// A member can open a ceremony without a share.
    SharesUnsigned,
    /// Any timestamp that the leader assigns is accepted.
    AnyTimeCounts,
    /// A member trusts the leader's claim that its state has diverged, without asking a majority.
    DigestsBelieved,
    /// A member installs any snapshot that a peer sends, without verifying it.
    AnyStateCounts,
    /// A sealed member accepts any wrapping keys that a peer sends, without verifying them.
    AnyKeysOpen,
    /// Any membership change from the leader is accepted without validation.
    AnyMembershipCounts,
    /// A restore ignores recorded purges, so purged keys come back.
    PurgedComesBack,
    /// A duplicate usage report is counted twice.
    ReportsCountTwice,
    /// A notification is recorded as delivered before it is sent.
    NotedBeforeTold,
    /// A rekey switches to the new shares before all of them are proven.
    SwitchesEarly,
    /// A rewrap skips all records after the first page of a table.
    RewrapsOnePage,
    /// A share's signature does not cover the intent, so a drill signature authorizes any action.
    IntentUnsigned,
    /// A recovery does not wait for its public delay.
    RecoversAtOnce,
    /// A reserved block of key uses is counted as one use.
    BlocksCountOnce,
}

impl Mutant {
    /// All mutants.
    pub const ALL: [Self; 59] = [
        Self::NoReadBarrier,
        Self::JoinSentRound,
        Self::ConfirmBlindly,
        Self::ClaimLagsBehind,
        Self::ClaimNeverEnds,
        Self::AuthorizeBeforeBarrier,
        Self::ForgetRequests,
        Self::ForeignFloor,
        Self::DeadTokensCount,
        Self::TrustCredential,
        Self::SelfGrant,
        Self::IgnoreDisabled,
        Self::UnchainedAudit,
        Self::PublishBeforeEvict,
        Self::InsertAfterEvict,
        Self::KeepCacheOnInstall,
        Self::AckBeforeSync,
        Self::TornFrame,
        Self::AppliedOutsideTransaction,
        Self::PurgeAhead,
        Self::WaitForState,
        Self::LearnerCountsAsVoter,
        Self::MemoryLostInSnapshot,
        Self::AnswerBeforeJournal,
        Self::TimersSleep,
        Self::KeepMaterial,
        Self::ForceRetention,
        Self::PurgeEarly,
        Self::StaleFront,
        Self::BlindToSync,
        Self::OlderRunWins,
        Self::RemoveBetween,
        Self::NobodyIsAsked,
        Self::SamePrincipal,
        Self::DoneAgain,
        Self::StateOfAnyAge,
        Self::ForgetsItsWord,
        Self::ReadmitsInSecret,
        Self::OwnClock,
        Self::SilentClocksAgree,
        Self::MiddleClock,
        Self::AcceptedTwice,
        Self::ToldAhead,
        Self::ProofsOptional,
        Self::OldProofsCount,
        Self::SharesUnsigned,
        Self::AnyTimeCounts,
        Self::DigestsBelieved,
        Self::AnyStateCounts,
        Self::AnyKeysOpen,
        Self::AnyMembershipCounts,
        Self::PurgedComesBack,
        Self::ReportsCountTwice,
        Self::NotedBeforeTold,
        Self::SwitchesEarly,
        Self::RewrapsOnePage,
        Self::IntentUnsigned,
        Self::RecoversAtOnce,
        Self::BlocksCountOnce,
    ];

    /// The name by which the mutant is selected.
    pub const fn name(self) -> &'static str {
        match self {
            Self::NoReadBarrier => "no_read_barrier",
            Self::JoinSentRound => "join_sent_round",
            Self::ConfirmBlindly => "confirm_blindly",
            Self::ClaimLagsBehind => "claim_lags_behind",
            Self::ClaimNeverEnds => "claim_never_ends",
            Self::AuthorizeBeforeBarrier => "authorize_before_barrier",
            Self::ForgetRequests => "forget_requests",
            Self::ForeignFloor => "foreign_floor",
            Self::DeadTokensCount => "dead_tokens_count",
            Self::TrustCredential => "trust_credential",
            Self::SelfGrant => "self_grant",
            Self::IgnoreDisabled => "ignore_disabled",
            Self::UnchainedAudit => "unchained_audit",
            Self::PublishBeforeEvict => "publish_before_evict",
            Self::InsertAfterEvict => "insert_after_evict",
            Self::KeepCacheOnInstall => "keep_cache_on_install",
            Self::AckBeforeSync => "ack_before_sync",
            Self::TornFrame => "torn_frame",
            Self::AppliedOutsideTransaction => "applied_outside_transaction",
            Self::PurgeAhead => "purge_ahead",
            Self::WaitForState => "wait_for_state",
            Self::LearnerCountsAsVoter => "learner_counts_as_voter",
            Self::MemoryLostInSnapshot => "memory_lost_in_snapshot",
            Self::AnswerBeforeJournal => "answer_before_journal",
            Self::TimersSleep => "timers_sleep",
            Self::KeepMaterial => "keep_material",
            Self::ForceRetention => "force_retention",
            Self::PurgeEarly => "purge_early",
            Self::StaleFront => "stale_front",
            Self::BlindToSync => "blind_to_sync",
            Self::OlderRunWins => "older_run_wins",
            Self::RemoveBetween => "remove_between",
            Self::NobodyIsAsked => "nobody_is_asked",
            Self::SamePrincipal => "same_principal",
            Self::DoneAgain => "done_again",
            Self::StateOfAnyAge => "state_of_any_age",
            Self::ForgetsItsWord => "forgets_its_word",
            Self::ReadmitsInSecret => "readmits_in_secret",
            Self::OwnClock => "own_clock",
            Self::SilentClocksAgree => "silent_clocks_agree",
            Self::MiddleClock => "middle_clock",
            Self::AcceptedTwice => "accepted_twice",
            Self::ToldAhead => "told_ahead",
            Self::ProofsOptional => "proofs_optional",
            Self::OldProofsCount => "old_proofs_count",
            Self::SharesUnsigned => "shares_unsigned",
            Self::AnyTimeCounts => "any_time_counts",
            Self::DigestsBelieved => "digests_believed",
            Self::AnyStateCounts => "any_state_counts",
            Self::AnyKeysOpen => "any_keys_open",
            Self::AnyMembershipCounts => "any_membership_counts",
            Self::PurgedComesBack => "purged_comes_back",
            Self::ReportsCountTwice => "reports_count_twice",
            Self::NotedBeforeTold => "noted_before_told",
            Self::SwitchesEarly => "switches_early",
            Self::RewrapsOnePage => "rewraps_one_page",
            Self::IntentUnsigned => "intent_unsigned",
            Self::RecoversAtOnce => "recovers_at_once",
            Self::BlocksCountOnce => "blocks_count_once",
        }
    }

    /// Returns the mutant with this name.
    ///
    /// # Errors
    /// The name is unknown. The error lists the valid names.
    pub fn named(name: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|mutant| mutant.name() == name).ok_or_else(|| {
            let names: Vec<_> = Self::ALL.iter().map(|mutant| mutant.name()).collect();
            format!("there is no mutant {name:?}; the mutants are {}", names.join(", "))
        })
    }

    /// Whether this mutant is enabled; always false in release builds.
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
        let _off_at_the_end = MutantResetGuard;
        THREAD.set(Some(mutant));
        f()
    }

    /// A guard that disables the thread's mutant on drop, even if the test panics.
    struct MutantResetGuard;

    impl Drop for MutantResetGuard {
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
