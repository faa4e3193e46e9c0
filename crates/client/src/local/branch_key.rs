//! Encrypts and decrypts messages under one branch key.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use conclave_formats::ciphertext::local::{
    BODY_OFFSET, BRANCH_KEY_LEN, LocalMessage, MessageKeys, SALT_LEN, WRAPPED_KEY_LEN,
};

use crate::error::Error;
use crate::error_reason::Reason;

pub(super) struct BranchKey {
    keys: MessageKeys,
    wrapped: [u8; WRAPPED_KEY_LEN],
}

impl BranchKey {
    pub(super) fn new(plaintext: &[u8], wrapped: &[u8]) -> Result<Self, Error> {
        let wrapped = wrapped.try_into().ok().filter(|_| plaintext.len() == BRANCH_KEY_LEN);
        let wrapped =
            wrapped.ok_or_else(|| invalid_message("the branch key has the wrong length"))?;
        Ok(Self { keys: MessageKeys::new(plaintext), wrapped })
    }

    pub(super) fn encrypt(&self, plaintext: &[u8], record_id: &[u8]) -> Result<Vec<u8>, Error> {
        // A generator in this process would repeat its output in a fork or in a cloned virtual machine.
        let mut salt = [0; SALT_LEN];
        getrandom::fill(&mut salt).map_err(|error| {
            Error::new(
                Reason::LocalFile,
                format!("the operating system gives no random bytes: {error}"),
                "allow the system call getrandom",
            )
        })?;
        Ok(self.encrypt_with_salt(&salt, plaintext, record_id))
    }

    fn encrypt_with_salt(
        &self,
        salt: &[u8; SALT_LEN],
        plaintext: &[u8],
        record_id: &[u8],
    ) -> Vec<u8> {
        let mut message =
            LocalMessage { wrapped_key: &self.wrapped, salt, body_and_tag: plaintext }.encode();
        let (cipher, nonce) = self.cipher(salt);
        let tag = cipher.seal_in_place_separate_tag(
            nonce,
            Aad::from(record_id),
            &mut message[BODY_OFFSET..],
        );
        message
            .extend_from_slice(tag.expect("the plaintext is within the cipher's limit").as_ref());
        message
    }

    pub(super) fn decrypt(
        &self,
        message: &LocalMessage<'_>,
        record_id: &[u8],
    ) -> Result<Vec<u8>, Error> {
        let ((cipher, nonce), mut bytes) =
            (self.cipher(message.salt), message.body_and_tag.to_vec());
        let opened = cipher.open_in_place(nonce, Aad::from(record_id), &mut bytes);
        let length = opened
            .map_err(|_| invalid_message("the message or its record ID failed authentication"))?
            .len();
        bytes.truncate(length);
        Ok(bytes)
    }

    fn cipher(&self, salt: &[u8; SALT_LEN]) -> (LessSafeKey, Nonce) {
        let (key, nonce) = self.keys.derive(salt);
        let key = UnboundKey::new(&AES_256_GCM, &*key).expect("the key has 32 bytes");
        (LessSafeKey::new(key), Nonce::assume_unique_for_key(nonce))
    }
}

pub(super) fn invalid_message(problem: impl ToString) -> Error {
    let next = "pass the whole message unchanged, with the record ID that was used to encrypt it";
    Error::new(Reason::CiphertextInvalid, problem.to_string(), next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_test_vectors_hold() {
        let text = include_str!("../../../formats/tests/vectors/local-message.txt");
        let hex =
            |line: &str| Some(aws_lc_rs::test::from_hex(line.split_once('=')?.1.trim()).unwrap());
        let values: Vec<_> =
            text.lines().filter(|it| !it.starts_with('#')).filter_map(hex).collect();
        assert_eq!(values.len(), 3 * 7);
        for [branch_key, wrapped, salt, _, record_id, plaintext, message] in values.as_chunks().0 {
            let key = BranchKey::new(branch_key, wrapped).unwrap();
            assert_eq!(
                key.encrypt_with_salt(salt[..].try_into().unwrap(), plaintext, record_id),
                *message
            );
            let parsed = LocalMessage::decode(message).unwrap();
            assert_eq!(key.decrypt(&parsed, record_id).unwrap(), *plaintext);
            assert!(key.decrypt(&parsed, b"another").is_err());
            for end in 0..message.len() {
                assert!(
                    !LocalMessage::decode(&message[..end])
                        .is_ok_and(|it| key.decrypt(&it, record_id).is_ok())
                );
            }
        }
    }
}
