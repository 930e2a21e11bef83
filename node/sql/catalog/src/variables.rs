//! System variables: the values of the instance and of each session.

mod definitions;
mod effects;
mod programs;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use node_locks::RwLock;
use node_sql_types::charset::{Charset, is_spoken};
use node_sql_types::collation::{Collation, charset_named, collation_named};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;
use node_sql_types::zone::Zone;

use crate::plan::{IsolationLevel, Scope};
use crate::store::{Freshness, TransactionLimit};
use definitions::{Definition, Effect, Kind, Reach, check, definition, display, flags};
pub use effects::{NO_EFFECT, needs_restart};
use programs::Running;

/// Variables that translations depend on, but for those that a plan is looked up by.
const PLANNED_WITH: &[&str] = &[
    "character_set_connection",
    "collation_connection",
    "collation_server",
    "group_concat_max_len",
    "max_join_size",
    "sql_big_selects",
    "sql_require_primary_key",
    "sql_safe_updates",
    "sql_select_limit",
    "time_zone",
];

/// What an assignment gives.
#[derive(Clone, Debug, PartialEq)]
pub enum SetTo {
    Value(Value),
    /// DEFAULT: the global value for a session's, MySQL's own for a global one.
    Default,
}

/// What an instance is called and how it starts.
#[derive(Clone, Debug, Default)]
pub struct InstanceInfo {
    /// `@@aurora_server_id`.
    pub server_id: String,
    /// `@@hostname`.
    pub hostname: String,
    /// `@@port`.
    pub port: u16,
    /// A number for `@@server_id`.
    pub number: u32,
    /// Multi-master mode: sessions read the present by default.
    pub multi_master: bool,
    /// `(auto_increment_increment, auto_increment_offset)`.
    pub auto_increment: (u64, u64),
    /// Values given by the cluster's `parameters`.
    pub parameters: Vec<(String, String)>,
}

type Values = HashMap<&'static str, Value>;

/// Variables of the instance.
pub struct GlobalVariables {
    /// What new sessions begin with.
    of_sessions: RwLock<Arc<Values>>,
    /// What is the same for all.
    of_instance: RwLock<Values>,
    transaction_limit: TransactionLimit,
    /// Looked at with each statement.
    pub logging: Logging,
    multi_master: bool,
    /// Defaults that differ between instances, such as `server_id`.
    instance_defaults: Values,
    ineffective_parameters: RwLock<BTreeMap<String, String>>,
}

/// Which logs of queries are written, and where to.
#[derive(Default)]
pub struct Logging {
    pub general: AtomicBool,
    pub slow: AtomicBool,
    pub to_tables: AtomicBool,
    pub to_files: AtomicBool,
}

