use conclave_api::testing::{
    FakeCluster, FakeJournal, ManualClock, START_MS, TestCaller, reason, request_id as fresh_id,
};
use conclave_core::audit::journal::{DataPlaneRecord, Operation};
use conclave_core::ids::PrincipalId;
use conclave_core::mutants::Mutant;
use conclave_formats::ciphertext::Envelope;
use conclave_proto::v1;
use conclave_service::audit::journal_writer::{
    AuditDraft, DataPlaneLogWriter, REQUEST_ID, Unaudited,
};
use conclave_service::error::ApiError;
use conclave_service::health::readiness::NotReady;
use futures::future::{join_all, poll_immediate};
use std::sync::Arc;
use uuid::Uuid;

const SECRET: &[u8] = b"what nobody may read in a record";

fn journal(cluster: &FakeCluster) -> &FakeJournal {
    &cluster.nodes[0].journal
}

fn encrypt(plaintext: &[u8]) -> v1::EncryptRequest {
    let plaintext = plaintext.to_vec();
    v1::EncryptRequest { key: "orders".to_owned(), plaintext, ..Default::default() }
}

/// A summary of an audit record: operation, verdict, reason, whether it has a key, version and byte count.
type AuditRecordSummary = (&'static str, &'static str, String, bool, Option<u32>, u64);

fn told(recorded: &DataPlaneRecord) -> AuditRecordSummary {
    (
        recorded.operation.as_str(),
        recorded.verdict.as_str(),
        recorded.reason.clone().unwrap_or_default().into_owned(),
        recorded.key.is_some(),
        recorded.version,
        recorded.bytes,
    )
}

#[tokio::test]
async fn every_operation_leaves_one_record() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    let made = admin.encrypt(encrypt(SECRET)).await.unwrap().ciphertext;
    let size = made.len() as u64;
    admin.decrypt_bytes(&made).await.unwrap();
    let ask = v1::GenerateDataKeyRequest { key: "orders".to_owned(), ..Default::default() };
    admin.generate_data_key(ask).await.unwrap();
    admin.random(v1::RandomRequest { bytes: 7 }).await.unwrap();
    let records = journal(&cluster).take();
    let ok = |name, known: Option<u32>, bytes| -> AuditRecordSummary {
        (name, "ok", String::new(), known.is_some(), known, bytes)
    };
    let expected = [
        ok("Encrypt", Some(1), SECRET.len() as u64),
        ok("Decrypt", Some(1), size),
        ok("GenerateDataKey", Some(1), 32),
        ok("Random", None, 7),
    ];
    assert_eq!(records.iter().map(told).collect::<Vec<_>>(), expected);
    for recorded in &records {
        assert_ne!(recorded.principal, PrincipalId::NOBODY);
        assert_eq!(recorded.index, cluster.index());
        assert_eq!(recorded.at_ms, START_MS);
        assert_eq!(recorded.request, None);
    }
}

