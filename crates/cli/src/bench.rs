//! `conclave bench`.

use std::time::Duration;

use conclave_bench::{BenchArgs, Options};
use conclave_client::Reason;
use indicatif::ProgressBar;

use crate::failure::Failure;
use crate::files::{Existing, OutFile};
use crate::globals::Globals;
use crate::output::{Answer, Outcome};

/// How often the spinner is redrawn: rarely, so that it does not disturb the measurement.
const SPINNER_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) async fn run(args: BenchArgs, globals: &Globals) -> Outcome {
    let options = Options {
        addrs: globals.addrs(),
        dev: args.dir,
        ca_cert: globals.ca_cert.clone(),
        token_file: globals.token_file.clone(),
        span: Duration::from_secs(args.seconds),
        only: args.only,
    };
    // Created before the measurement, so that a wrong path fails at once.
    let file = args.json.map(|path| OutFile::create(&path, Existing::Replace)).transpose()?;
    let spinner = ProgressBar::new_spinner();
    spinner.enable_steady_tick(SPINNER_INTERVAL);
    let progress = |step: &str| spinner.set_message(step.to_owned());
    let results = conclave_bench::measure(&options, args.keys, &progress).await;
    spinner.finish_and_clear();
    let results = results.map_err(|error| match error.reason {
        Reason::InvalidArgument => Failure::Usage(Box::new(error)),
        _ => Failure::Call(Box::new(error)),
    })?;
    if let Some(mut file) = file {
        file.write(format!("{:#}\n", results.json).as_bytes())?;
        file.finish(Existing::Replace)?;
    }
    Ok(Answer::new(results.json, results.text))
}
