//! The options with which `conclave instance update` sets the defaults of a key ring.

use crate::io::value_formats::parse_seconds;
use clap::Args;
use conclave_client::v1;

const SETTINGS: [&str; 4] = ["algorithm", "rotate_every", "max_cache_age", "message_format"];

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("ring_settings").multiple(true).args(SETTINGS).requires("ring"))]
pub(super) struct RingDefaultsArgs {
    /// Name of the key ring whose new keys get the following four settings, without an approval of their own
    #[arg(long, value_name = "NAME", requires = "ring_settings")]
    pub(super) ring: Option<String>,
    /// Algorithm of the ring's keys that name none
    #[arg(long)]
    algorithm: Option<String>,
    /// Rotation period of the ring's keys, such as 90d; 0s for that of the instance
    #[arg(long, value_name = "DURATION", value_parser = parse_seconds)]
    rotate_every: Option<u64>,
    /// Time for which clients may cache branch keys of the ring's keys, at most 1d; 0s to forbid local encryption
    #[arg(long, value_name = "DURATION", value_parser = parse_seconds)]
    max_cache_age: Option<u64>,
    /// Format of the locally encrypted messages of the ring's keys: 1 or 2
    #[arg(long, value_name = "N")]
    message_format: Option<u32>,
}

impl RingDefaultsArgs {
    pub(super) fn settings(&self) -> v1::KeyDefaults {
        v1::KeyDefaults {
            algorithm: self.algorithm.clone(),
            rotate_every_s: self.rotate_every,
            max_cache_age_s: self.max_cache_age.map(|s| u32::try_from(s).unwrap_or(u32::MAX)),
            message_format: self.message_format,
        }
    }
}
