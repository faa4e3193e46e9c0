//! Reads `[auto_unseal]`: the device for which custodians vote by confirming the plan.

use super::{ClusterFile, values};
use crate::status::auto_unseal::{DEFAULT_KEY, DEFAULT_PCRS};
use crate::toml_file::findings::Findings;
use crate::toml_file::section::Section;
use conclave_core::seal::auto_unseal::{UnsealDevice, canonical_address};
use conclave_formats::values::name::choose_by;

type DeviceReader = fn(&mut Section<'_>) -> Option<UnsealDevice>;

const DEVICES: [(&str, DeviceReader); 4] =
    [("transit", transit), ("aws-kms", aws_kms), ("tpm", tpm), ("pkcs11", pkcs11)];

pub(super) fn read(root: &mut Section<'_>, findings: &Findings) -> Option<UnsealDevice> {
    let mut section = root.section("auto_unseal");
    if !findings.is_written(&section.place) {
        return None;
    }

    let (_, read_device) = section.required("device", |value| {
        choose_by("device", &values::word(value)?, DEVICES, |(name, _)| *name)
            .map_err(|error| error.to_string())
    })?;
    let device = read_device(&mut section);
    section.finish();
    device
}

/// Checks that each host that holds keys can use the device, and is not that device itself.
pub(super) fn check_against_hosts(file: &ClusterFile, findings: &Findings) {
    let Some(device) = &file.plan.auto_unseal else { return };

    for host in file.hosts.iter().filter(|host| !host.witness) {
        let config = file.node_config(host);
        let setting = |name: &str| config.get("auto_unseal")?.get(name)?.as_str();

        if matches!(device, UnsealDevice::Pkcs11 { .. })
            && setting("pkcs11_module").and(setting("pkcs11_pin_file")).is_none()
        {
            let text = "the nodes cannot use the token; set pkcs11_module and pkcs11_pin_file in [settings.auto_unseal]";
            findings.mistake("auto_unseal.device", text);
        }

        let Some(address) = device.address() else { continue };
        if matches!(device, UnsealDevice::AwsKms { .. }) {
            if setting("client_cert").is_some() {
                let text = "AWS KMS takes no client certificate; set credentials_file or identity_token_file in [settings.auto_unseal]";
                findings.mistake("auto_unseal.device", text);
            }
            if setting("identity_token_file").is_some() && setting("sts_endpoint").is_none() {
                let text =
                    "the nodes cannot log in to AWS; set sts_endpoint in [settings.auto_unseal]";
                findings.mistake("auto_unseal.device", text);
            }
        }

        let is_device = |name: &String| {
            canonical_address(&format!("https://{}", host.api_address_at(name))) == address
        };
        if file.shared_names.iter().chain([&host.name]).any(is_device) {
            let text = "the address is this cluster's own, and a sealed cluster cannot unseal itself; name another service";
            findings.mistake("auto_unseal.address", text);
        }

        // Custodians may have voted for another service since the plan was applied.
        if setting("endpoint").is_some_and(|endpoint| canonical_address(endpoint) != address) {
            let text = "the nodes will not use this service, because settings.auto_unseal.endpoint names another";
            findings.warning("auto_unseal.address", text);
        }
    }
}

fn transit(section: &mut Section<'_>) -> Option<UnsealDevice> {
    let address = section.required("address", values::word);
    let mount = section.optional("mount", values::word);
    let key = section.optional("key", values::word);
    Some(UnsealDevice::transit(&address?, mount.as_deref(), key.as_deref().unwrap_or(DEFAULT_KEY)))
}

fn aws_kms(section: &mut Section<'_>) -> Option<UnsealDevice> {
    let key_arn = section.required("key_arn", values::word);
    let address = section.optional("address", values::word);
    Some(UnsealDevice::aws_kms(&key_arn?, address.as_deref()))
}

fn tpm(section: &mut Section<'_>) -> Option<UnsealDevice> {
    let is_given = section.has("pcrs");
    let given = section.list("pcrs", values::number(0..=u8::MAX));
    let pcrs = if is_given { given.into_iter().collect() } else { DEFAULT_PCRS.into() };
    Some(UnsealDevice::Tpm { pcrs })
}

fn pkcs11(section: &mut Section<'_>) -> Option<UnsealDevice> {
    let token = section.required("token", values::text);
    let key = section.optional("key", values::text).unwrap_or_else(|| DEFAULT_KEY.to_owned());
    Some(UnsealDevice::Pkcs11 { token: token?, key })
}
