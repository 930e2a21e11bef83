//! The Data API: SQL by HTTP. It is a client of the cluster's writer, with a user and a password out of a secret.
//!
//! A call without a transaction has a connection of its own. A transaction keeps one from call to call
//! ([`transactions`]), and is rolled back when nobody goes on with it.

mod connection;
mod results;
mod statement;
mod transactions;

use std::sync::Arc;

use jiff::Timestamp;
use mysql::Conn;
use serde::Deserialize;
use serde_json::{Value, json};

use self::connection::{Login, Patience};
use self::results::{ResultSetOptions, Wanted};
use self::statement::{Parameter, Statement};
use self::transactions::{Held, Transactions};
use crate::call::Call;
use crate::clusters::allows_http;
use crate::fault::Fault;
use crate::platform::State;
use crate::secrets;
use crate::service::Service;

/// Longest statement, in characters.
const SQL_MAX: usize = 65_536;

pub(crate) struct DataApi {
    service: Arc<Service>,
    transactions: Transactions,
    patience: Patience,
}

/// An operation, which has a path of its own.
pub(crate) struct Operation {
    pub(crate) name: &'static str,
    pub(crate) path: &'static str,
    pub(crate) remark: &'static str,
    act: fn(&DataApi, &str, &[u8]) -> Result<Value, Fault>,
}

