//! Encrypts and decrypts with the host's TPM, by running `systemd-creds`.

use conclave_service::seal::auto_unseal::{DeviceError, DeviceOperation};
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::process::{Command, Output, Stdio};

/// The name is authenticated, so a node cannot have the helper decrypt the credentials of other services.
const CREDENTIAL_NAME: &str = "conclave-auto-unseal";

pub(super) fn call(
    device: &str,
    pcrs: &BTreeSet<u8>,
    operation: DeviceOperation,
    input: &[u8],
) -> Result<Vec<u8>, DeviceError> {
    let mut command = Command::new("systemd-creds");
    command.args([format!("--name={CREDENTIAL_NAME}"), format!("--tpm2-device={device}")]);
    let next = match operation {
        DeviceOperation::Encrypt => {
            let pcrs: Vec<String> = pcrs.iter().map(u8::to_string).collect();
            command.args([
                "--with-key=tpm2",
                &format!("--tpm2-pcrs={}", pcrs.join("+")),
                "encrypt",
            ]);
            "check that the host has a TPM 2.0 and its libraries (systemd-creds has-tpm2), and that \
             conclave-unseal.socket is running"
        }
        DeviceOperation::Decrypt => {
            command.arg("decrypt");
            "if you changed the firmware or boot settings, have the custodians unseal the node; otherwise \
             find out why the TPM refuses first"
        }
    };
    let output = run(command.args(["-", "-"]), input).map_err(|error| {
        DeviceError::new(
            format!("systemd-creds cannot be run: {error}"),
            "install systemd 250 or later",
        )
    })?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    let cause = errors.lines().last().map_or_else(|| output.status.to_string(), str::to_owned);
    let what = match operation {
        DeviceOperation::Encrypt => "the TPM cannot encrypt",
        DeviceOperation::Decrypt => "the TPM is missing or was reset, or a PCR has changed",
    };
    Err(DeviceError::new(format!("{what} (systemd-creds: {cause})"), next))
}

fn run(command: &mut Command, input: &[u8]) -> io::Result<Output> {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    // If the program exits without reading, its own error says more than that of the write.
    child.stdin.take().map(|mut stdin| stdin.write_all(input));
    child.wait_with_output()
}
