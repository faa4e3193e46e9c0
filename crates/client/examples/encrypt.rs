// conclave/crates/client/examples/encrypt.rs
//! Example: encrypts and decrypts a message, then prints the error reason for an unknown key.

use conclave_client::Client;
use std::env;
use std::error::Error;
use std::io::{Write, stdout};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::builder()
        .addrs(env::var("CONCLAVE_ADDR")?.split(','))
        .ca_cert(env::var("CONCLAVE_CA_CERT")?)
        .token_file(env::var("CONCLAVE_TOKEN_FILE")?)
        .build()?;
    let encrypted = client.encrypt("demo", b"attack at dawn".to_vec(), Vec::new()).await?;
    let decrypted = client.decrypt(encrypted.ciphertext, Vec::new(), None).await?;
    writeln!(stdout(), "{}", String::from_utf8(decrypted.plaintext)?)?;
    if let Err(refused) = client.encrypt("no-such-key", Vec::new(), Vec::new()).await {
        writeln!(stdout(), "{}", refused.reason)?;
    }
    Ok(())
}