pub(crate) const OPERATIONS: &[Operation] = &[
    Operation {
        name: "ExecuteStatement",
        path: "/Execute",
        remark: "on the writer, as the user of a secret",
        act: DataApi::execute,
    },
    Operation {
        name: "BatchExecuteStatement",
        path: "/BatchExecute",
        remark: "runs once for each parameter set; outside of a transaction it is one by itself",
        act: DataApi::execute_batch,
    },
    Operation {
        name: "BeginTransaction",
        path: "/BeginTransaction",
        remark: "ends after 3 minutes without a call, or after 24 hours",
        act: DataApi::begin,
    },
    Operation { name: "CommitTransaction", path: "/CommitTransaction", remark: "", act: DataApi::commit },
    Operation {
        name: "RollbackTransaction",
        path: "/RollbackTransaction",
        remark: "",
        act: DataApi::roll_back,
    },
];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Execute {
    resource_arn: String,
    secret_arn: String,
    sql: String,
    database: Option<String>,
    transaction_id: Option<String>,
    #[serde(default)]
    parameters: Vec<Parameter>,
    #[serde(default)]
    include_result_metadata: bool,
    #[serde(default)]
    continue_after_timeout: bool,
    #[serde(default)]
    format_records_as: results::Format,
    #[serde(default)]
    result_set_options: ResultSetOptions,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ExecuteBatch {
    resource_arn: String,
    secret_arn: String,
    sql: String,
    database: Option<String>,
    transaction_id: Option<String>,
    #[serde(default)]
    parameter_sets: Vec<Vec<Parameter>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Begin {
    resource_arn: String,
    secret_arn: String,
    database: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct End {
    resource_arn: String,
    secret_arn: String,
    transaction_id: String,
}

fn read<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Fault> {
    serde_json::from_slice(body).map_err(|error| Fault::new("ValidationException", error.to_string()))
}

fn checked(sql: &str) -> Result<(), Fault> {
    match sql.chars().count() {
        0 => Err(Fault::new("ValidationException", "sql must not be empty")),
        length if length > SQL_MAX => {
            Err(Fault::new("ValidationException", format!("sql has more than {SQL_MAX} characters")))
        }
        _ => Ok(()),
    }
}

impl DataApi {
    pub(crate) fn new(service: Arc<Service>) -> DataApi {
        DataApi { service, transactions: Transactions::default(), patience: Patience::default() }
    }

    /// Carries out the operation of this path.
    pub(crate) fn answer(&self, region: &str, path: &str, body: &[u8]) -> Result<Value, Fault> {
        let operation = OPERATIONS.iter().find(|operation| operation.path == path);
        let unknown = || Fault::new("UnknownOperationException", format!("{path} is not served here."));
        (operation.ok_or_else(unknown)?.act)(self, region, body)
    }

    /// Rolls back what nobody has gone on with.
    pub(crate) fn expire(&self, now: Timestamp) {
        self.transactions.expire(now);
    }

    fn execute(&self, region: &str, body: &[u8]) -> Result<Value, Fault> {
        let asked: Execute = read(body)?;
        checked(&asked.sql)?;
        let wanted = Wanted {
            metadata: asked.include_result_metadata,
            format: asked.format_records_as,
            options: asked.result_set_options,
        };
        let (sql, parameters) = (asked.sql, asked.parameters);
        let place = Place {
            login: self.login(region, &asked.resource_arn, &asked.secret_arn)?,
            database: asked.database,
            transaction: asked.transaction_id,
            goes_on: asked.continue_after_timeout,
        };
        self.run(place, move |connection, login| {
            let statement = Statement::parse(&sql, connection.no_backslash_escape())?;
            let sql = statement.with(&parameters, connection.no_backslash_escape())?;
            results::ask(connection, &sql, &wanted, login)
        })
    }

    fn execute_batch(&self, region: &str, body: &[u8]) -> Result<Value, Fault> {
        let asked: ExecuteBatch = read(body)?;
        checked(&asked.sql)?;
        let (sql, sets) = (asked.sql, asked.parameter_sets);
        let alone = asked.transaction_id.is_none();
        let place = Place {
            login: self.login(region, &asked.resource_arn, &asked.secret_arn)?,
            database: asked.database,
            transaction: asked.transaction_id,
            goes_on: false,
        };
        self.run(place, move |connection, login| {
            let statement = Statement::parse(&sql, connection.no_backslash_escape())?;
            if alone {
                connection::begin(connection)?;
            }
            let mut done = Vec::new();
            for set in sets {
                let sql = statement.with(&set, connection.no_backslash_escape())?;
                done.push(json!({"generatedFields": results::change(connection, &sql, login)?.generated}));
            }
            if alone {
                connection::order(connection, "COMMIT")?;
            }
            Ok(json!({"updateResults": done}))
        })
    }

    fn begin(&self, region: &str, body: &[u8]) -> Result<Value, Fault> {
        let asked: Begin = read(body)?;
        let login = self.login(region, &asked.resource_arn, &asked.secret_arn)?;
        let mut connection = login.connect(asked.database.as_deref())?;
        connection::begin(&mut connection)?;
        let now = Timestamp::now();
        let held =
            Held { connection, cluster: login.cluster, database: asked.database, began: now, used: now };
        Ok(json!({"transactionId": self.transactions.begin(held)}))
    }

    fn commit(&self, region: &str, body: &[u8]) -> Result<Value, Fault> {
        self.end(region, body, "COMMIT", "Transaction Committed")
    }

    fn roll_back(&self, region: &str, body: &[u8]) -> Result<Value, Fault> {
        self.end(region, body, "ROLLBACK", "Rollback Complete")
    }

    fn end(&self, region: &str, body: &[u8], order: &str, status: &str) -> Result<Value, Fault> {
        let asked: End = read(body)?;
        let login = self.login(region, &asked.resource_arn, &asked.secret_arn)?;
        let mut held = self.transactions.take(&asked.transaction_id, &login.cluster, None)?;
        let ended = connection::order(&mut held.connection, order);
        self.transactions.forget(&asked.transaction_id);
        ended.map(|()| json!({"transactionStatus": status}))
    }

    /// Has a connection do something, for as long as a call may take.
    fn run(
        &self,
        place: Place,
        work: impl FnOnce(&mut Conn, &Login) -> Result<Value, Fault> + Send + 'static,
    ) -> Result<Value, Fault> {
        let Place { login, database, transaction, goes_on } = place;
        let Some(id) = transaction else {
            let connection = login.connect(database.as_deref())?;
            return self.patience.wait(connection, login, goes_on, work)?.1;
        };
        let held = self.transactions.take(&id, &login.cluster, database.as_deref())?;
        let Held { connection, cluster, database, began, .. } = held;
        match self.patience.wait(connection, login, false, work) {
            Ok((connection, Err(fault))) if connection::is_over(&fault) => {
                self.transactions.forget(&id);
                drop(connection);
                Err(fault)
            }
            Ok((connection, done)) => {
                let held = Held { connection, cluster, database, began, used: Timestamp::now() };
                self.transactions.give_back(id, held);
                done
            }
            Err(fault) => {
                self.transactions.forget(&id);
                Err(fault)
            }
        }
    }

    /// Who asks, and where the cluster's writer is.
    fn login(&self, region: &str, resource: &str, secret: &str) -> Result<Login, Fault> {
        self.service.ask(region, |call| login(call, resource, secret))
    }
}

/// Where a statement is carried out.
struct Place {
    login: Login,
    database: Option<String>,
    transaction: Option<String>,
    /// A statement that takes too long is not ended.
    goes_on: bool,
}

fn login(call: &Call<'_>, resource: &str, secret: &str) -> Result<Login, Fault> {
    let clusters = call.platform.clusters();
    let cluster = clusters.iter().find(|cluster| call.arn("cluster", &cluster.name) == resource);
    let cluster = cluster.ok_or_else(|| {
        Fault::new("DatabaseNotFoundException", format!("There is no DB cluster {resource}"))
    })?;
    if !call.store.clusters.get(&cluster.name).is_some_and(allows_http) {
        let text = format!("HttpEndpoint is not enabled for cluster {}", cluster.name);
        return Err(Fault::new("HttpEndpointNotEnabledException", text));
    }
    let text =
        secrets::text(call, secret).map_err(|fault| Fault::new("SecretsErrorException", fault.message))?;
    let text = text.and_then(|text| serde_json::from_str::<Value>(&text).ok()).unwrap_or_default();
    let [Some(user), Some(password)] = ["username", "password"].map(|name| text[name].as_str()) else {
        let text = "The secret must be JSON with a username and a password";
        return Err(Fault::new("InvalidSecretException", text));
    };
    if matches!(cluster.state, State::Stopped | State::Stopping) {
        let text = format!("The DB cluster {} is {}", cluster.name, cluster.state.word());
        return Err(Fault::new("InvalidResourceStateException", text));
    }
    if cluster.instances.is_empty() {
        let text = format!("The DB cluster {} doesn't have a DB instance", cluster.name);
        return Err(Fault::new("DatabaseNotFoundException", text));
    }
    let (host, port) = call.platform.writer(&cluster.name).ok_or_else(connection::no_writer)?;
    let (cluster, user, password) = (cluster.name.clone(), user.to_owned(), password.to_owned());
    Ok(Login { cluster, host, port, user, password })
}