#[tokio::test]
async fn refused_and_failed_calls_are_recorded_with_who_asked() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    let made = admin.encrypt(encrypt(SECRET)).await.unwrap().ciphertext;
    let version = Envelope::decode(&made).unwrap().version;
    let mut changed = made.clone();
    *changed.last_mut().unwrap() ^= 1;
    let colleague = admin.colleague("carl", "").await;
    let nobody = TestCaller::nobody(&cluster.nodes[0]);
    let wrong = TestCaller::with_token(&cluster.nodes[0], "no token");
    let early = admin.clone().with_metadata("grpc-timeout", "soon");
    journal(&cluster).take();

    let _ = nobody.encrypt(encrypt(SECRET)).await.unwrap_err();
    let _ = wrong.decrypt_bytes(&made).await.unwrap_err();
    let _ = colleague.encrypt(encrypt(SECRET)).await.unwrap_err();
    let _ = early.random(v1::RandomRequest { bytes: 1 }).await.unwrap_err();
    let _ = admin.decrypt_bytes(&changed).await.unwrap_err();
    let _ = admin.encrypt_bytes("nothing", b"").await.unwrap_err();
    admin.disable_key(TestCaller::of_key("orders")).await.unwrap();
    let _ = admin.decrypt_bytes(&made).await.unwrap_err();
    cluster.quorum.store(false, std::sync::atomic::Ordering::SeqCst);
    let _ = admin.encrypt(encrypt(b"")).await.unwrap_err();

    let records = journal(&cluster).take();
    let (long, cipher) = (SECRET.len() as u64, made.len() as u64);
    let expected: [AuditRecordSummary; 8] = [
        ("Encrypt", "refused", "UNAUTHENTICATED".into(), false, None, long),
        ("Decrypt", "refused", "UNAUTHENTICATED".into(), false, None, cipher),
        ("Encrypt", "refused", "PERMISSION_DENIED".into(), true, None, long),
        ("Random", "refused", "INVALID_ARGUMENT".into(), false, None, 1),
        ("Decrypt", "refused", "CIPHERTEXT_INVALID".into(), true, Some(version), cipher),
        ("Encrypt", "refused", "NOT_FOUND".into(), false, None, 0),
        ("Decrypt", "refused", "KEY_STATE".into(), true, Some(version), cipher),
        ("Encrypt", "failed", "NO_QUORUM".into(), false, None, 0),
    ];
    assert_eq!(records.iter().map(told).collect::<Vec<_>>(), expected);
    let known: Vec<_> = records.iter().map(|it| it.principal != PrincipalId::NOBODY).collect();
    assert_eq!(known, [false, false, true, false, true, true, true, true]);
    assert_ne!(records[2].principal, records[4].principal);
}

/// Audit records must not contain the plaintext, the ciphertext or a credential.
#[tokio::test]
async fn no_record_holds_a_plaintext() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    let made = admin.encrypt(encrypt(SECRET)).await.unwrap().ciphertext;
    admin.decrypt_bytes(&made).await.unwrap();
    let mut position = conclave_core::audit::journal::HashChainPosition::START;
    let mut bytes = position.head.to_vec();
    for recorded in journal(&cluster).take() {
        conclave_core::audit::journal::append_frame(&mut bytes, &mut position, &recorded);
    }
    for secret in [&SECRET[..8], &made[made.len() - 16..]] {
        assert!(!bytes.windows(secret.len()).any(|window| window == secret));
    }
}

#[tokio::test]
async fn a_request_id_of_the_caller_is_recorded() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let id = fresh_id();
    let ask = v1::RandomRequest { bytes: 1 };
    admin.clone().with_metadata(REQUEST_ID, &id).random(ask).await.unwrap();
    let given = journal(&cluster).take()[0].request.unwrap();
    assert_eq!(given.to_string(), id);
    let wrong = admin.with_metadata(REQUEST_ID, "7").random(ask).await.unwrap_err();
    assert_eq!(reason(&wrong), "INVALID_ARGUMENT");
    assert_eq!(journal(&cluster).take()[0].request, None);
}

#[tokio::test]
async fn without_a_journal_nothing_is_answered_and_the_node_says_so() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    let made = admin.encrypt(encrypt(SECRET)).await.unwrap().ciphertext;
    let services = cluster.nodes[0].services();
    journal(&cluster).set_blocked(true);
    assert_eq!(reason(&admin.encrypt(encrypt(SECRET)).await.unwrap_err()), "AUDIT_BLOCKED");
    assert_eq!(reason(&admin.decrypt_bytes(&made).await.unwrap_err()), "AUDIT_BLOCKED");
    let nobody = TestCaller::nobody(&cluster.nodes[0]);
    let refused = nobody.encrypt(encrypt(SECRET)).await.unwrap_err();
    assert_eq!(
        (reason(&refused), refused.code()),
        ("AUDIT_BLOCKED".into(), tonic::Code::Unavailable)
    );
    assert_eq!(services.readiness().await, Err(NotReady::AuditBlocked));
    // Key management still works, because it does not use the data-plane audit log.
    admin.disable_key(TestCaller::of_key("orders")).await.unwrap();
    admin.enable_key(TestCaller::of_key("orders")).await.unwrap();

    journal(&cluster).set_blocked(false);
    assert_eq!(services.readiness().await, Ok(()));
    assert_eq!(admin.decrypt_bytes(&made).await.unwrap(), SECRET);
}

