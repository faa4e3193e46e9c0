//! Targets for ciphertexts, signatures and encrypted streams.

use conclave_client::stream::{self, DataKey};
use conclave_formats::ciphertext::message::MessageHeader;
use conclave_formats::ciphertext::{self, Envelope};
use conclave_formats::public_value;
use conclave_formats::signature::{SavedSignature, SignatureText, parse_digest};
use conclave_formats::stream::StreamHeader;
use conclave_formats::text::{InputText, alteration, may_have_line_ends};

const DATA_KEY: [u8; 32] = [7; 32];

/// Envelopes as bytes, as text and as people save them; and signatures as text.
pub fn envelopes(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let _ = (Envelope::from_text(&text), parse_digest(&text));
    let _ = ciphertext::local::find_in_text(input);
    if let Ok(message) = ciphertext::local::LocalMessage::decode(input) {
        assert_eq!(message.encode(), input);
    }
    if let Ok((MessageHeader::Derived(header), rest)) = MessageHeader::split(input) {
        assert_eq!([&header.encode()[..], rest].concat(), input);
    }
    let _ = ciphertext::inspect::inspect(input);
    if let Ok(envelope) = Envelope::decode(input) {
        assert_eq!(envelope.encode(), input);
        assert_eq!(Envelope::from_text(&envelope.to_text()), Ok(envelope));
    }
    let signature = SignatureText::find(&InputText::decode(input));
    ciphertext::find(input).is_ok_and(|bytes| Envelope::decode(&bytes).is_ok())
        || matches!(signature, Ok(Some(_)))
}

/// Signatures, public keys and public-key ciphertexts in hex or base64, and binary files that were treated as text.
pub fn saved_values(input: &[u8]) -> bool {
    let _ = (alteration(input, b"CNCLBACK"), may_have_line_ends(input));
    let _ = InputText::decode(input).decode_whole();
    let signature = SavedSignature::find(input).ok().flatten().map(|found| found.bytes);
    assert!(signature.as_deref().is_none_or(public_value::is_signature));
    let others = [public_value::ciphertext(input), public_value::peer_key(input)];
    signature.is_some() || others.iter().any(|found| matches!(found, Ok(Some(_))))
}

/// A stream's header and chunks. The chunks also serve as a plaintext, whose stream must not decrypt once it is cut short.
pub fn streams(mut input: &[u8]) -> bool {
    let Ok(header) = StreamHeader::read_from(&mut input) else { return false };
    assert!(stream::decrypt(&header, &DATA_KEY, b"", input, Vec::new()).is_err());
    let key = DataKey {
        plain: DATA_KEY.to_vec().into(),
        wrapped: header.wrapped_data_key,
        key_id: header.key_id,
    };
    let (mut encrypted, mut decrypted) = (Vec::new(), Vec::new());
    stream::encrypt(&key, b"", input, &mut encrypted).unwrap();
    let mut chunks = &encrypted[..];
    let header = StreamHeader::read_from(&mut chunks).unwrap();
    stream::decrypt(&header, &DATA_KEY, b"", chunks, &mut decrypted).unwrap();
    assert_eq!(decrypted, input);
    assert!(
        stream::decrypt(&header, &DATA_KEY, b"", &chunks[..chunks.len() - 1], Vec::new()).is_err()
    );
    true
}
