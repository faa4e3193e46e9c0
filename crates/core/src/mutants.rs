//! Mutants: deliberate bugs that exist only in debug builds and are enabled by name at run time. They test the test
//! suite: an ordinary test must catch each one.

crate::named_enum::named_enum! {
    /// A deliberate bug that can be enabled in debug builds, to check that tests catch it.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Mutant;
    /// The name by which the mutant is selected.
    pub const fn name;

    /// Cryptographic operations do not wait for a read barrier.
    NoReadBarrier => "no_read_barrier",
    /// A restore takes the last rotation in a ledger for the last one of the cluster.
    LedgerKnowsRotations => "ledger_knows_rotations",
    /// A recovery takes every log entry for a change, so an idle cluster seems to have diverged from its successor.
    CountsOwnEntries => "counts_own_entries",
    /// A node unseals itself although its cluster was replaced.
    ReplacedNodeUnseals => "replaced_node_unseals",
    /// A recovered node erases its auto-unseal file before shares have opened its state.
    ErasesBeforeUnseal => "erases_before_unseal",
    /// A cluster without keys can outrank a backup.
    EmptyClusterCounts => "empty_cluster_counts",
    /// A recovery does not learn a cluster's ancestors from its ledger.
    LedgerHasNoAncestors => "ledger_has_no_ancestors",
    /// A request joins a barrier round that has already been sent.
    JoinSentRound => "join_sent_round",
    /// A member confirms a leader although it has since voted for a newer one.
    ConfirmBlindly => "confirm_blindly",
    /// A leader keeps returning its first read index and ignores later commits.
    ClaimLagsBehind => "claim_lags_behind",
    /// A leader keeps its cached leader state after it votes for another member or the membership changes.
    ClaimNeverEnds => "claim_never_ends",
    /// A request is authorized against the state at its arrival, before its read barrier.
    AuthorizeBeforeBarrier => "authorize_before_barrier",
    /// The idempotency table is ignored, so a retry takes effect twice.
    ForgetRequests => "forget_requests",
    /// The check for too-old requests uses another principal's idempotency records.
    ForeignFloor => "foreign_floor",
    /// Expired tokens count towards their principal's token limit forever.
    DeadTokensCount => "dead_tokens_count",
    /// Apply does not check that the credential is still valid.
    TrustCredential => "trust_credential",
    /// A principal may bind a role to itself.
    SelfGrant => "self_grant",
    /// A disabled key is used as if it were enabled.
    IgnoreDisabled => "ignore_disabled",
    /// An audit record's hash does not cover the previous record.
    UnchainedAudit => "unchained_audit",
    /// The opening state in the audit log omits an instance.
    OpeningSkipsInstance => "opening_skips_instance",
    /// The applied index is published before the caches are invalidated.
    PublishBeforeEvict => "publish_before_evict",
    /// A value that was read before a cache eviction is inserted after it.
    InsertAfterEvict => "insert_after_evict",
    /// The caches outlive the installation of a snapshot.
    KeepCacheOnInstall => "keep_cache_on_install",
    /// The log acknowledges entries before they are synced to disk.
    AckBeforeSync => "ack_before_sync",
    /// The log accepts a torn frame as complete.
    TornFrame => "torn_frame",
    /// The applied index is not written in the same transaction as the records that it covers.
    AppliedOutsideTransaction => "applied_outside_transaction",
    /// The log purges committed entries without checking that the state holds them durably.
    PurgeAhead => "purge_ahead",
    /// Raft blocks until the state is durable before it purges log entries.
    WaitForState => "wait_for_state",
    /// A starting member counts learners towards the majority that it waits for.
    LearnerCountsAsVoter => "learner_counts_as_voter",
    /// A snapshot omits the idempotency table.
    MemoryLostInSnapshot => "memory_lost_in_snapshot",
    /// A data-plane operation returns its response before its audit record is written.
    AnswerBeforeJournal => "answer_before_journal",
    /// No timer of a key ever runs.
    TimersSleep => "timers_sleep",
    /// Key material is not erased at the end of the restore window.
    KeepMaterial => "keep_material",
    /// A retention does not prevent the deletion of a key.
    ForceRetention => "force_retention",
    /// A destroyed key can be purged before its purge floor.
    PurgeEarly => "purge_early",
    /// Range scans miss a record that was inserted before the first record of its table.
    StaleFront => "stale_front",
    /// Reads miss the records that a running sync is writing to disk.
    BlindToSync => "blind_to_sync",
    /// When two runs of changes are merged, the older change of a key wins.
    OlderRunWins => "older_run_wins",
    /// A sync that removes many records also removes those between them.
    RemoveBetween => "remove_between",
    /// No command requires approval.
    NobodyIsAsked => "nobody_is_asked",
    /// A principal that approves twice is counted twice.
    SamePrincipal => "same_principal",
    /// An approved command is executed again with each further approval.
    DoneAgain => "done_again",
    /// The subject of a removal can reject, withdraw or void the request, and stop its recovery.
    SubjectVetoes => "subject_vetoes",
    /// Under `dual-control`, one Administrator creates a token for another principal.
    OneIssuesTokens => "one_issues_tokens",
    /// Under `dual-control`, one principal extends or widens an existing binding.
    OneWidensBindings => "one_widens_bindings",
    /// An approver makes a part of a proposal that would have needed more approvals from that approver.
    AnyApproverMakes => "any_approver_makes",
    /// A member that lost its state accepts a snapshot older than the start of its log.
    StateOfAnyAge => "state_of_any_age",
    /// A member that lost its log continues as if it had never voted.
    ForgetsItsWord => "forgets_its_word",
    /// A restarted member receives the wrapping keys without a record in the log.
    ReadmitsInSecret => "readmits_in_secret",
    /// A member uses its own wall clock as cluster time.
    OwnClock => "own_clock",
    /// A voter that reports no clock reading is assumed to agree with the latest reading.
    SilentClocksAgree => "silent_clocks_agree",
    /// Cluster time is the median of the reported clocks, ignoring voters that reported none.
    MiddleClock => "middle_clock",
    /// Accepting the same clock jump twice advances cluster time twice.
    AcceptedTwice => "accepted_twice",
    /// Reads show the effect of a key's timer before the log has recorded it.
    ToldAhead => "told_ahead",
    /// Commands are accepted without an unsealed member's signature.
    ProofsOptional => "proofs_optional",
    /// A command signature never expires.
    OldProofsCount => "old_proofs_count",
    /// A member can open a ceremony without a share.
    SharesUnsigned => "shares_unsigned",
    /// Any timestamp that the leader assigns is accepted.
    AnyTimeCounts => "any_time_counts",
    /// A member trusts the leader's claim that its state has diverged, without asking a majority.
    DigestsBelieved => "digests_believed",
    /// A member installs any snapshot that a peer sends, without verifying it.
    AnyStateCounts => "any_state_counts",
    /// A sealed member accepts any wrapping keys that a peer sends, without verifying them.
    AnyKeysOpen => "any_keys_open",
    /// Any membership change from the leader is accepted without validation.
    AnyMembershipCounts => "any_membership_counts",
    /// A restore ignores recorded purges, so purged keys come back.
    PurgedComesBack => "purged_comes_back",
    /// A duplicate usage report is counted twice.
    ReportsCountTwice => "reports_count_twice",
    /// A notification is recorded as delivered before it is sent.
    NotedBeforeTold => "noted_before_told",
    /// A rekey switches to the new shares before all of them are proven.
    SwitchesEarly => "switches_early",
    /// A rewrap skips all records after the first page of a table.
    RewrapsOnePage => "rewraps_one_page",
    /// A share's signature does not cover the intent, so a drill signature authorizes any action.
    IntentUnsigned => "intent_unsigned",
    /// A recovery does not wait for its public delay.
    RecoversAtOnce => "recovers_at_once",
    /// A reserved block of key uses is counted as one use.
    BlocksCountOnce => "blocks_count_once",
    /// A member signs its erasure receipt before it has erased its files.
    AttestsBeforeErasing => "attests_before_erasing",
    /// An erasure pass misses the changes that are synced while it copies the state.
    RewriteMissesChanges => "rewrite_misses_changes",
    /// A key that is locked against export becomes exportable through its policy or a restore.
    ExportLockIgnored => "export_lock_ignored",
    /// The job that rotates keys ends soon after the node starts.
    JobEnds => "job_ends",
    /// A node's view misses a change of a binding's restriction, because the role and the scope are the same.
    StaleRestriction => "stale_restriction",
    /// The bindings of a replaced access policy stay in force.
    ReplacedPolicyStays => "replaced_policy_stays",
    /// A node that starts or installs a snapshot does not load the revocations of logins.
    LoginRevocationsNotLoaded => "login_revocations_not_loaded",
    /// The index of objects keeps the entries of former attributes and of destroyed objects.
    StaleObjectIndex => "stale_object_index",
    /// No command is refused over the name of an object.
    TakenNameAccepted => "taken_name_accepted",
    /// An object that becomes visible again keeps a name that another one has taken.
    ReturnKeepsTakenName => "return_keeps_taken_name",
    /// A hidden object cannot return while another one has its name.
    TakenNameBlocksReturn => "taken_name_blocks_return",
    /// A restore drops the name of a returning object before it has hidden the name's holder.
    RestoreDropsNamesEarly => "restore_drops_names_early",
    /// An import can take the earlier identifier of a hidden object.
    HidingFreesIdentifier => "hiding_frees_identifier",
    /// The deletion of an object in service is not recorded for the alarm.
    DeletionRaisesNoAlarm => "deletion_raises_no_alarm",
    /// A command runs although its caller has not accepted its consequences.
    AcceptsAnything => "accepts_anything",
    /// A role suggestion keeps only the rights that were used recently.
    SuggestOnlyRecent => "suggest_only_recent",
    /// The calendar leaves out the credentials that no client has presented.
    IgnoreUnusedCredentials => "ignore_unused_credentials",
    /// Only the first check of a `WatchKeys` stream waits for a read barrier.
    WatchSkipsBarrier => "watch_skips_barrier",
    /// A watch does not notice that a key or a version has changed.
    WatchMissesKeys => "watch_misses_keys",
    /// A watch does not notice that a binding of its caller was removed or narrowed.
    WatchMissesBindings => "watch_misses_bindings",
    /// A watch does not notice that a binding of its caller has expired.
    WatchMissesExpiry => "watch_misses_expiry",
    /// A watch confirms branch keys as long as the primary version has the same number.
    WatchIgnoresFingerprint => "watch_ignores_fingerprint",
    /// A caller that may only encrypt gets derived branch keys.
    DerivesWithoutDecrypt => "derives_without_decrypt",
    /// Writers index under a new version before every client can have it.
    IndexesAtOnce => "indexes_at_once",
    /// A leader outside the preferred site never transfers its leadership there.
    IgnoresPreferredSite => "ignores_preferred_site",
    /// The forecast for the loss of a site counts on voters that are down.
    ForecastCountsDownVoters => "forecast_counts_down_voters",
    /// Nodes ignore the witnesses in the replicated state, and so give them the wrapping keys.
    WitnessGetsKeys => "witness_gets_keys",
    /// An increment whose upload has failed counts as uploaded.
    SkipsFailedIncrement => "skips_failed_increment",
    /// An increment whose upload has failed is built again, although the bucket may have stored it.
    RebuildsFailedIncrement => "rebuilds_failed_increment",
    /// Clearing a promotion claim also clears any later claim.
    ClearsAnyClaim => "clears_any_claim",
    /// A node with a join token founds a cluster with the other initial members.
    JoinerFoundsCluster => "joiner_founds_cluster",
    /// The leader changes the members without checking again who is unsealed and which sites can be lost.
    LeaderSkipsChecks => "leader_skips_checks",
    /// The state machine trusts the checks that a handler made when a command was requested.
    TrustsOldChecks => "trusts_old_checks",
}

impl Mutant {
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
