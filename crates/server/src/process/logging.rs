//! Sets up logging to standard error.

use tracing::level_filters::LevelFilter;
use tracing_subscriber::EnvFilter;

use crate::config::{LogFormat, LoggingConfig};
use std::io::IsTerminal;

/// Starts logging as the configuration says. The second call in a process does nothing.
pub fn start(log: &LoggingConfig) {
    let level: LevelFilter = log.level.parse().unwrap_or(LevelFilter::INFO);
    // These libraries are too noisy below the warning level.
    let quiet = ["h2", "hyper", "hyper_util", "tower", "tonic", "rustls", "openraft"];
    // These modules warn several times a second while a member is down. The peer transport already logs once when a
    // member is lost and once when it returns.
    let silent = ["openraft::core", "openraft::engine", "openraft::replication"];
    let mut filter = EnvFilter::default().add_directive(level.into());
    if level < LevelFilter::TRACE && level > LevelFilter::WARN {
        for library in quiet {
            let directive = format!("{library}=warn");
            filter = filter.add_directive(directive.parse().expect("a target and a level"));
        }
        for part in silent {
            let directive = format!("{part}=error");
            filter = filter.add_directive(directive.parse().expect("a target and a level"));
        }
    }
    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr);
    let started = match log.format {
        LogFormat::Json => lines.json().flatten_event(true).with_current_span(false).try_init(),
        LogFormat::Text => lines.with_ansi(std::io::stderr().is_terminal()).try_init(),
    };
    if started.is_err() {
        tracing::debug!("logging is already initialized");
    }
}
