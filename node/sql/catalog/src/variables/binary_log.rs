//! The parameters that turn the binary log on, and the variables that show its state.

use node_binlog::SourceId;
use node_binlog_store::{LogSettings, LogStatus, default_server_id};
use node_sql_types::types::Value;

use super::GlobalVariables;

/// The cap is enforced by purging whole files, so it must hold several.
const FILES_PER_CAP: u64 = 4;

/// The parameters that configure the log for the whole cluster.
#[derive(Default)]
pub(super) struct LogParameters {
    /// What `log_bin` and `binlog_format` ask for.
    requests: [Option<bool>; 2],
    server_id: Option<u32>,
    /// Whether this is the blue cluster of a deployment.
    has_green: bool,
}

impl GlobalVariables {
    /// Applies a parameter and returns true, if it is one that turns the log on or off.
    pub(super) fn set_log_parameter(&self, name: &str, variable: &str, value: Option<&str>) -> bool {
        if variable == "server_id" {
            self.log_parameters.write().server_id = value.and_then(|text| text.parse().ok());
        }
        let Some(position) = ["log_bin", "binlog_format"].iter().position(|known| *known == variable) else {
            return false;
        };
        let value = value.map(str::to_ascii_uppercase);
        let (request, reason) = match (variable, value.as_deref()) {
            (_, None) => (None, None),
            (_, Some("OFF")) | ("log_bin", Some("0" | "FALSE")) => (Some(false), None),
            ("log_bin", _) | (_, Some("ROW")) => (Some(true), None),
            (_, Some("MIXED" | "STATEMENT")) => {
                (Some(true), Some("turns the binary log on, but its format is always ROW"))
            }
            _ => (None, Some("has no effect: the value must be ROW or OFF")),
        };
        match reason {
            Some(reason) => self
                .ineffective_parameters
                .write()
                .insert(name.to_owned(), format!("Setting '{variable}' {reason}")),
            None => self.ineffective_parameters.write().remove(name),
        };
        self.log_parameters.write().requests[position] = request;
        true
    }

    pub fn requests_binary_log(&self) -> bool {
        let requests = self.log_parameters.read().requests;
        requests.contains(&Some(true)) && !requests.contains(&Some(false))
    }

    /// Returns whether table maps must have the names of the columns, by which a green cluster verifies its own.
    pub fn logs_column_names(&self) -> bool {
        self.log_parameters.read().has_green
    }

    /// Records whether a green cluster follows this one.
    pub fn set_has_green(&self, has_green: bool) {
        if self.logs_column_names() != has_green {
            self.log_parameters.write().has_green = has_green;
        }
    }

    pub fn requests_gtids(&self) -> bool {
        self.value("gtid_mode").text().starts_with("ON")
    }

    pub fn is_binary_log_open(&self) -> bool {
        self.value("log_bin") == Value::Int(1)
    }

    fn number(&self, name: &str) -> u64 {
        self.value(name).text().parse().unwrap_or(0)
    }

    pub fn binary_log_bytes_max(&self) -> u64 {
        self.number("borealis_binlog_max_bytes")
    }

    pub fn log_settings(&self, now: u32) -> LogSettings {
        let source = SourceId::parse(&self.value("server_uuid").text()).unwrap_or_default();
        // By default, `@@server_id` is the instance's number, which every cluster and most MySQL servers have too.
        let server_id = self.log_parameters.read().server_id.unwrap_or_else(|| default_server_id(source));
        LogSettings {
            source,
            server_id,
            server_version: self.version.id(),
            file_bytes_max: self.number("max_binlog_size").min(self.binary_log_bytes_max() / FILES_PER_CAP),
            now,
        }
    }

    /// Shows the state of the log, which is `None` unless it is open.
    pub fn show_binary_log(&self, status: Option<&LogStatus>) {
        if status.is_some() && !self.is_binary_log_open() {
            // Clients decode events by these values.
            for (name, value) in
                [("binlog_checksum", "CRC32"), ("binlog_format", "ROW"), ("binlog_row_image", "FULL")]
            {
                self.put(name, value.into());
            }
        }
        self.put("log_replica_updates", status.is_some().into());
        self.put("log_bin", status.is_some().into());
    }
}