impl GlobalVariables {
    /// The variables of an instance.
    ///
    /// # Errors
    ///
    /// 1193 and 1231 for parameters that are not known or wrong.
    pub fn new(info: &InstanceInfo) -> SqlResult<Self> {
        let hostname = if info.hostname.is_empty() { &info.server_id } else { &info.hostname };
        let positive = |value: u64| Value::from(i64::try_from(value.max(1)).unwrap_or(1));
        let mut instance_defaults = Values::from([
            ("aurora_server_id", info.server_id.as_str().into()),
            ("hostname", hostname.as_str().into()),
            ("server_id", i64::from(info.number).into()),
            ("auto_increment_increment", positive(info.auto_increment.0)),
            ("auto_increment_offset", positive(info.auto_increment.1)),
        ]);
        if info.port != 0 {
            instance_defaults.insert("port", i64::from(info.port).into());
        }
        let all = Self {
            of_sessions: RwLock::default(),
            of_instance: RwLock::default(),
            transaction_limit: TransactionLimit::default(),
            logging: Logging::default(),
            multi_master: info.multi_master,
            instance_defaults,
            ineffective_parameters: RwLock::default(),
        };
        for known in definitions::all().iter().filter(|known| known.meant(|meant| meant.name == known.name)) {
            all.put(known.name, all.default_of(known)?);
        }
        // In the order of their names, so that a collation comes after its character set.
        let mut parameters: Vec<_> = info.parameters.iter().collect();
        parameters.sort_by_key(|(name, _)| name.to_ascii_lowercase());
        for (name, value) in parameters {
            all.set_parameter(name, Some(value))?;
        }
        Ok(all)
    }
    /// The cluster's parameters that have no effect, or only a part of it, each with a warning.
    pub fn ineffective_parameters(&self) -> BTreeMap<String, String> {
        self.ineffective_parameters.read().clone()
    }
    fn default_of(&self, variable: &Definition) -> SqlResult<Value> {
        let own = self.instance_defaults.get(variable.name).cloned();
        own.map_or_else(|| check(variable, &variable.default.into()), Ok)
    }
    fn put_with_partner(&self, name: &'static str, value: Value) {
        let partner = partner(name, &value);
        [(name, value)].into_iter().chain(partner).for_each(|(name, value)| self.put(name, value));
    }
    /// Whether the instance refuses writes: `@@innodb_read_only`, and `@@read_only` as in Aurora.
    pub fn set_read_only(&self, read_only: bool) {
        for name in ["innodb_read_only", "read_only"] {
            self.put(name, read_only.into());
        }
    }
    /// A value by its name.
    ///
    /// # Errors
    ///
    /// 1193, and 1238 for a variable of sessions only.
    pub fn get(&self, name: &str) -> SqlResult<Value> {
        let found = definition(name)?;
        if found.reach == Reach::Session {
            return Err(SqlError::new(1238, format!("Variable '{}' is a SESSION variable", found.name)));
        }
        Ok(self.value(found.name))
    }
    fn value(&self, name: &str) -> Value {
        let of_sessions = || self.of_sessions.read().get(name).cloned();
        self.of_instance.read().get(name).cloned().or_else(of_sessions).unwrap_or(Value::Null)
    }
    fn put(&self, name: &'static str, value: Value) {
        if name == "borealis_max_transaction_bytes"
            && let Value::Int(bytes) = value
        {
            self.transaction_limit.set(usize::try_from(bytes).unwrap_or(usize::MAX));
        }
        match name {
            "general_log" => self.logging.general.store(value == Value::Int(1), Ordering::Relaxed),
            "slow_query_log" => self.logging.slow.store(value == Value::Int(1), Ordering::Relaxed),
            "log_output" => {
                let to = |place| value.text().split(',').any(|one| one == place) && value.text() != "NONE";
                self.logging.to_tables.store(to("TABLE"), Ordering::Relaxed);
                self.logging.to_files.store(to("FILE"), Ordering::Relaxed);
            }
            _ => {}
        }
        if definition(name).is_ok_and(|found| found.reach == Reach::Global) {
            self.of_instance.write().insert(name, value);
        } else {
            Arc::make_mut(&mut *self.of_sessions.write()).insert(name, value);
        }
    }
    /// Every global variable with its value as SHOW VARIABLES prints it.
    pub fn list(&self) -> Vec<(&'static str, String)> {
        let shown = definitions::all().iter().filter(|d| d.reach != Reach::Session);
        shown.map(|d| (d.name, d.meant(|meant| display(meant, &self.value(meant.name))))).collect()
    }
}

/// Variables of a session.
#[derive(Clone)]
pub struct Variables {
    globals: Arc<GlobalVariables>,
    /// What was global when the session began: what is now says nothing of it.
    begun_with: Arc<Values>,
    own: Values,
    /// Of the `sql_mode`: clients are told with every result, and every expression asks whether wrong values are refused.
    no_backslash_escapes: bool,
    strict: bool,
    /// `@@timestamp`, in microseconds, if it was set.
    fixed_time: Option<i64>,
    /// `@@time_zone` and `@@transaction_read_only`: every statement asks for them.
    zone: Zone,
    read_only: bool,
    /// `@@profiling`.
    profiles: bool,
    /// `@@max_execution_time`.
    time_limit: Option<Duration>,
    /// `@@max_allowed_packet`: functions ask for it with every long result.
    packet_bytes: usize,
    /// `@@net_read_timeout` and `@@net_write_timeout`.
    net_timeouts: (Duration, Duration),
    /// `@@auto_increment_increment` and `@@auto_increment_offset`.
    auto_increment: (u64, u64),
    charsets: Charsets,
    /// `@@collation_connection`.
    connection: Collation,
    /// The number of the collation that results say their texts have, and the bytes of a character.
    results: (u16, u32),
    /// How often one of `PLANNED_WITH` has been set.
    planned_with: u64,
    /// Those that run, each called by the one before it.
    programs: Vec<Running>,
}

