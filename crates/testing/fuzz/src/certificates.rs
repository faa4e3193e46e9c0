//! Certificate chains, and what certificate requests are made from.

use conclave_crypto::key_pair::der;
use conclave_crypto::x509::chain::Certificates;
use conclave_crypto::x509::request::RequestContent;
use conclave_formats::Algorithm;

/// Reads the input as a chain, as a template, and as a subject followed by one alternative name on each line.
pub fn certificates(input: &[u8]) -> bool {
    let public_key = der::public_key(Algorithm::Ed25519, &[9; 32]);
    let chain = Certificates::read(input).map(|found| {
        let again = Certificates::read(found.pem().as_bytes()).expect("written PEM can be read");
        assert_eq!(again.chain_of(&public_key), found.chain_of(&public_key));
    });
    let text = String::from_utf8_lossy(input);
    let mut lines = text.lines().map(str::to_owned);
    let named = RequestContent::new(&lines.next().unwrap_or_default(), &Vec::from_iter(lines));
    let request = named.or_else(|_| RequestContent::from_template(input));
    request.is_ok_and(|it| it.to_sign(Algorithm::Ed25519, &public_key).is_some()) || chain.is_ok()
}
