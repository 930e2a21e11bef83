//! Global and session system variables.

mod authentication;
mod binary_log;
mod definitions;
mod engine_version;
mod hints;
mod ineffective_settings;
mod stored_program_scope;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use foldhash::HashMap;
use node_error_codes::{
    ER_GLOBAL_VARIABLE, ER_INCORRECT_GLOBAL_LOCAL_VAR, ER_LOCAL_VARIABLE, ER_TRUNCATED_WRONG_VALUE,
    ER_WARN_DEPRECATED_SYNTAX,
};
use node_locks::RwLock;
use node_sql_parser::ast::VariableScope;
use node_sql_types::charset::{Charset, is_valid_client_charset};
use node_sql_types::collation::{Collation, charset_default_collation, collation_by_name};
use node_sql_types::engine_version::EngineVersion;
use node_sql_types::error::{NO_EFFECT_WARNING, SqlError, SqlResult};
use node_sql_types::isolation::IsolationLevel;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::time_zone::SqlTimeZone;
use node_sql_types::types::Value;
use node_store_api::row_store::{ReadFreshness, TransactionSizeLimit};

use definitions::{
    VariableAssignmentEffect, VariableDef, VariableScopes, VariableType, apply_flag_assignments, definition,
    display_value, validate_value,
};
pub use engine_version::{REMOVED_IN_8_4, selects_8_4};
pub use hints::ReplacedVariables;
pub use ineffective_settings::{check_engine_stores_rows, needs_restart, switches_binary_log};
use stored_program_scope::ProgramVariableScope;

/// Variables that affect query plans but are not part of the plan cache key.
const PLAN_AFFECTING_VARIABLES: &[&str] = &[
    "aurora_replica_read_consistency",
    "character_set_connection",
    "collation_connection",
    "collation_server",
    "div_precision_increment",
    "explicit_defaults_for_timestamp",
    "group_concat_max_len",
    "max_join_size",
    "sql_big_selects",
    "sql_safe_updates",
    "sql_select_limit",
    "time_zone",
];

/// The collation ID that [`SessionVariables::results_collation`] returns if `character_set_results` is NULL.
/// Each result column then has its own collation.
pub const UNCONVERTED_RESULTS: u16 = 0;

/// The value assigned to a system variable.
#[derive(Clone, Debug, PartialEq)]
pub enum AssignedValue {
    Value(Value),
    /// DEFAULT: the global value for a session variable, or the built-in default for a global one.
    Default,
}

/// An instance's identity and startup settings.
#[derive(Clone, Debug, Default)]
pub struct InstanceInfo {
    /// `@@aurora_server_id`.
    pub server_id: String,
    /// `@@hostname`.
    pub hostname: String,
    /// `@@port`.
    pub port: u16,
    /// `@@server_id`.
    pub numeric_server_id: u32,
    /// Whether the cluster is in multi-master mode, where reads are linearizable by default.
    pub multi_master: bool,
    /// The step and the offset of the AUTO_INCREMENT values that no other writer generates.
    pub auto_increment: (u64, u64),
    /// The size of the instance's row cache, which `innodb_buffer_pool_size` shows and sets.
    pub cache_size: Option<Arc<AtomicUsize>>,
    /// Values from the cluster's `parameters`.
    pub parameters: Vec<(String, String)>,
}

type VariableMap = HashMap<&'static str, Value>;

/// The instance's global system variables.
pub struct GlobalVariables {
    pub version: EngineVersion,
    /// The initial values for new sessions.
    session_defaults: RwLock<Arc<VariableMap>>,
    /// Variables that have only global scope.
    global_only: RwLock<VariableMap>,
    transaction_limit: TransactionSizeLimit,
    cache_size: Arc<AtomicUsize>,
    /// Whether `@@borealis_row_locks` is CLUSTER in multi-master mode, cached because every transaction reads it.
    cluster_row_locks: AtomicBool,
    /// The step of the series of AUTO_INCREMENT values that belongs to this instance.
    interleaved_step: u64,
    /// Whether a parameter or SET GLOBAL has chosen `@@auto_increment_increment`.
    is_step_assigned: AtomicBool,
    /// The query log settings, cached because every statement reads them.
    pub logging: QueryLogSettings,
    multi_master: bool,
    /// The default of `@@server_id`. Unlike the variable, it always differs between a cluster's instances.
    pub instance_number: u32,
    /// Defaults that differ between instances, such as `server_id`.
    instance_defaults: VariableMap,
    ineffective_parameters: RwLock<BTreeMap<String, String>>,
    log_parameters: RwLock<binary_log::LogParameters>,
}

