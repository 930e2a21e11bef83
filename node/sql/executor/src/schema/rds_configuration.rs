//! `mysql.rds_configuration`. Its one setting is a catalog row, so all instances see it and it survives a failover.

use node_error_codes::ER_WRONG_VALUE_FOR_VAR;
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::variables::GlobalVariables;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;
use node_tables::catalog_rows::{encode, rds_configuration_key};
use serde::{Deserialize, Serialize};

use crate::ddl::DdlExecutor;
use crate::schema::SchemaView;

const BINLOG_RETENTION: &str = "binlog retention hours";
/// The limit of Aurora MySQL version 3, which is 90 days.
const BINLOG_RETENTION_HOURS_MAX: u32 = 2160;
const DEFAULT_RETENTION_HOURS: u32 = 24;

/// The stored settings.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RdsConfiguration {
    binlog_retention_hours: Option<u32>,
}

impl RdsConfiguration {
    /// Validates the number of hours. NULL and 0 both select the default.
    pub(crate) fn with_binlog_retention(hours: &Value) -> SqlResult<Self> {
        let text = hours.display().unwrap_or_else(|| "0".to_owned());
        match text.parse() {
            Ok(hours @ 0..=BINLOG_RETENTION_HOURS_MAX) => {
                Ok(Self { binlog_retention_hours: (hours > 0).then_some(hours) })
            }
            _ => {
                let range = format!("must be NULL or between 1 and {BINLOG_RETENTION_HOURS_MAX}");
                Err(SqlError::new(
                    ER_WRONG_VALUE_FOR_VAR,
                    format!("'{BINLOG_RETENTION}' {range}, not '{text}'"),
                ))
            }
        }
    }
    /// Until a value is stored, the parameter `borealis_binlog_retention_hours` applies.
    pub(crate) fn load(view: &SchemaView, variables: &GlobalVariables) -> SqlResult<Self> {
        match view.load_current(&rds_configuration_key())? {
            Some(stored) => Ok(stored),
            None => Self::with_binlog_retention(&variables.get("borealis_binlog_retention_hours")?),
        }
    }

    pub(crate) fn retention_hours(&self) -> u32 {
        self.binlog_retention_hours.unwrap_or(DEFAULT_RETENTION_HOURS)
    }

    pub(crate) fn store(&self, executor: &mut DdlExecutor<'_>) -> SqlResult<()> {
        let row = encode(1, self)?;
        executor.transaction(|executor, txn| {
            txn.lock(&rds_configuration_key(), executor.wait)?;
            Ok(txn.put(rds_configuration_key(), row.clone())?)
        })
    }
}

/// Returns the table's rows.
pub(crate) fn rows(view: &SchemaView, context: &SessionContext) -> SqlResult<Vec<Vec<Value>>> {
    let configuration = RdsConfiguration::load(view, &context.instance.variables)?;
    let hours = configuration.binlog_retention_hours.map(|hours| hours.to_string());
    let description = "binlog retention hours specifies the duration in hours before binary logs are automatically deleted.";
    Ok(vec![vec![BINLOG_RETENTION.into(), hours.into(), description.into()]])
}
