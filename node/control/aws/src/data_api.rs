//! The RDS Data API, which runs SQL over HTTP. It connects to the cluster's writer with the user and password
//! stored in a secret.
//!
//! A call outside a transaction uses its own connection. There is no pool, because idle connections would keep
//! a cluster from pausing. A transaction keeps its connection between calls ([`transactions`]) and is rolled back
//! when it stays idle.

mod connection;
mod multi_statements;
mod results;
mod statement;
mod transactions;

use std::sync::Arc;

use jiff::Timestamp;
use mysql::Conn;
use serde::Deserialize;
use serde_json::{Value, json};

use self::connection::{CallTimeout, WriterLogin};
use self::results::{ResultOptions, ResultSetOptions};
use self::statement::{ParameterizedStatement, SqlParameter};
use self::transactions::{OpenTransaction, TransactionRegistry};
use crate::call_context::ApiCall;
use crate::clusters::is_data_api_enabled;
use crate::error::ApiError;
use crate::platform::ResourceState;
use crate::secrets;
use crate::service::RdsService;

/// Maximum length of a statement, in characters.
const MAX_SQL_CHARS: usize = 65_536;

pub(crate) struct DataApi {
    service: Arc<RdsService>,
    transactions: TransactionRegistry,
    call_timeout: CallTimeout,
}

/// A Data API operation, identified by its URL path.
pub(crate) struct DataApiOperation {
    pub(crate) name: &'static str,
    pub(crate) path: &'static str,
    pub(crate) remark: &'static str,
    act: fn(&DataApi, &str, &[u8]) -> Result<Value, ApiError>,
}

pub(crate) const OPERATIONS: &[DataApiOperation] = &[
    DataApiOperation {
        name: "ExecuteStatement",
        path: "/Execute",
        remark: "runs on the writer as the user stored in the secret",
        act: DataApi::execute,
    },
    DataApiOperation {
        name: "BatchExecuteStatement",
        path: "/BatchExecute",
        remark: "runs once per parameter set; outside a transaction, the batch runs in its own transaction",
        act: DataApi::execute_batch,
    },
    DataApiOperation {
        name: "BeginTransaction",
        path: "/BeginTransaction",
        remark: "the transaction is rolled back after 3 minutes without a call, or after 24 hours",
        act: DataApi::begin_transaction,
    },
    DataApiOperation {
        name: "CommitTransaction",
        path: "/CommitTransaction",
        remark: "",
        act: DataApi::commit,
    },
    DataApiOperation {
        name: "RollbackTransaction",
        path: "/RollbackTransaction",
        remark: "",
        act: DataApi::roll_back,
    },
];