/// Which query logs are enabled, and where they are written.
#[derive(Default)]
pub struct QueryLogSettings {
    pub general: AtomicBool,
    pub slow: AtomicBool,
    pub to_tables: AtomicBool,
    pub to_files: AtomicBool,
}

impl GlobalVariables {
    /// Creates the global variables and applies the cluster's parameters.
    ///
    /// # Errors
    ///
    /// Error 1193 for an unknown parameter, 1231 for an invalid value.
    pub fn new(info: &InstanceInfo) -> SqlResult<Self> {
        let hostname = if info.hostname.is_empty() { &info.server_id } else { &info.hostname };
        let positive = |value: u64| Value::from(i64::try_from(value.max(1)).unwrap_or(1));
        let mut instance_defaults = VariableMap::from_iter([
            ("aurora_server_id", info.server_id.as_str().into()),
            ("hostname", hostname.as_str().into()),
            ("server_id", i64::from(info.numeric_server_id).into()),
            ("auto_increment_offset", positive(info.auto_increment.1)),
        ]);
        if let Some(size) = &info.cache_size {
            instance_defaults
                .insert("innodb_buffer_pool_size", positive(size.load(Ordering::Relaxed) as u64));
        }
        if info.port != 0 {
            instance_defaults.insert("port", i64::from(info.port).into());
        }
        let all = Self {
            version: engine_version::selected_version(&info.parameters),
            session_defaults: RwLock::default(),
            global_only: RwLock::default(),
            transaction_limit: TransactionSizeLimit::default(),
            cache_size: info.cache_size.clone().unwrap_or_default(),
            cluster_row_locks: AtomicBool::new(false),
            interleaved_step: info.auto_increment.0,
            is_step_assigned: AtomicBool::new(false),
            logging: QueryLogSettings::default(),
            multi_master: info.multi_master,
            instance_number: info.numeric_server_id,
            instance_defaults,
            ineffective_parameters: RwLock::default(),
            log_parameters: RwLock::default(),
        };
        for known in
            all.definitions().filter(|known| known.with_alias_resolved(|target| target.name == known.name))
        {
            all.put(known.name, all.default_value(known)?);
        }
        // Apply in name order, so that a collation is set after its character set.
        let mut parameters: Vec<_> = info.parameters.iter().collect();
        parameters.sort_by_key(|(name, _)| name.to_ascii_lowercase());
        for (name, value) in parameters {
            all.set_parameter(name, Some(value))?;
        }
        Ok(all)
    }
    /// Returns the cluster parameters that have no effect or only partial effect, each with a warning.
    pub fn ineffective_parameters(&self) -> BTreeMap<String, String> {
        self.ineffective_parameters.read().clone()
    }
    /// Returns whether row locks and metadata locks must also block sessions on other writers.
    pub fn has_cluster_row_locks(&self) -> bool {
        self.cluster_row_locks.load(Ordering::Relaxed)
    }
    fn default_value(&self, variable: &VariableDef) -> SqlResult<Value> {
        let own = self.instance_defaults.get(variable.name).cloned();
        own.map_or_else(|| validate_value(variable, &self.default_text(variable).into()), Ok)
    }
    /// Assigns a variable and the one that follows it. `is_default` says that the user has chosen no value.
    fn assign(&self, name: &'static str, value: Value, is_default: bool) {
        if name == "auto_increment_increment" {
            self.is_step_assigned.store(!is_default, Ordering::Relaxed);
        }
        let linked = linked_variable_assignment(name, &value);
        [(name, value)].into_iter().chain(linked).for_each(|(name, value)| self.put(name, value));
    }
    /// Sets `@@read_only` on a writer that a blue/green deployment keeps from accepting writes.
    pub fn show_fence(&self, is_fenced: bool) {
        let read_only = Value::from(is_fenced || self.value("innodb_read_only") == Value::Int(1));
        if self.value("read_only") != read_only {
            self.put("read_only", read_only);
        }
    }
    /// Sets `@@innodb_read_only` and `@@read_only`.
    pub fn set_read_only(&self, read_only: bool) {
        for name in ["innodb_read_only", "read_only"] {
            self.put(name, read_only.into());
        }
    }
    /// Sets `@@server_uuid`.
    pub fn set_server_uuid(&self, uuid: &str) {
        self.put("server_uuid", uuid.into());
    }
    /// Returns the global value of a variable.
    ///
    /// # Errors
    ///
    /// Error 1193 for an unknown variable, 1238 for a session-only one.
    pub fn get(&self, name: &str) -> SqlResult<Value> {
        let variable = self.definition(name)?;
        if variable.scopes == VariableScopes::Session {
            return Err(SqlError::new(
                ER_INCORRECT_GLOBAL_LOCAL_VAR,
                format!("Variable '{}' is a SESSION variable", variable.name),
            ));
        }
        Ok(self.value(variable.name))
    }
    fn value(&self, name: &str) -> Value {
        if name == "system_time_zone" {
            // The abbreviation changes with daylight saving time.
            return SqlTimeZone::system().current_abbreviation().into();
        }
        // A reader of Aurora version 3 shows its role only in `@@innodb_read_only` (nethalo/dbsafe#54).
        if name == "read_only" && self.value("borealis_aurora_failures") == Value::Int(1) {
            return Value::Int(0);
        }
        let session_defaults = || self.session_defaults.read().get(name).cloned();
        self.global_only.read().get(name).cloned().or_else(session_defaults).unwrap_or(Value::Null)
    }
    fn put(&self, name: &'static str, value: Value) {
        if name == "borealis_max_transaction_bytes"
            && let Value::Int(bytes) = value
        {
            self.transaction_limit.set(usize::try_from(bytes).unwrap_or(usize::MAX));
        }
        match name {
            "borealis_row_locks" => {
                self.cluster_row_locks
                    .store(self.multi_master && value.text() == "CLUSTER", Ordering::Relaxed);
            }
            "innodb_buffer_pool_size" => {
                self.cache_size.store(value.text().parse().unwrap_or(usize::MAX), Ordering::Relaxed)
            }
            "general_log" => self.logging.general.store(value == Value::Int(1), Ordering::Relaxed),
            "slow_query_log" => self.logging.slow.store(value == Value::Int(1), Ordering::Relaxed),
            "log_output" => {
                let to = |destination| {
                    value.text().split(',').any(|one| one == destination) && value.text() != "NONE"
                };
                self.logging.to_tables.store(to("TABLE"), Ordering::Relaxed);
                self.logging.to_files.store(to("FILE"), Ordering::Relaxed);
            }
            _ => {}
        }
        if definition(name).is_ok_and(|variable| variable.scopes == VariableScopes::Global) {
            self.global_only.write().insert(name, value);
        } else {
            Arc::make_mut(&mut *self.session_defaults.write()).insert(name, value);
        }
    }
    /// Returns every global variable, formatted for SHOW VARIABLES.
    pub fn list(&self) -> Vec<(&'static str, String)> {
        let shown = self.definitions().filter(|d| d.scopes != VariableScopes::Session);
        shown
            .map(|d| {
                (d.name, d.with_alias_resolved(|target| display_value(target, &self.value(target.name))))
            })
            .collect()
    }
}