/// What the client's statements are written in and its results are to be in, where that is not UTF-8.
type Charsets = (Option<Charset>, Option<Charset>);

impl Variables {
    pub fn new(globals: &Arc<GlobalVariables>) -> Self {
        let mut all = Self {
            globals: globals.clone(),
            begun_with: globals.of_sessions.read().clone(),
            own: Values::new(),
            no_backslash_escapes: false,
            strict: false,
            fixed_time: None,
            zone: Zone::UTC,
            read_only: false,
            profiles: false,
            time_limit: None,
            packet_bytes: 0,
            net_timeouts: (Duration::ZERO, Duration::ZERO),
            auto_increment: (1, 1),
            charsets: (None, None),
            connection: Collation::default(),
            results: (0, 0),
            planned_with: 0,
            programs: Vec::new(),
        };
        all.take_note();
        all
    }
    fn take_note(&mut self) {
        self.no_backslash_escapes = self.sql_mode().contains("NO_BACKSLASH_ESCAPES");
        self.strict = self.sql_mode().contains("STRICT_");
        self.zone = Zone::by_name(&self.text("time_zone")).unwrap_or_default();
        self.read_only = self.is_on("transaction_read_only");
        self.profiles = self.is_on("profiling");
        let limit = u64::try_from(self.number("max_execution_time")).unwrap_or(0);
        let charset = |name| Charset::by_name(&self.text(name));
        self.charsets = (charset("character_set_client"), charset("character_set_results"));
        self.connection = Collation::by_name(&self.text("collation_connection")).unwrap_or_default();
        let results = self.text("character_set_results");
        let same = self.connection.info().charset == results;
        let results = if same { self.connection } else { charset_named(&results).unwrap_or_default() };
        self.results = (results.info().id, results.character_bytes());
        self.time_limit = (limit > 0).then(|| Duration::from_millis(limit));
        self.packet_bytes = usize::try_from(self.number("max_allowed_packet")).unwrap_or(usize::MAX);
        let positive = |name| self.number(name).max(1).unsigned_abs();
        let seconds = |name| Duration::from_secs(positive(name));
        (self.net_timeouts, self.auto_increment) = (
            (seconds("net_read_timeout"), seconds("net_write_timeout")),
            (positive("auto_increment_increment"), positive("auto_increment_offset")),
        );
        self.fixed_time = match self.own.get("timestamp") {
            Some(Value::Double(seconds)) if *seconds > 0.0 => Some((seconds * 1e6).round() as i64),
            _ => None,
        };
    }
    /// What plans hold for besides the catalog, the database and the `sql_mode`: another number, other plans.
    pub fn planned_with(&self) -> u64 {
        self.planned_with
    }
    /// What the session has said itself.
    pub fn own(&self) -> impl Iterator<Item = (&'static str, &Value)> {
        self.own.iter().map(|(name, value)| (*name, value))
    }
    /// Takes over what another session has said; false if it is the same as here. A variable that is not known here is left
    /// out: the other session is that of a newer build.
    pub fn adopt(&mut self, own: impl Iterator<Item = (String, Value)>) -> bool {
        let known = |(name, value): (String, Value)| definition(&name).ok().map(|found| (found.name, value));
        let own: HashMap<_, _> = own.filter_map(known).collect();
        if own == self.own {
            return false;
        }
        self.own = own;
        self.take_note();
        true
    }
    /// Whether a replica passes writes on to the writer.
    pub fn forwards(&self) -> bool {
        !self.globals.multi_master && !self.value("aurora_replica_read_consistency").text().is_empty()
    }
    /// The present, where SET has said what it is.
    pub fn fixed_time(&self) -> Option<i64> {
        self.fixed_time
    }
    pub fn no_backslash_escapes(&self) -> bool {
        self.no_backslash_escapes
    }
    fn value(&self, name: &'static str) -> Value {
        let own = self.own.get(name).or_else(|| self.begun_with.get(name));
        own.cloned().unwrap_or_else(|| self.globals.value(name))
    }
    /// The session's value, or the global one of a variable that has no other.
    ///
    /// # Errors
    ///
    /// 1193.
    pub fn get(&self, name: &str) -> SqlResult<Value> {
        Ok(self.value(definition(name)?.name))
    }
    /// As [`Self::get`]; 1238 for a variable that sessions do not have.
    pub fn get_own(&self, name: &str) -> SqlResult<Value> {
        match definition(name)? {
            Definition { name, reach: Reach::Global, .. } => {
                Err(SqlError::new(1238, format!("Variable '{name}' is a GLOBAL variable")))
            }
            found => Ok(self.value(found.name)),
        }
    }
    /// Whether clients take its number for one with a sign.
    pub fn has_sign(&self, name: &str) -> SqlResult<bool> {
        Ok(!matches!(definition(name)?.kind, Kind::Int(..)))
    }
    /// See [`GlobalVariables::get`].
    pub fn get_global(&self, name: &str) -> SqlResult<Value> {
        self.globals.get(name)
    }
    /// Assigns a value; returns the warning about a number outside the variable's bounds, or about a value without effect.
    ///
    /// # Errors
    ///
    /// 1193, 1231, 1238.
    pub fn set(&mut self, scope: Scope, name: &str, to: SetTo) -> SqlResult<Option<SqlError>> {
        let found = definition(name)?;
        if matches!(found.effect, Effect::Fixed | Effect::Startup) {
            return Err(SqlError::read_only_variable(found.name));
        }
        let refused = match (scope, found.reach) {
            (Scope::Session, Reach::Global) => {
                Some((1229, "a GLOBAL variable and should be set with SET GLOBAL"))
            }
            (Scope::Global, Reach::Session) => {
                Some((1228, "a SESSION variable and can't be used with SET GLOBAL"))
            }
            _ => None,
        };
        if let Some((code, why)) = refused {
            return Err(SqlError::new(code, format!("Variable '{}' is {why}", found.name)));
        }
        let mut warning = None;
        let mut value = match (to, scope) {
            (SetTo::Value(given), scope) if matches!(found.kind, Kind::Flags) => {
                let global = scope == Scope::Global;
                let before = if global { self.globals.value(found.name) } else { self.value(found.name) };
                flags(found, &before.text(), &given.text())?
            }
            (SetTo::Value(given), _) => {
                let value = check(found, &given)?;
                warning = self.out_of_bounds(found, &given)?;
                value
            }
            (SetTo::Default, Scope::Global) => self.globals.default_of(found)?,
            (SetTo::Default, Scope::Session) => {
                self.planned_with += u64::from(PLANNED_WITH.contains(&found.name));
                self.lend(found.name);
                self.own.remove(found.name);
                // That is what new sessions begin with now.
                let default = self.globals.value(found.name);
                if self.value(found.name) != default {
                    self.own.insert(found.name, default);
                }
                self.take_note();
                return Ok(None);
            }
        };
        if let Some(ineffective) = self.globals.ineffective(found, &value)? {
            if let Some(refusal) = ineffective.refusal {
                return Err(refusal);
            }
            warning = Some(SqlError::new(NO_EFFECT, ineffective.message));
            value = ineffective.stored;
        }
        self.planned_with += u64::from(PLANNED_WITH.contains(&found.name));
        if scope == Scope::Global {
            self.globals.put_with_partner(found.name, value);
        } else {
            let partner = partner(found.name, &value);
            for (name, value) in [(found.name, value)].into_iter().chain(partner) {
                self.lend(name);
                self.own.insert(name, value);
            }
        }
        self.take_note();
        Ok(warning)
    }
    /// 1292 for a number that was brought to the nearest bound; with STRICT_ALL_TABLES that is an error, 1231.
    fn out_of_bounds(&self, found: &Definition, given: &Value) -> SqlResult<Option<SqlError>> {
        let (Kind::Int(low, high) | Kind::Signed(low, high)) = &found.kind else { return Ok(None) };
        let shown = given.display().unwrap_or_default();
        let number: i128 = shown.parse().unwrap_or(*low);
        if (*low..=*high).contains(&number) {
            return Ok(None);
        }
        if self.sql_mode().contains("STRICT_ALL_TABLES") {
            return Err(SqlError::wrong_variable_value(found.name, &shown));
        }
        Ok(Some(SqlError::new(1292, format!("Truncated incorrect {} value: '{shown}'", found.name))))
    }
    /// SET NAMES; `None`: the server's own character set. Without `literals` those get the character set of the database.
    ///
    /// # Errors
    ///
    /// 1115, 1273, 1253.
    pub fn set_names(&mut self, charset: Option<&str>, name: Option<&str>, literals: bool) -> SqlResult<()> {
        let charset = charset.unwrap_or("utf8mb4").to_ascii_lowercase();
        let default = charset_named(&charset)?;
        let chosen = name.map_or(Ok(default), collation_named)?;
        if chosen.info().charset != default.info().charset {
            return Err(SqlError::wrong_collation(name.unwrap_or_default(), &charset));
        }
        if !is_spoken(&charset) {
            return Err(SqlError::wrong_variable_value("character_set_client", &charset));
        }
        for name in ["character_set_client", "character_set_connection", "collation_connection"] {
            self.lend(name);
        }
        for name in ["character_set_client", "character_set_results"] {
            self.own.insert(name, chosen.info().charset.into());
        }
        let connection = if literals { chosen } else { collation_named(&self.text("collation_database"))? };
        self.own.insert("character_set_connection", connection.info().charset.into());
        self.own.insert("collation_connection", connection.name().into());
        self.planned_with += 1;
        self.take_note();
        Ok(())
    }
    /// The default database is another one, with this collation.
    pub fn set_database(&mut self, collation: Collation) {
        self.own.insert("collation_database", collation.name().into());
        self.own.insert("character_set_database", collation.info().charset.into());
    }
    /// What new databases have, if nobody says otherwise.
    pub fn server_collation(&self) -> Collation {
        Collation::by_name(&self.text("collation_server")).unwrap_or_default()
    }
    /// That of literals.
    pub fn connection_collation(&self) -> Collation {
        self.connection
    }
    pub fn results_collation(&self) -> (u16, u32) {
        self.results
    }
    pub fn charsets(&self) -> Charsets {
        self.charsets
    }
    /// Every variable with the session's value as SHOW VARIABLES prints it.
    pub fn list(&self) -> Vec<(&'static str, String)> {
        let shown = |d: &'static Definition| d.meant(|meant| display(meant, &self.value(meant.name)));
        definitions::all().iter().map(|d| (d.name, shown(d))).collect()
    }
    pub fn is_on(&self, name: &'static str) -> bool {
        self.value(name) == Value::Int(1)
    }
    fn text(&self, name: &'static str) -> String {
        self.value(name).display().unwrap_or_default()
    }
    pub fn number(&self, name: &'static str) -> i64 {
        match self.value(name) {
            Value::Int(value) => value,
            Value::UInt(value) => i64::try_from(value).unwrap_or(i64::MAX),
            _ => 0,
        }
    }
    pub fn autocommit(&self) -> bool {
        self.is_on("autocommit")
    }
    pub fn isolation(&self) -> IsolationLevel {
        match self.text("transaction_isolation").as_str() {
            "READ-UNCOMMITTED" => IsolationLevel::ReadUncommitted,
            "READ-COMMITTED" => IsolationLevel::ReadCommitted,
            "SERIALIZABLE" => IsolationLevel::Serializable,
            _ => IsolationLevel::RepeatableRead,
        }
    }
    /// Changes `@@transaction_isolation`, as SET TRANSACTION does.
    pub fn set_isolation(&mut self, scope: Scope, level: IsolationLevel) -> SqlResult<()> {
        // Its number is its place in `ISOLATION`.
        self.set(scope, "transaction_isolation", SetTo::Value(Value::Int(level as i64))).map(|_| ())
    }
    /// How long a SELECT may take.
    pub fn time_limit(&self) -> Option<Duration> {
        self.time_limit
    }
    /// The size of the largest string that a function may build.
    pub fn packet_bytes(&self) -> usize {
        self.packet_bytes
    }
    /// How long the client may pause while it sends a file, and while it receives a result.
    pub fn net_timeouts(&self) -> (Duration, Duration) {
        self.net_timeouts
    }
    /// The increment and the offset of generated AUTO_INCREMENT values.
    pub fn auto_increment(&self) -> (u64, u64) {
        self.auto_increment
    }
    /// A statement that takes longer is slow.
    pub fn long_query_time(&self) -> Duration {
        let seconds = match self.value("long_query_time") {
            Value::Double(seconds) => seconds,
            _ => 10.0,
        };
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }
    pub fn profiles(&self) -> bool {
        self.profiles
    }
    pub fn read_only(&self) -> bool {
        self.read_only
    }
    pub fn lock_wait_timeout(&self) -> Duration {
        Duration::from_secs(self.number("innodb_lock_wait_timeout").max(1).unsigned_abs())
    }
    /// Which commits a read must see; `wrote`: the session has written through the writer, and not read since.
    pub fn consistency(&self, wrote: bool) -> Freshness {
        let global = if self.globals.multi_master {
            self.text("aurora_mm_session_consistency_level") != "INSTANCE_RAW"
        } else {
            match &*self.value("aurora_replica_read_consistency").text() {
                "GLOBAL" => true,
                "SESSION" => wrote,
                _ => false,
            }
        };
        if global { Freshness::Global } else { Freshness::Local }
    }
    pub fn snapshot_isolation(&self) -> bool {
        self.is_on("innodb_snapshot_isolation")
    }
    pub fn autocommit_retries(&self) -> u32 {
        u32::try_from(self.number("borealis_autocommit_retries")).unwrap_or(0)
    }
    /// `@@borealis_max_transaction_bytes`, as it is at any time.
    pub fn transaction_limit(&self) -> TransactionLimit {
        self.globals.transaction_limit.clone()
    }
    pub fn recursion_depth(&self) -> i64 {
        self.number("cte_max_recursion_depth")
    }
    pub fn sql_mode(&self) -> &str {
        match self.own.get("sql_mode").or_else(|| self.begun_with.get("sql_mode")) {
            Some(Value::Text(modes)) => modes,
            _ => "",
        }
    }
    /// True if the `sql_mode` refuses wrong values.
    pub fn strict(&self) -> bool {
        self.strict
    }
    pub fn zone(&self) -> Zone {
        self.zone
    }
}

/// A character set and a collation go together, and so do a limit and whether it counts: what else changes with one of them.
fn partner(name: &str, value: &Value) -> Option<(&'static str, Value)> {
    const PAIRS: [[&str; 2]; 3] = [
        ["character_set_connection", "collation_connection"],
        ["character_set_database", "collation_database"],
        ["character_set_server", "collation_server"],
    ];
    if name == "max_join_size" {
        return Some(("sql_big_selects", Value::from(i64::from(*value == Value::UInt(u64::MAX)))));
    }
    let [charset, other] = *PAIRS.iter().find(|pair| pair.contains(&name))?;
    if name == charset {
        Some((other, Collation::of_charset(&value.text())?.name().into()))
    } else {
        Some((charset, Collation::by_name(&value.text())?.info().charset.into()))
    }
}

#[cfg(test)]
mod tests;
