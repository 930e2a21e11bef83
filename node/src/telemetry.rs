//! Logging to standard error, as text or JSON.

use std::io::IsTerminal;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::ParseError;

use crate::args::{LogFormat, TelemetryArgs};

const DEFAULT_FILTER: &str = "info,fjall=warn,lsm_tree=warn";
const INTERACTIVE_FILTER: &str = "warn";

#[derive(Debug, thiserror::Error)]
#[error("invalid --log filter {filter:?}: {reason}")]
pub(crate) struct LogFilterError {
    filter: String,
    reason: ParseError,
}

/// Starts logging. Must be called once, before anything logs. An `interactive` command shares the terminal
/// with its own output, so by default it logs only warnings, without times and module paths.
pub(crate) fn start(args: &TelemetryArgs, interactive: bool) -> Result<(), LogFilterError> {
    let text = args.log.as_deref().unwrap_or(if interactive { INTERACTIVE_FILTER } else { DEFAULT_FILTER });
    let filter =
        EnvFilter::try_new(text).map_err(|reason| LogFilterError { filter: text.to_owned(), reason })?;
    let builder = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr);
    // A line that cannot be written, as on a full disk, is dropped. Reporting that on standard error would panic.
    let builder = builder.log_internal_errors(false);
    match args.log_format {
        LogFormat::Text if interactive && args.log.is_none() => {
            builder.with_ansi(std::io::stderr().is_terminal()).with_target(false).without_time().init();
        }
        LogFormat::Text => builder.with_ansi(std::io::stderr().is_terminal()).init(),
        LogFormat::Json => builder.json().init(),
    }
    Ok(())
}
