use super::*;
use crate::audit::caller_credential::{CallerCredential, CredentialId};
use crate::ids::TokenId;
use uuid::Uuid;

fn encrypted() -> DataPlaneRecord {
    DataPlaneRecord {
        at_ms: 1_798_761_600_123,
        index: 4_711,
        principal: PrincipalId(Uuid::from_u128(0x11)),
        operation: Operation::Encrypt,
        key: Some(KeyId(Uuid::from_u128(0x22))),
        version: Some(3),
        verdict: AuditOutcome::Ok,
        reason: None,
        request: Some(RequestId(Uuid::from_u128(0x33))),
        bytes: 65_536,
        details: OptionalAuditFields::default(),
    }
}

fn refused() -> DataPlaneRecord {
    DataPlaneRecord {
        principal: PrincipalId::NOBODY,
        operation: Operation::Decrypt,
        key: None,
        version: None,
        verdict: AuditOutcome::Refused,
        reason: Some("UNAUTHENTICATED".into()),
        request: None,
        ..encrypted()
    }
}

fn with_all_details() -> DataPlaneRecord {
    let details = OptionalAuditFields {
        source: Some("2001:db8::7".parse().unwrap()),
        instance: Some(crate::ids::InstanceId(Uuid::from_u128(0x44))),
        recipient: Some(5),
        ..OptionalAuditFields::default()
    };
    DataPlaneRecord { details, ..refused() }
}

fn from_ipv4() -> DataPlaneRecord {
    let source = Some([192, 0, 2, 7].into());
    DataPlaneRecord {
        details: OptionalAuditFields { source, ..OptionalAuditFields::default() },
        ..encrypted()
    }
}

fn by_token() -> DataPlaneRecord {
    let mut record = encrypted();
    record.details.credential = Some(CredentialId::Token(TokenId(Uuid::from_u128(0x55))).into());
    record
}

/// A record with all optional fields, in which every text is `text`.
fn by_session(text: &str) -> DataPlaneRecord {
    let (id, session) = (CredentialId::Named(text.into()), Some(TokenId(Uuid::from_u128(0x66))));
    let mut record = with_all_details();
    record.details.credential = Some(CallerCredential { id, subject: Some(text.into()), session });
    record.details.correlation_id = Some(text.into());
    record
}

fn of_front_end(mut record: DataPlaneRecord, operation: &str) -> DataPlaneRecord {
    record.details.client_operation = Some(operation.to_owned().into());
    record
}