/// A session's system variables.
#[derive(Clone)]
pub struct SessionVariables {
    globals: Arc<GlobalVariables>,
    /// The global values when the session started. Later SET GLOBAL statements do not affect the session.
    initial_globals: Arc<VariableMap>,
    overrides: VariableMap,
    /// Cached `sql_mode` flags, which every result and expression needs.
    sql_mode: SqlMode,
    /// `@@timestamp`, in microseconds, if it was set.
    fixed_time: Option<i64>,
    /// Cached `@@time_zone`, which every statement reads.
    zone: SqlTimeZone,
    read_only: bool,
    profiling: bool,
    max_execution_time: Option<Duration>,
    /// `@@max_allowed_packet`, cached because SQL functions check every long result against it.
    max_allowed_packet: usize,
    /// `@@net_read_timeout` and `@@net_write_timeout`.
    net_timeouts: (Duration, Duration),
    /// `@@auto_increment_increment` and `@@auto_increment_offset`.
    auto_increment: (u64, u64),
    charsets: Charsets,
    collation_connection: Collation,
    /// The collation ID reported for string results, and its maximum bytes per character.
    results_encoding: (u16, u32),
    /// Incremented whenever one of `PLAN_AFFECTING_VARIABLES` is set.
    plan_generation: u64,
    /// The stack of running stored programs, outermost first.
    program_scopes: Vec<ProgramVariableScope>,
    /// The variables assigned since the last call of [`Self::take_assigned`].
    assigned: BTreeSet<&'static str>,
}