/// AWS's service model has the field `schema`, but documents it as unsupported. It has no effect.
type IgnoredSchema = Option<String>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ExecuteRequest {
    resource_arn: String,
    secret_arn: String,
    sql: String,
    database: Option<String>,
    #[serde(rename = "schema")]
    _schema: IgnoredSchema,
    transaction_id: Option<String>,
    #[serde(default)]
    parameters: Vec<SqlParameter>,
    #[serde(default)]
    include_result_metadata: bool,
    #[serde(default)]
    continue_after_timeout: bool,
    #[serde(default)]
    format_records_as: results::RecordsFormat,
    #[serde(default)]
    result_set_options: ResultSetOptions,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct BatchExecuteRequest {
    resource_arn: String,
    secret_arn: String,
    sql: String,
    database: Option<String>,
    #[serde(rename = "schema")]
    _schema: IgnoredSchema,
    transaction_id: Option<String>,
    #[serde(default)]
    parameter_sets: Vec<Vec<SqlParameter>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct BeginTransactionRequest {
    resource_arn: String,
    secret_arn: String,
    database: Option<String>,
    #[serde(rename = "schema")]
    _schema: IgnoredSchema,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct EndTransactionRequest {
    resource_arn: String,
    secret_arn: String,
    transaction_id: String,
}

fn parse_request<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, ApiError> {
    serde_json::from_slice(body).map_err(|error| ApiError::new("ValidationException", error.to_string()))
}

fn validate_sql_length(sql: &str) -> Result<(), ApiError> {
    match sql.chars().count() {
        0 => Err(ApiError::new("ValidationException", "sql must not be empty")),
        length if length > MAX_SQL_CHARS => {
            Err(ApiError::new("ValidationException", format!("sql has more than {MAX_SQL_CHARS} characters")))
        }
        _ => Ok(()),
    }
}

impl DataApi {
    pub(crate) fn new(service: Arc<RdsService>) -> DataApi {
        DataApi {
            service,
            transactions: TransactionRegistry::default(),
            call_timeout: CallTimeout::default(),
        }
    }

    /// Runs the operation that the URL path names.
    pub(crate) fn handle_request(&self, region: &str, path: &str, body: &[u8]) -> Result<Value, ApiError> {
        let operation = OPERATIONS.iter().find(|operation| operation.path == path);
        let unknown =
            || ApiError::new("UnknownOperationException", format!("The operation {path} is not supported."));
        (operation.ok_or_else(unknown)?.act)(self, region, body)
    }

    /// Rolls back transactions that have timed out.
    pub(crate) fn expire_transactions(&self, now: Timestamp) {
        self.transactions.expire(now);
    }

    fn execute(&self, region: &str, body: &[u8]) -> Result<Value, ApiError> {
        let request: ExecuteRequest = parse_request(body)?;
        validate_sql_length(&request.sql)?;
        let result_options = ResultOptions {
            metadata: request.include_result_metadata,
            format: request.format_records_as,
            options: request.result_set_options,
        };
        let (sql, parameters) = (request.sql, request.parameters);
        let target = ExecutionTarget {
            login: self.resolve_login(region, &request.resource_arn, &request.secret_arn)?,
            database: request.database,
            transaction: request.transaction_id,
            continue_after_timeout: request.continue_after_timeout,
        };
        self.run_on_connection(target, move |connection, login| {
            let statement = ParameterizedStatement::parse(&sql, connection.no_backslash_escape());
            let sql = statement.bind(&parameters, connection.no_backslash_escape())?;
            multi_statements::require_single_statement(connection, &sql)?;
            results::execute_statement(connection, &sql, &result_options, login)
        })
    }

    fn execute_batch(&self, region: &str, body: &[u8]) -> Result<Value, ApiError> {
        let request: BatchExecuteRequest = parse_request(body)?;
        validate_sql_length(&request.sql)?;
        let (sql, sets) = (request.sql, request.parameter_sets);
        let needs_own_transaction = request.transaction_id.is_none();
        let target = ExecutionTarget {
            login: self.resolve_login(region, &request.resource_arn, &request.secret_arn)?,
            database: request.database,
            transaction: request.transaction_id,
            continue_after_timeout: false,
        };
        self.run_on_connection(target, move |connection, login| {
            let statement = ParameterizedStatement::parse(&sql, connection.no_backslash_escape());
            if needs_own_transaction {
                connection::begin_transaction(connection)?;
            }
            let mut done = Vec::new();
            for set in sets {
                let sql = statement.bind(&set, connection.no_backslash_escape())?;
                multi_statements::require_single_statement(connection, &sql)?;
                done.push(
                    json!({"generatedFields": results::execute_update(connection, &sql, login)?.generated}),
                );
            }
            if needs_own_transaction {
                connection::execute(connection, "COMMIT")?;
            }
            Ok(json!({"updateResults": done}))
        })
    }

    fn begin_transaction(&self, region: &str, body: &[u8]) -> Result<Value, ApiError> {
        let request: BeginTransactionRequest = parse_request(body)?;
        let login = self.resolve_login(region, &request.resource_arn, &request.secret_arn)?;
        let mut connection = login.connect(request.database.as_deref())?;
        connection::begin_transaction(&mut connection)?;
        let now = Timestamp::now();
        let open_transaction = OpenTransaction {
            connection,
            cluster: login.cluster,
            database: request.database,
            started_at: now,
            last_used_at: now,
        };
        Ok(json!({"transactionId": self.transactions.register(open_transaction)}))
    }

    fn commit(&self, region: &str, body: &[u8]) -> Result<Value, ApiError> {
        self.end_transaction(region, body, "COMMIT", "Transaction Committed")
    }

    fn roll_back(&self, region: &str, body: &[u8]) -> Result<Value, ApiError> {
        self.end_transaction(region, body, "ROLLBACK", "Rollback Complete")
    }

    fn end_transaction(&self, region: &str, body: &[u8], sql: &str, status: &str) -> Result<Value, ApiError> {
        let request: EndTransactionRequest = parse_request(body)?;
        let login = self.resolve_login(region, &request.resource_arn, &request.secret_arn)?;
        let mut open_transaction =
            self.transactions.check_out(&request.transaction_id, &login.cluster, None)?;
        let ended = connection::execute(&mut open_transaction.connection, sql);
        self.transactions.remove(&request.transaction_id);
        ended.map(|()| json!({"transactionStatus": status}))
    }

    /// Runs `work` on the transaction's connection or on a new one, subject to the call timeout.
    fn run_on_connection(
        &self,
        target: ExecutionTarget,
        work: impl FnOnce(&mut Conn, &WriterLogin) -> Result<Value, ApiError> + Send + 'static,
    ) -> Result<Value, ApiError> {
        let ExecutionTarget { login, database, transaction, continue_after_timeout } = target;
        let Some(id) = transaction else {
            let connection = login.connect(database.as_deref())?;
            return self.call_timeout.run(connection, login, continue_after_timeout, work)?.1;
        };
        let open_transaction = self.transactions.check_out(&id, &login.cluster, database.as_deref())?;
        let OpenTransaction { connection, cluster, database, started_at: began, .. } = open_transaction;
        match self.call_timeout.run(connection, login, false, work) {
            Ok((connection, Err(fault))) if connection::is_connection_unusable(&fault) => {
                self.transactions.remove(&id);
                drop(connection);
                Err(fault)
            }
            Ok((connection, done)) => {
                let open_transaction = OpenTransaction {
                    connection,
                    cluster,
                    database,
                    started_at: began,
                    last_used_at: Timestamp::now(),
                };
                self.transactions.check_in(id, open_transaction);
                done
            }
            Err(fault) => {
                self.transactions.remove(&id);
                Err(fault)
            }
        }
    }

    /// Resolves the caller's credentials and the address of the cluster's writer.
    fn resolve_login(&self, region: &str, resource: &str, secret: &str) -> Result<WriterLogin, ApiError> {
        self.service.with_api_call(region, |call| login(call, resource, secret))
    }
}

/// The login, database and optional transaction in which a statement runs.
struct ExecutionTarget {
    login: WriterLogin,
    database: Option<String>,
    transaction: Option<String>,
    /// Whether a statement keeps running after the call times out.
    continue_after_timeout: bool,
}

fn login(call: &ApiCall<'_>, resource: &str, secret: &str) -> Result<WriterLogin, ApiError> {
    let clusters = call.platform.clusters();
    let cluster = clusters.iter().find(|cluster| call.arn("cluster", &cluster.name) == resource);
    let cluster = cluster.ok_or_else(|| {
        ApiError::new("DatabaseNotFoundException", format!("DB cluster {resource} not found"))
    })?;
    if !call.metadata.clusters.get(&cluster.name).is_some_and(is_data_api_enabled) {
        let text = format!("HttpEndpoint is not enabled for cluster {}", cluster.name);
        return Err(ApiError::new("HttpEndpointNotEnabledException", text));
    }
    let text =
        secrets::text(call, secret).map_err(|fault| ApiError::new("SecretsErrorException", fault.message))?;
    let text = text.and_then(|text| serde_json::from_str::<Value>(&text).ok()).unwrap_or_default();
    let [Some(user), Some(password)] = ["username", "password"].map(|name| text[name].as_str()) else {
        let text = "The secret must be JSON with a username and a password";
        return Err(ApiError::new("InvalidSecretException", text));
    };
    if matches!(cluster.state, ResourceState::Stopped | ResourceState::Stopping) {
        let text = format!("The DB cluster {} is {}", cluster.name, cluster.state.as_str());
        return Err(ApiError::new("InvalidResourceStateException", text));
    }
    let not_resumed = |error| {
        let text = format!("The DB cluster {} is paused and cannot resume: {error}", cluster.name);
        ApiError::new("DatabaseUnavailableException", text)
    };
    if call.platform.resume_if_paused(&cluster.name).map_err(not_resumed)? {
        // Some clients recognise this error by its message, which is the same as on AWS.
        let instance = cluster.instances.first().map_or(&cluster.name, |instance| &instance.name);
        let text = format!(
            "The Aurora DB instance {instance} is resuming after being auto-paused. Please wait a few seconds and try again."
        );
        return Err(ApiError::new("DatabaseResumingException", text));
    }
    if cluster.instances.is_empty() {
        let text = format!("The DB cluster {} doesn't have a DB instance", cluster.name);
        return Err(ApiError::new("DatabaseNotFoundException", text));
    }
    let (host, port) =
        call.platform.writer(&cluster.name).ok_or_else(connection::writer_unavailable_error)?;
    let (cluster, user, password) = (cluster.name.clone(), user.to_owned(), password.to_owned());
    Ok(WriterLogin { cluster, host, port, user, password })
}