/// Encodes the initial chain hash followed by the records of `uses`.
fn chained(uses: &[DataPlaneRecord]) -> (Vec<u8>, HashChainPosition) {
    let mut position = HashChainPosition::START;
    let mut bytes = position.head.to_vec();
    uses.iter().for_each(|recorded| append_frame(&mut bytes, &mut position, recorded));
    (bytes, position)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn records_round_trip_in_order() {
    let all = Operation::ALL.into_iter().flat_map(|operation| {
        AuditOutcome::ALL.map(|verdict| DataPlaneRecord { operation, verdict, ..encrypted() })
    });
    let uses: Vec<DataPlaneRecord> = all
        .chain([refused(), with_all_details(), from_ipv4(), by_token(), by_session("é")])
        .chain([encrypted(), by_session("ab")].map(|it| of_front_end(it, "transit:Encrypt")))
        .collect();
    let (bytes, end) = chained(&uses);
    let mut at = 0;
    for (seq, expected) in (0..).zip(&uses) {
        let frame = read_frame(&bytes[at..]).unwrap();
        assert_eq!((frame.seq, &frame.recorded), (seq, expected));
        at += frame.bytes;
        assert_eq!(bytes[at..at + LINK_BYTES], frame.link);
    }
    assert_eq!(bytes[at..], end.head);
    assert_eq!(end.next_seq, uses.len() as u64);
}

#[test]
fn a_refused_call_has_a_name_and_a_reason() {
    let reason = Some(DataPlaneRecord::reason_of("DisableKey", "PERMISSION_DENIED").into());
    let call = DataPlaneRecord { operation: Operation::Call, reason, ..refused() };
    assert_eq!(call.names(), ("DisableKey", Some("PERMISSION_DENIED")));
    let (bytes, _) = chained(std::slice::from_ref(&call));
    assert_eq!(read_frame(&bytes).unwrap().recorded, call);
    assert_eq!(refused().names(), ("Decrypt", Some("UNAUTHENTICATED")));
    assert_eq!(encrypted().names(), ("Encrypt", None));
}

#[test]
fn every_changed_bit_and_every_cut_is_found() {
    let (bytes, _) = chained(&[by_session("ab")]);
    for bit in 0..bytes.len() * 8 {
        let mut bad = bytes.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        assert!(read_frame(&bad).is_err(), "bit {bit}");
    }
    for len in 0..bytes.len() {
        assert_eq!(read_frame(&bytes[..len]), Err(JournalFrameError::Short), "{len} bytes");
    }
}

#[test]
fn a_long_reason_is_cut() {
    let text = "R".repeat(1_000);
    let long = DataPlaneRecord { reason: Some(text.clone().into()), ..by_session(&text) };
    let (bytes, _) = chained(&[of_front_end(long, &text)]);
    assert_eq!(bytes.len(), LINK_BYTES + MAX_JOURNAL_FRAME_BYTES);
    assert_eq!(read_frame(&bytes).unwrap().recorded.reason, Some("R".repeat(64).into()));
}

/// Pins the on-disk format: changing these bytes changes the format. The expected hashes come from an independent
/// BLAKE3 implementation.
#[test]
fn the_form_is_golden() {
    let (bytes, _) = chained(&[encrypted(), refused()]);
    let first = LINK_BYTES + MIN_JOURNAL_FRAME_BYTES;
    assert_eq!(
        hex(&bytes[LINK_BYTES..first]),
        concat!(
            "5600",
            "0000000000000000",
            "7bd48bcea2010000",
            "6712000000000000",
            "0000010000000000",
            "03000000",
            "0101",
            "00000000000000000000000000000011",
            "00000000000000000000000000000022",
            "00000000000000000000000000000033",
            "befdf5830feffae9868a47def5d874ae2e6e34979e2a1cfab350fb3a061c5f31",
        )
    );
    assert_eq!(
        hex(&bytes[first..]),
        concat!(
            "6500",
            "0100000000000000",
            "7bd48bcea2010000",
            "6712000000000000",
            "0000010000000000",
            "00000000",
            "0202",
            "00000000000000000000000000000000",
            "00000000000000000000000000000000",
            "00000000000000000000000000000000",
            "554e41555448454e54494341544544",
            "97dcb6a45116e9cd0bb0f1c535da2f5568904e6e09f6e0abea44e951f9223838",
        )
    );
}

#[test]
fn optional_fields_are_golden() {
    let fields = |recorded: DataPlaneRecord| {
        let (bytes, _) = chained(&[recorded]);
        let frame = &bytes[LINK_BYTES..bytes.len() - LINK_BYTES];
        [&frame[..2], &frame[39..40], &frame[88..]].map(hex)
    };
    assert_eq!(fields(from_ipv4()), ["5a00", "11", "c0000207"]);
    let all = concat!(
        "20010db8000000000000000000000007",
        "00000000000000000000000000000044",
        "05000000",
        "554e41555448454e54494341544544",
    );
    assert_eq!(fields(with_all_details()), ["8900", "e2", all]);
    assert_eq!(fields(by_token()), ["6700", "05", "0000000000000000000000000000000055"]);
    let [length, flags, rest] = fields(by_session("ab"));
    assert_eq!([length, flags], ["a600", "ee"]);
    let session =
        concat!("07", "02006162", "02006162", "00000000000000000000000000000066", "02006162");
    assert_eq!(rest, [&all[..72], session, &all[72..]].concat());
    let labelled = of_front_end(from_ipv4(), "ab");
    assert_eq!(chained(std::slice::from_ref(&labelled)).0[LINK_BYTES + 38], 0x81);
    assert_eq!(fields(labelled), ["5e00", "11", "c000020702006162"]);
}

#[test]
fn the_clients_operation_is_hashed_and_can_be_searched_like_the_action() {
    let (bytes, end) = chained(&[of_front_end(encrypted(), "aws-kms:ReEncrypt")]);
    let (chain, frame) = (search::JournalId { node: 1, worker: 1 }, read_frame(&bytes).unwrap());
    let record =
        search::AuditSearchRecord::of_use(chain, HashChainPosition::START.head, frame.clone());
    assert_eq!(record.recompute_hash(), Some(end.head));
    let about = record.about.clone().map(|about| about.and("client_operation", "aws-kms:Encrypt"));
    let changed = search::AuditSearchRecord { about, ..record.clone() };
    assert_ne!(changed.recompute_hash(), Some(end.head));
    for (action, is_found) in
        [("Encrypt", true), ("aws-kms:reencrypt", true), ("aws-kms:Encrypt", false)]
    {
        let query = search::AuditSearchQuery {
            from_ms: 0,
            before_ms: u64::MAX,
            principal: None,
            key: None,
            action: Some(action.to_owned()),
            limit: 1,
            anchors: None,
            call: None,
        };
        assert_eq!(
            [query.wants_use(&frame), query.wants_record(&record)],
            [is_found; 2],
            "{action}"
        );
    }
}

#[test]
fn the_hash_of_an_exported_record_covers_its_source() {
    let (bytes, end) = chained(&[from_ipv4()]);
    let chain = search::JournalId { node: 1, worker: 1 };
    let record = search::AuditSearchRecord::of_use(
        chain,
        HashChainPosition::START.head,
        read_frame(&bytes).unwrap(),
    );
    assert_eq!(record.recompute_hash(), Some(end.head));
    for (name, value) in [("source", "192.0.2.8"), ("source", "unknown"), ("added", "1")] {
        let about = record.about.clone().map(|about| about.and(name, value));
        let changed = search::AuditSearchRecord { about, ..record.clone() };
        assert_ne!(changed.recompute_hash(), Some(end.head), "{name}={value}");
    }
    assert_ne!(
        search::AuditSearchRecord { about: None, ..record }.recompute_hash(),
        Some(end.head)
    );
}

#[test]
fn the_hash_of_an_exported_record_covers_its_credential_even_if_that_was_truncated() {
    let chain = search::JournalId { node: 1, worker: 1 };
    for recorded in [by_token(), by_session("ab"), by_session(&"€".repeat(300))] {
        let (bytes, end) = chained(&[recorded]);
        let (prev, frame) = (HashChainPosition::START.head, read_frame(&bytes).unwrap());
        let record = search::AuditSearchRecord::of_use(chain, prev, frame);
        assert_eq!(record.recompute_hash(), Some(end.head));
        let about = record.about.clone().unwrap();
        for (name, value) in &about.0 {
            let about = Some(about.clone().and(name, format!("{value}€")));
            let changed = search::AuditSearchRecord { about, ..record.clone() };
            assert_ne!(changed.recompute_hash(), Some(end.head), "{name}");
        }
    }
}