/// The character sets of client statements and of results; `None` means UTF-8.
type Charsets = (Option<Charset>, Option<Charset>);

impl SessionVariables {
    pub fn new(globals: &Arc<GlobalVariables>) -> Self {
        let mut all = Self {
            globals: globals.clone(),
            initial_globals: globals.session_defaults.read().clone(),
            overrides: VariableMap::default(),
            sql_mode: SqlMode::default(),
            fixed_time: None,
            zone: SqlTimeZone::UTC,
            read_only: false,
            profiling: false,
            max_execution_time: None,
            max_allowed_packet: 0,
            net_timeouts: (Duration::ZERO, Duration::ZERO),
            auto_increment: (1, 1),
            charsets: (None, None),
            collation_connection: Collation::default(),
            results_encoding: (0, 0),
            plan_generation: 0,
            program_scopes: Vec::new(),
            assigned: BTreeSet::new(),
        };
        all.refresh_cached_values();
        all
    }
    fn refresh_cached_values(&mut self) {
        self.sql_mode = SqlMode::from_stored(&self.get_string("sql_mode")).with_version(self.globals.version);
        self.zone = SqlTimeZone::by_name(&self.get_string("time_zone")).unwrap_or_default();
        self.read_only = self.is_enabled("transaction_read_only");
        self.profiling = self.is_enabled("profiling");
        let limit = u64::try_from(self.get_int("max_execution_time")).unwrap_or(0);
        self.charsets = (
            Charset::by_name(&self.get_string("character_set_client")),
            Charset::for_results(&self.get_string("character_set_results")),
        );
        self.collation_connection =
            Collation::by_name(&self.get_string("collation_connection")).unwrap_or_default();
        let results = self.get_string("character_set_results");
        let is_unconverted = results.is_empty();
        let same = self.collation_connection.info().charset == results;
        let results = if same {
            self.collation_connection
        } else {
            charset_default_collation(&results).unwrap_or_default()
        };
        let id = if is_unconverted { UNCONVERTED_RESULTS } else { results.info().id };
        self.results_encoding = (id, results.max_char_bytes());
        self.max_execution_time = (limit > 0).then(|| Duration::from_millis(limit));
        self.max_allowed_packet = usize::try_from(self.get_int("max_allowed_packet")).unwrap_or(usize::MAX);
        let positive = |name| self.get_int(name).max(1).unsigned_abs();
        let seconds = |name| Duration::from_secs(positive(name));
        (self.net_timeouts, self.auto_increment) = (
            (seconds("net_read_timeout"), seconds("net_write_timeout")),
            (positive("auto_increment_increment"), positive("auto_increment_offset")),
        );
        self.fixed_time = match self.overrides.get("timestamp") {
            Some(Value::Double(seconds)) if *seconds > 0.0 => Some((seconds * 1e6).round() as i64),
            _ => None,
        };
    }
    /// Returns a counter that changes when a variable that affects plans is set, which invalidates cached
    /// plans.
    pub fn plan_generation(&self) -> u64 {
        self.plan_generation
    }
    /// Returns the variables that this session has set.
    pub fn overrides(&self) -> impl Iterator<Item = (&'static str, &Value)> {
        self.overrides.iter().map(|(name, value)| (*name, value))
    }
    /// Replaces this session's settings with another session's. Returns false if they were already equal.
    /// Unknown variables, which come from a newer build, are ignored.
    pub fn replace_overrides(&mut self, own: impl Iterator<Item = (String, Value)>) -> bool {
        let known =
            |(name, value): (String, Value)| definition(&name).ok().map(|variable| (variable.name, value));
        let own: HashMap<_, _> = own.filter_map(known).collect();
        if own == self.overrides {
            return false;
        }
        let names = own.keys().chain(self.overrides.keys());
        self.assigned.extend(names.filter(|name| own.get(*name) != self.overrides.get(*name)));
        self.overrides = own;
        self.refresh_cached_values();
        true
    }
    /// Returns whether this session forwards writes from a replica to the writer.
    pub fn is_write_forwarding_enabled(&self) -> bool {
        !self.globals.multi_master && !self.value("aurora_replica_read_consistency").text().is_empty()
    }
    /// Returns whether a user has set `@@auto_increment_increment`, even if to its default value.
    pub fn is_auto_increment_step_assigned(&self) -> bool {
        self.overrides.contains_key("auto_increment_increment")
            || self.globals.is_step_assigned.load(Ordering::Relaxed)
    }
    /// Returns the time set with `SET timestamp`, in microseconds.
    pub fn fixed_time(&self) -> Option<i64> {
        self.fixed_time
    }
    pub fn no_backslash_escapes(&self) -> bool {
        self.sql_mode.contains(SqlMode::NO_BACKSLASH_ESCAPES)
    }
    fn value(&self, name: &'static str) -> Value {
        let own = self.overrides.get(name).or_else(|| self.initial_globals.get(name));
        own.cloned().unwrap_or_else(|| self.globals.value(name))
    }
    /// Returns a variable's session value, or its global value if it has no session scope.
    ///
    /// # Errors
    ///
    /// Error 1193 for an unknown variable.
    pub fn get(&self, name: &str) -> SqlResult<Value> {
        Ok(self.value(self.globals.definition(name)?.name))
    }
    /// Like [`Self::get`], but fails with error 1238 for a global-only variable.
    pub fn get_session(&self, name: &str) -> SqlResult<Value> {
        match self.globals.definition(name)? {
            VariableDef { name, scopes: VariableScopes::Global, .. } => Err(SqlError::new(
                ER_INCORRECT_GLOBAL_LOCAL_VAR,
                format!("Variable '{name}' is a GLOBAL variable"),
            )),
            variable => Ok(self.value(variable.name)),
        }
    }
    /// Returns whether the variable is reported to clients as signed.
    pub fn is_signed(&self, name: &str) -> SqlResult<bool> {
        Ok(!matches!(self.globals.definition(name)?.kind, VariableType::Int(..)))
    }
    /// Returns the global value of a variable, with the same errors as [`GlobalVariables::get`].
    pub fn get_global(&self, name: &str) -> SqlResult<Value> {
        self.globals.get(name)
    }
    /// Assigns a variable. Returns a warning if the value was clamped or has no effect.
    ///
    /// # Errors
    ///
    /// Error 1193 for an unknown variable, 1231 for an invalid value, 1238 for a read-only variable, 1621 for a
    /// read-only session value.
    pub fn set(
        &mut self,
        scope: VariableScope,
        name: &str,
        to: AssignedValue,
    ) -> SqlResult<Option<SqlError>> {
        let variable = self.globals.definition(name)?;
        let is_default = to == AssignedValue::Default;
        let (value, warning) = self.resolve_assignment(scope, variable, to)?;
        self.plan_generation += u64::from(PLAN_AFFECTING_VARIABLES.contains(&variable.name));
        match value {
            Some(value) if scope == VariableScope::Global => {
                self.globals.assign(variable.name, value, is_default)
            }
            Some(value) => {
                let linked = linked_variable_assignment(variable.name, &value);
                for (name, value) in [(variable.name, value)].into_iter().chain(linked) {
                    self.record_assignment(name);
                    self.overrides.insert(name, value);
                }
            }
            None => {
                self.record_assignment(variable.name);
                self.overrides.remove(variable.name);
                // DEFAULT means the current global value, not the one at session start.
                let default = self.globals.value(variable.name);
                if self.value(variable.name) != default {
                    self.overrides.insert(variable.name, default);
                }
            }
        }
        self.refresh_cached_values();
        Ok(warning)
    }
    /// Fails if [`Self::set`] would fail, and changes nothing.
    pub fn check(&self, scope: VariableScope, name: &str, to: AssignedValue) -> SqlResult<()> {
        self.resolve_assignment(scope, self.globals.definition(name)?, to).map(drop)
    }
    /// Fails unless `SET PERSIST_ONLY` assigns the value in force, because an instance stores no variables.
    pub fn check_persist_only(&self, name: &str, to: AssignedValue) -> SqlResult<()> {
        let variable = self.globals.definition(name)?;
        let (value, _) = self.resolve_assignment(VariableScope::Global, variable, to)?;
        match value == Some(self.globals.value(variable.name)) {
            true => Ok(()),
            false => Err(SqlError::unsupported("SET PERSIST_ONLY: use a cluster parameter")),
        }
    }
    /// Returns the value to store, or `None` for a session's DEFAULT, and any warning.
    fn resolve_assignment(
        &self,
        scope: VariableScope,
        variable: &'static VariableDef,
        to: AssignedValue,
    ) -> SqlResult<(Option<Value>, Option<SqlError>)> {
        if matches!(variable.effect, VariableAssignmentEffect::ReadOnly | VariableAssignmentEffect::AtStartup)
        {
            return Err(SqlError::read_only_variable(variable.name));
        }
        let refused = match (scope, variable.scopes) {
            (VariableScope::Session, VariableScopes::Global) => {
                Some((ER_GLOBAL_VARIABLE, "a GLOBAL variable and should be set with SET GLOBAL"))
            }
            (VariableScope::Global, VariableScopes::Session) => {
                Some((ER_LOCAL_VARIABLE, "a SESSION variable and can't be used with SET GLOBAL"))
            }
            _ => None,
        };
        if let Some((code, reason)) = refused {
            return Err(SqlError::new(code, format!("Variable '{}' is {reason}", variable.name)));
        }
        if scope == VariableScope::Session && variable.name == "max_allowed_packet" {
            return Err(SqlError::session_variable_is_read_only(variable.name));
        }
        let mut warning = None;
        let mut value = match (to, scope) {
            (AssignedValue::Value(given), scope) if matches!(variable.kind, VariableType::Flags) => {
                let global = scope == VariableScope::Global;
                let before =
                    if global { self.globals.value(variable.name) } else { self.value(variable.name) };
                apply_flag_assignments(variable, &before.text(), &given.text())?
            }
            (AssignedValue::Value(given), _) => {
                let value = validate_value(variable, &given)?;
                warning = self.check_bounds(variable, &given)?;
                value
            }
            (AssignedValue::Default, VariableScope::Global) => self.globals.default_value(variable)?,
            (AssignedValue::Default, VariableScope::Session) => return Ok((None, None)),
        };
        if let Some(ineffective) = self.globals.find_ineffective_setting(variable, &value)? {
            if let Some(refusal) = ineffective.refusal {
                return Err(refusal);
            }
            warning = Some(SqlError::new(NO_EFFECT_WARNING, ineffective.message));
            value = ineffective.stored;
        }
        if variable.name == "explicit_defaults_for_timestamp" && value == Value::Int(0) {
            let text = format!("'{}' is deprecated and will be removed in a future release.", variable.name);
            warning = Some(SqlError::new(ER_WARN_DEPRECATED_SYNTAX, text));
        }
        Ok((Some(value), warning))
    }
    /// Returns warning 1292 if a number was clamped to the variable's range, or fails with error 1231 under
    /// STRICT_ALL_TABLES.
    fn check_bounds(&self, variable: &VariableDef, given: &Value) -> SqlResult<Option<SqlError>> {
        let (VariableType::Int(low, high) | VariableType::Signed(low, high)) = &variable.kind else {
            return Ok(None);
        };
        let shown = given.display().unwrap_or_default();
        let number: i128 = shown.parse().unwrap_or(*low);
        if (*low..=*high).contains(&number) {
            return Ok(None);
        }
        if self.sql_mode().contains(SqlMode::STRICT_ALL_TABLES) {
            return Err(SqlError::wrong_variable_value(variable.name, &shown));
        }
        Ok(Some(SqlError::new(
            ER_TRUNCATED_WRONG_VALUE,
            format!("Truncated incorrect {} value: '{shown}'", variable.name),
        )))
    }
    /// Executes SET NAMES; a `charset` of `None` selects the server default. If `literals` is false, string
    /// literals use the database's character set.
    ///
    /// # Errors
    ///
    /// Errors 1115, 1273 and 1253 for an unknown or mismatched character set or collation.
    pub fn set_names(&mut self, charset: Option<&str>, name: Option<&str>, literals: bool) -> SqlResult<()> {
        let charset = charset.unwrap_or("utf8mb4").to_ascii_lowercase();
        let default = charset_default_collation(&charset)?;
        let chosen = name.map_or(Ok(default), collation_by_name)?;
        if chosen.info().charset != default.info().charset {
            return Err(SqlError::wrong_collation(name.unwrap_or_default(), &charset));
        }
        if !is_valid_client_charset(&charset) {
            return Err(SqlError::wrong_variable_value("character_set_client", &charset));
        }
        for name in ["character_set_client", "character_set_connection", "collation_connection"] {
            self.record_assignment(name);
        }
        for name in ["character_set_client", "character_set_results"] {
            self.overrides.insert(name, chosen.info().charset.into());
        }
        let connection =
            if literals { chosen } else { collation_by_name(&self.get_string("collation_database"))? };
        self.overrides.insert("character_set_connection", connection.info().charset.into());
        self.overrides.insert("collation_connection", connection.name().into());
        self.plan_generation += 1;
        self.refresh_cached_values();
        Ok(())
    }
    /// Updates the database character set and collation after the default database changes.
    pub fn set_database_collation(&mut self, collation: Collation) {
        self.overrides.insert("collation_database", collation.name().into());
        self.overrides.insert("character_set_database", collation.info().charset.into());
    }
    /// Returns the default collation for new databases.
    pub fn server_collation(&self) -> Collation {
        Collation::by_name(&self.get_string("collation_server")).unwrap_or_default()
    }
    /// Returns the collation of string literals (`collation_connection`).
    pub fn connection_collation(&self) -> Collation {
        self.collation_connection
    }
    /// Returns the collation ID reported for string results, and its maximum bytes per character.
    pub fn results_collation(&self) -> (u16, u32) {
        self.results_encoding
    }
    pub fn charsets(&self) -> Charsets {
        self.charsets
    }
    /// Returns every variable's session value, formatted for SHOW VARIABLES.
    pub fn list(&self) -> Vec<(&'static str, String)> {
        let shown = |d: &'static VariableDef| {
            d.with_alias_resolved(|target| display_value(target, &self.value(target.name)))
        };
        self.globals.definitions().map(|d| (d.name, shown(d))).collect()
    }
    /// Returns the variables assigned since the last call, with their values as SHOW VARIABLES displays them.
    pub fn take_assigned(&mut self) -> Vec<(&'static str, String)> {
        let names = std::mem::take(&mut self.assigned).into_iter();
        names
            .filter_map(|name| Some((name, display_value(definition(name).ok()?, &self.value(name)))))
            .collect()
    }
    /// Call this before a session variable is assigned.
    fn record_assignment(&mut self, name: &'static str) {
        self.assigned.insert(name);
        self.save_for_program_exit(name);
    }
    pub fn is_enabled(&self, name: &'static str) -> bool {
        self.value(name) == Value::Int(1)
    }
    pub fn get_string(&self, name: &'static str) -> String {
        self.value(name).display().unwrap_or_default()
    }
    pub fn get_int(&self, name: &'static str) -> i64 {
        match self.value(name) {
            Value::Int(value) => value,
            Value::UInt(value) => i64::try_from(value).unwrap_or(i64::MAX),
            _ => 0,
        }
    }
    pub fn autocommit(&self) -> bool {
        self.is_enabled("autocommit")
    }
    pub fn isolation(&self) -> IsolationLevel {
        match self.get_string("transaction_isolation").as_str() {
            "READ-UNCOMMITTED" => IsolationLevel::ReadUncommitted,
            "READ-COMMITTED" => IsolationLevel::ReadCommitted,
            "SERIALIZABLE" => IsolationLevel::Serializable,
            _ => IsolationLevel::RepeatableRead,
        }
    }
    /// Returns whether this session may use a level below REPEATABLE READ on a read replica.
    pub fn allows_read_committed_on_replica(&self) -> bool {
        self.globals.multi_master || self.is_enabled("aurora_read_replica_read_committed")
    }
    /// Changes `@@transaction_isolation`, as SET TRANSACTION does.
    pub fn set_isolation(&mut self, scope: VariableScope, level: IsolationLevel) -> SqlResult<()> {
        // The discriminants of `IsolationLevel` are in the same order as the allowed values of
        // `transaction_isolation`.
        self.set(scope, "transaction_isolation", AssignedValue::Value(Value::Int(level as i64))).map(|_| ())
    }
    /// Returns the time limit for SELECT statements.
    pub fn max_execution_time(&self) -> Option<Duration> {
        self.max_execution_time
    }
    /// Returns the maximum size in bytes of a string that a function may build.
    pub fn max_allowed_packet(&self) -> usize {
        self.max_allowed_packet
    }
    /// How long the client may pause while it sends a file, and while it receives a result.
    pub fn net_timeouts(&self) -> (Duration, Duration) {
        self.net_timeouts
    }
    /// The increment and the offset of generated AUTO_INCREMENT values.
    pub fn auto_increment(&self) -> (u64, u64) {
        self.auto_increment
    }
    /// Returns the threshold for the slow query log.
    pub fn long_query_time(&self) -> Duration {
        let seconds = match self.value("long_query_time") {
            Value::Double(seconds) => seconds,
            _ => 10.0,
        };
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }
    pub fn profiling(&self) -> bool {
        self.profiling
    }
    pub fn read_only(&self) -> bool {
        self.read_only
    }
    pub fn lock_wait_timeout(&self) -> Duration {
        Duration::from_secs(self.get_int("innodb_lock_wait_timeout").max(1).unsigned_abs())
    }
    /// Returns which commits a read must see. `wrote` is true if the session has forwarded a write to the
    /// writer and has not read since.
    pub fn required_read_freshness(&self, wrote: bool) -> ReadFreshness {
        let global = if self.globals.multi_master {
            self.get_string("aurora_mm_session_consistency_level") != "INSTANCE_RAW"
        } else {
            match &*self.value("aurora_replica_read_consistency").text() {
                "GLOBAL" => true,
                "SESSION" => wrote,
                _ => false,
            }
        };
        if global { ReadFreshness::Global } else { ReadFreshness::Local }
    }
    pub fn snapshot_isolation(&self) -> bool {
        self.is_enabled("innodb_snapshot_isolation")
    }
    pub fn autocommit_retries(&self) -> u32 {
        u32::try_from(self.get_int("borealis_autocommit_retries")).unwrap_or(0)
    }
    /// Returns a shared handle to `@@borealis_max_transaction_bytes`, which reflects later changes to the
    /// variable.
    pub fn transaction_limit(&self) -> TransactionSizeLimit {
        self.globals.transaction_limit.clone()
    }
    pub fn recursion_depth(&self) -> i64 {
        self.get_int("cte_max_recursion_depth")
    }
    pub fn sql_mode(&self) -> SqlMode {
        self.sql_mode
    }
    /// Returns whether `sql_mode` is strict.
    pub fn is_strict(&self) -> bool {
        self.sql_mode.is_strict()
    }
    pub fn zone(&self) -> SqlTimeZone {
        self.zone
    }
}

/// Returns the second variable, with its new value, that changes when `name` is set. A character set and its
/// collation change together, as do `max_join_size` and `sql_big_selects`.
fn linked_variable_assignment(name: &str, value: &Value) -> Option<(&'static str, Value)> {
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
        Some((other, Collation::default_for_charset(&value.text())?.name().into()))
    } else {
        Some((charset, Collation::by_name(&value.text())?.info().charset.into()))
    }
}

#[cfg(test)]
mod tests;