/// Many calls on one runtime pass their read barrier together and must share one audit log write.
#[tokio::test]
async fn calls_of_one_turn_share_a_write() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    cluster.nodes[0].barriers_open.send_replace(false);
    let calls: Vec<_> = (0..20)
        .map(|_| {
            let admin = admin.clone();
            tokio::spawn(async move { admin.encrypt(encrypt(SECRET)).await.map(drop) })
        })
        .collect();
    tokio::task::yield_now().await;
    assert_eq!(journal(&cluster).take_writes(), [] as [usize; 0]);
    cluster.nodes[0].barriers_open.send_replace(true);
    for call in join_all(calls).await {
        call.unwrap().unwrap();
    }
    assert_eq!(journal(&cluster).take_writes(), [20]);
    admin.encrypt(encrypt(SECRET)).await.unwrap();
    assert_eq!(journal(&cluster).take_writes(), [1]);
}

/// If the call that started a batch is cancelled, the records of the other calls are still written, and so is the
/// cancelled call's own record.
#[tokio::test]
async fn a_batch_is_written_when_its_first_caller_goes_away() {
    let file = Arc::new(FakeJournal::default());
    let audit_writer = DataPlaneLogWriter::new(file.clone(), None, Arc::default(), Arc::default());
    let recorded = || AuditDraft::new(Operation::Random, 1).recorded;
    let mut first = Box::pin(audit_writer.record(recorded()));
    let mut second = Box::pin(audit_writer.record(recorded()));
    assert_eq!(poll_immediate(&mut first).await, None);
    assert_eq!(poll_immediate(&mut second).await, None);
    assert_eq!(file.take_writes(), [] as [usize; 0]);
    drop(first);
    assert_eq!(file.take_writes(), [2]);
    assert_eq!(second.await, Ok(()));
}

/// Any client can cause unlimited refusals, so their records must not displace those of real key uses.
#[tokio::test]
async fn refused_callers_are_recorded_in_a_separate_journal() {
    let [uses, refusals] = [(), ()].map(|()| Arc::new(FakeJournal::default()));
    let audit_writer = DataPlaneLogWriter::new(
        uses.clone(),
        Some(refusals.clone()),
        Arc::default(),
        Arc::default(),
    );
    let clock = ManualClock::at(START_MS);
    for (reason, is_judged, counts) in [
        (conclave_formats::Reason::Unauthenticated, true, [0, 1]),
        (conclave_formats::Reason::InvalidArgument, false, [0, 1]),
        (conclave_formats::Reason::KeyState, true, [1, 0]),
    ] {
        let outcome: Result<Unaudited<()>, _> = Err(ApiError::new(reason, "no", "go away"));
        let mut draft = AuditDraft::new(Operation::Encrypt, 1);
        draft.by(PrincipalId(Uuid::from_u128(1)));
        draft.set_view_index(is_judged.into());
        let ended = draft.ends(&clock, outcome);
        audit_writer.outcome(ended).await.unwrap_err();
        assert_eq!([uses.take().len(), refusals.take().len()], counts, "{reason:?}");
    }
    refusals.take_writes();
    let refused = || {
        let error = ApiError::new(conclave_formats::Reason::Unauthenticated, "no", "go away");
        let outcome: Result<Unaudited<()>, _> = Err(error);
        audit_writer.outcome(AuditDraft::new(Operation::Encrypt, 1).ends(&clock, outcome))
    };
    join_all((0..5).map(|_| refused())).await;
    assert_eq!(refusals.take_writes(), [5], "the items of a refused batch share a write");
}

/// Returns true if every response was sent only after its audit record was written.
async fn records_come_first() -> bool {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    journal(&cluster).take();
    for _ in 0..3 {
        admin.encrypt(encrypt(SECRET)).await.unwrap();
        if journal(&cluster).take().len() != 1 {
            return false;
        }
    }
    true
}

#[tokio::test]
async fn no_answer_comes_before_its_record() {
    assert!(records_come_first().await);
}

#[cfg(debug_assertions)]
#[test]
fn the_mutant_that_responds_before_the_record_is_caught() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let first = conclave_core::mutants::with(Mutant::AnswerBeforeJournal, || {
        runtime().block_on(records_come_first())
    });
    assert!(!first);
}
