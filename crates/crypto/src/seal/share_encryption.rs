//! Encrypting a share to its custodian's age key, so that nobody at the terminal sees it.
#![allow(
    deprecated,
    reason = "age prefers post-quantum recipients, but custodians have X25519 keys"
)]

use age::x25519::Recipient;
use conclave_formats::share_text::ShareText;
use conclave_formats::wiping_stack;

/// An error from encrypting a share to an age recipient.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShareEncryptionError {
    /// The string is not an age X25519 recipient.
    #[error(
        "unsupported age recipient; use a public key from `age-keygen`, which begins with `age1` (plugin, SSH and \
         passphrase recipients are not supported)"
    )]
    Recipient,
    /// The age library returned an error.
    #[error("age could not encrypt the share; try again")]
    Encrypt,
}

/// Validates an age recipient, so that a typo is detected before the root key is generated.
pub fn check_recipient(recipient: &str) -> Result<(), ShareEncryptionError> {
    parse(recipient).map(|_| ())
}

/// Encrypts a share's text format to an `age1…` recipient, and returns an ASCII-armored age file.
pub fn encrypt_share_to(
    recipient: &str,
    share: &ShareText,
) -> Result<String, ShareEncryptionError> {
    let recipient = parse(recipient)?;
    wiping_stack(|| age::encrypt_and_armor(&recipient, share.encode().as_bytes()))
        .map_err(|_| ShareEncryptionError::Encrypt)
}

fn parse(recipient: &str) -> Result<Recipient, ShareEncryptionError> {
    // Bech32 may be written in upper case, which age itself does not accept.
    recipient.trim_ascii().to_ascii_lowercase().parse().map_err(|_| ShareEncryptionError::Recipient)
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_formats::share_text::ShareHeader;

    fn share() -> ShareText {
        let header =
            ShareHeader { keyspace8: [1, 2, 3, 4], epoch: 1, index: 2, shares: 5, threshold: 3 };
        let mut bytes = [7; 33];
        bytes[0] = 2;
        ShareText::new(header, &bytes).unwrap()
    }

    #[test]
    fn the_custodian_and_nobody_else_reads_the_share() {
        let identity = age::x25519::Identity::generate();
        let file = encrypt_share_to(&identity.to_public().to_string(), &share()).unwrap();
        assert!(file.starts_with("-----BEGIN AGE ENCRYPTED FILE-----"));
        assert_eq!(age::decrypt(&identity, file.as_bytes()).unwrap(), share().encode().as_bytes());
        assert_eq!(check_recipient(&identity.to_public().to_string().to_uppercase()), Ok(()));
        let other = age::x25519::Identity::generate();
        assert!(age::decrypt(&other, file.as_bytes()).is_err());
    }

    #[test]
    fn other_recipients_are_refused() {
        let damaged = {
            let mut text = age::x25519::Identity::generate().to_public().to_string();
            let last = text.pop().unwrap();
            text.push(if last == 'q' { 'p' } else { 'q' });
            text
        };
        let ssh =
            "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFgbhKpS2Hv0uJ7VWlNbmSvj3AYhhqfYnDd6bkhzrVbL";
        for recipient in ["", "age1", "age1yubikey1qqqq", ssh, &damaged] {
            assert_eq!(
                check_recipient(recipient),
                Err(ShareEncryptionError::Recipient),
                "{recipient}"
            );
        }
    }
}
