//! Parsing of SHOW. Most variants are rewritten as a query on `information_schema`.

use node_sql_types::accounts::{AccountName, Privileges};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::quote_string;

use super::Parser;
use crate::ast::{QualifiedName, Show, ShowBinaryLog, ShowKind, ShowStatement, Statement};
use crate::lexer::{TokenKind, syntax_error};

const ENGINES: &str = "SELECT ENGINE AS Engine, SUPPORT AS Support, COMMENT AS `Comment`, TRANSACTIONS AS Transactions, XA, SAVEPOINTS AS Savepoints FROM information_schema.engines";
const CHARACTER_SETS: &str = "SELECT CHARACTER_SET_NAME AS `Charset`, DESCRIPTION AS Description, DEFAULT_COLLATE_NAME AS `Default collation`, MAXLEN AS Maxlen FROM information_schema.character_sets ORDER BY 1";
const COLLATIONS: &str = "SELECT COLLATION_NAME AS `Collation`, CHARACTER_SET_NAME AS `Charset`, ID AS Id, IS_DEFAULT AS `Default`, IS_COMPILED AS Compiled, SORTLEN AS Sortlen, PAD_ATTRIBUTE AS Pad_attribute FROM information_schema.collations ORDER BY 1";
const DATABASES: &str = "SELECT SCHEMA_NAME AS `Database` FROM information_schema.schemata ORDER BY 1";
const PLUGINS: &str = "SELECT PLUGIN_NAME AS Name, PLUGIN_STATUS AS Status, PLUGIN_TYPE AS Type, PLUGIN_LIBRARY AS Library, PLUGIN_LICENSE AS License FROM information_schema.plugins";
/// The query for SHOW PROCESSLIST. `?` is replaced by the expression for the statement text.
const PROCESSES: &str = "SELECT ID AS Id, USER AS `User`, HOST AS Host, DB AS db, COMMAND AS Command, TIME AS `Time`, STATE AS State, ? AS Info FROM information_schema.processlist ORDER BY ID";
/// The query for SHOW PROCEDURE STATUS and SHOW FUNCTION STATUS. `?` is replaced by the routine type.
const ROUTINES: &str = "SELECT ROUTINE_SCHEMA AS `Db`, ROUTINE_NAME AS `Name`, ROUTINE_TYPE AS `Type`, DEFINER AS `Definer`, LAST_ALTERED AS `Modified`, CREATED AS `Created`, SECURITY_TYPE AS `Security_type`, ROUTINE_COMMENT AS `Comment`, CHARACTER_SET_CLIENT AS character_set_client, COLLATION_CONNECTION AS collation_connection, DATABASE_COLLATION AS `Database Collation` FROM information_schema.routines WHERE ROUTINE_TYPE = ? ORDER BY 1, 2";
/// The columns of SHOW REPLICA STATUS. The suffix `#` marks an INT, and `##` a BIGINT.
const REPLICA_STATUS: &str = "Replica_IO_State Source_Host Source_User Source_Port# Connect_Retry# Source_Log_File Read_Source_Log_Pos## Relay_Log_File Relay_Log_Pos## Relay_Source_Log_File Replica_IO_Running Replica_SQL_Running Replicate_Do_DB Replicate_Ignore_DB Replicate_Do_Table Replicate_Ignore_Table Replicate_Wild_Do_Table Replicate_Wild_Ignore_Table Last_Errno# Last_Error Skip_Counter# Exec_Source_Log_Pos## Relay_Log_Space## Until_Condition Until_Log_File Until_Log_Pos## Source_SSL_Allowed Source_SSL_CA_File Source_SSL_CA_Path Source_SSL_Cert Source_SSL_Cipher Source_SSL_Key Seconds_Behind_Source## Source_SSL_Verify_Server_Cert Last_IO_Errno# Last_IO_Error Last_SQL_Errno# Last_SQL_Error Replicate_Ignore_Server_Ids Source_Server_Id# Source_UUID Source_Info_File SQL_Delay# SQL_Remaining_Delay# Replica_SQL_Running_State Source_Retry_Count## Source_Bind Last_IO_Error_Timestamp Last_SQL_Error_Timestamp Source_SSL_Crl Source_SSL_Crlpath Retrieved_Gtid_Set Executed_Gtid_Set Auto_Position# Replicate_Rewrite_DB Channel_Name Source_TLS_Version Source_public_key_path Get_Source_public_key# Network_Namespace";
/// The columns of SHOW REPLICA STATUS under their deprecated names.
const SLAVE_STATUS: &str = "Slave_IO_State Master_Host Master_User Master_Port# Connect_Retry# Master_Log_File Read_Master_Log_Pos## Relay_Log_File Relay_Log_Pos## Relay_Master_Log_File Slave_IO_Running Slave_SQL_Running Replicate_Do_DB Replicate_Ignore_DB Replicate_Do_Table Replicate_Ignore_Table Replicate_Wild_Do_Table Replicate_Wild_Ignore_Table Last_Errno# Last_Error Skip_Counter# Exec_Master_Log_Pos## Relay_Log_Space## Until_Condition Until_Log_File Until_Log_Pos## Master_SSL_Allowed Master_SSL_CA_File Master_SSL_CA_Path Master_SSL_Cert Master_SSL_Cipher Master_SSL_Key Seconds_Behind_Master## Master_SSL_Verify_Server_Cert Last_IO_Errno# Last_IO_Error Last_SQL_Errno# Last_SQL_Error Replicate_Ignore_Server_Ids Master_Server_Id# Master_UUID Master_Info_File SQL_Delay# SQL_Remaining_Delay# Slave_SQL_Running_State Master_Retry_Count## Master_Bind Last_IO_Error_Timestamp Last_SQL_Error_Timestamp Master_SSL_Crl Master_SSL_Crlpath Retrieved_Gtid_Set Executed_Gtid_Set Auto_Position# Replicate_Rewrite_DB Channel_Name Master_TLS_Version Master_public_key_path Get_master_public_key# Network_Namespace";
/// The query for SHOW EVENTS. `?` is replaced by the database name.
const EVENTS: &str = "SELECT EVENT_SCHEMA AS `Db`, EVENT_NAME AS `Name`, DEFINER AS `Definer`, TIME_ZONE AS `Time zone`, EVENT_TYPE AS `Type`, EXECUTE_AT AS `Execute at`, INTERVAL_VALUE AS `Interval value`, INTERVAL_FIELD AS `Interval field`, STARTS AS `Starts`, ENDS AS `Ends`, STATUS AS `Status`, ORIGINATOR AS `Originator`, CHARACTER_SET_CLIENT AS character_set_client, COLLATION_CONNECTION AS collation_connection, DATABASE_COLLATION AS `Database Collation` FROM information_schema.events WHERE EVENT_SCHEMA = ? ORDER BY EVENT_NAME";
const TRIGGERS: &str = "SELECT TRIGGER_NAME AS `Trigger`, EVENT_MANIPULATION AS `Event`, EVENT_OBJECT_TABLE AS `Table`, ACTION_STATEMENT AS `Statement`, ACTION_TIMING AS `Timing`, CREATED AS `Created`, SQL_MODE AS sql_mode, DEFINER AS `Definer`, CHARACTER_SET_CLIENT AS character_set_client, COLLATION_CONNECTION AS collation_connection, DATABASE_COLLATION AS `Database Collation` FROM information_schema.triggers WHERE TRIGGER_SCHEMA = ? ORDER BY EVENT_OBJECT_TABLE, ACTION_ORDER";
const TABLE_STATUS: &str = "SELECT TABLE_NAME AS Name, ENGINE AS Engine, VERSION AS Version, ROW_FORMAT AS Row_format, TABLE_ROWS AS `Rows`, AVG_ROW_LENGTH AS Avg_row_length, DATA_LENGTH AS Data_length, MAX_DATA_LENGTH AS Max_data_length, INDEX_LENGTH AS Index_length, DATA_FREE AS Data_free, AUTO_INCREMENT AS Auto_increment, CREATE_TIME AS Create_time, UPDATE_TIME AS Update_time, CHECK_TIME AS Check_time, TABLE_COLLATION AS `Collation`, CHECKSUM AS `Checksum`, CREATE_OPTIONS AS Create_options, TABLE_COMMENT AS `Comment` FROM information_schema.tables WHERE TABLE_SCHEMA = ? ORDER BY 1";
const OPEN_TABLES: &str = "SELECT OBJECT_SCHEMA AS `Database`, OBJECT_NAME AS `Table`, COUNT(*) AS In_use, COUNT(NULL) AS Name_locked FROM performance_schema.`!open_tables`";
/// The options of SHOW PROFILE, each with the columns that it adds.
const PROFILE_COLUMNS: [(&str, &str); 8] = [
    ("ALL", ""),
    ("CPU", "CPU_USER AS CPU_user,CPU_SYSTEM AS CPU_system"),
    ("CONTEXT SWITCHES", "CONTEXT_VOLUNTARY AS Context_voluntary,CONTEXT_INVOLUNTARY AS Context_involuntary"),
    ("BLOCK IO", "BLOCK_OPS_IN AS Block_ops_in,BLOCK_OPS_OUT AS Block_ops_out"),
    ("IPC", "MESSAGES_SENT AS Messages_sent,MESSAGES_RECEIVED AS Messages_received"),
    ("PAGE FAULTS", "PAGE_FAULTS_MAJOR AS Page_faults_major,PAGE_FAULTS_MINOR AS Page_faults_minor"),
    ("SWAPS", "SWAPS AS Swaps"),
    ("SOURCE", "SOURCE_FUNCTION AS Source_function,SOURCE_FILE AS Source_file,SOURCE_LINE AS Source_line"),
];

impl Parser<'_> {
    pub(crate) fn parse_show(&mut self) -> SqlResult<Statement> {
        let unfiltered =
            self.is_any_keyword(&["PLUGINS", "PROCESSLIST"]) || self.is_word_at(1, "PROCESSLIST");
        let kind = self.parse_show_kind()?;
        let like = if unfiltered { None } else { self.parse_if_keyword("LIKE", Self::parse_string)? };
        let ends = unfiltered || like.is_some();
        let filter =
            if ends { None } else { self.parse_if_keyword("WHERE", |p| p.capture_source(Self::parse_expr))? };
        Ok(Statement::Show(ShowStatement { kind, like, filter: filter.map(str::to_owned) }))
    }

    /// Parses an optional `FROM database` or `IN database`.
    fn parse_from_database(&mut self) -> SqlResult<Option<String>> {
        if self.skip_any_keyword(&["FROM", "IN"]).is_some() {
            self.parse_folded_identifier().map(Some)
        } else {
            Ok(None)
        }
    }

    fn parse_from_table(&mut self) -> SqlResult<QualifiedName> {
        self.expect_any_keyword(&["FROM", "IN"])?;
        let table = self.parse_qualified_name()?;
        Ok(QualifiedName { database: self.parse_from_database()?.or(table.database), name: table.name })
    }

    /// Parses an optional LIMIT into an offset and a count.
    fn parse_show_limit(&mut self) -> SqlResult<Option<(u64, u64)>> {
        self.parse_if_keyword("LIMIT", |p| {
            let first = p.parse_unsigned()?;
            Ok(if p.skip_op(",") {
                (first, p.parse_unsigned()?)
            } else {
                (p.parse_if_keyword("OFFSET", Self::parse_unsigned)?.unwrap_or(0), first)
            })
        })
    }

    fn parse_show_warnings(&mut self, errors_only: bool) -> SqlResult<ShowKind> {
        Ok(ShowKind::Computed(Show::Warnings { errors_only, limit: self.parse_show_limit()? }))
    }

    fn parse_binlog_events(&mut self) -> SqlResult<ShowBinaryLog> {
        let file = self.parse_if_keyword("IN", Self::parse_string)?.unwrap_or_default();
        let position = self.parse_if_keyword("FROM", Self::parse_unsigned)?.unwrap_or(0);
        let (offset, count) = self.parse_show_limit()?.unwrap_or((0, u64::MAX));
        Ok(ShowBinaryLog::Events { file, position, rows: offset..offset.saturating_add(count) })
    }

    fn parse_show_kind(&mut self) -> SqlResult<ShowKind> {
        let query = |sql: &str, like| ShowKind::Query(sql.to_owned(), like);
        let empty = |columns, required| ShowKind::Computed(Show::Empty(columns, required));
        let log = |show| ShowKind::Computed(Show::BinaryLog(show));
        let replica = Privileges::REPLICATION_SLAVE;
        self.skip_word("EXTENDED");
        let full = self.skip_word("FULL");
        let global = self.skip_any_keyword(&["GLOBAL", "SESSION", "LOCAL"]) == Some("GLOBAL");
        let scope = if global { "global" } else { "session" };
        let start = self.start();
        let TokenKind::Word(word) = self.advance() else { return Err(syntax_error(self.text, start)) };
        Ok(match word.to_ascii_uppercase().as_str() {
            "TABLES" => ShowKind::Tables(self.parse_from_database()?, full),
            "TABLE" if self.skip_word("STATUS") => {
                ShowKind::DatabaseQuery(self.parse_from_database()?, TABLE_STATUS, "Name", Privileges::NONE)
            }
            "COLUMNS" | "FIELDS" => ShowKind::Columns(self.parse_from_table()?, full),
            "INDEX" | "INDEXES" | "KEYS" => ShowKind::Index(self.parse_from_table()?),
            "CREATE" => self.parse_show_create()?,
            "WARNINGS" => self.parse_show_warnings(false)?,
            "ERRORS" => self.parse_show_warnings(true)?,
            "COUNT" => {
                self.in_parens(|p| p.expect_op("*"))?;
                let counted = self.expect_any_keyword(&["WARNINGS", "ERRORS"])?;
                ShowKind::Computed(Show::WarningCount { errors_only: counted == "ERRORS" })
            }
            "GRANTS" => {
                let account = self
                    .parse_if_keyword("FOR", Self::parse_account_name)?
                    .filter(|account| *account != AccountName::default());
                let using = self.parse_list_if_keyword("USING", Self::parse_account_name)?;
                ShowKind::Computed(Show::Grants { account, using })
            }
            "MASTER" | "BINARY" if self.skip_word("LOGS") => log(ShowBinaryLog::Files),
            "MASTER" if self.skip_word("STATUS") => log(ShowBinaryLog::Status),
            "BINARY" if self.is_8_4() && self.skip_word("LOG STATUS") => log(ShowBinaryLog::Status),
            kind @ ("SLAVE" | "REPLICA") if self.skip_word("STATUS") => {
                ShowKind::Computed(Show::ReplicaStatus(if kind == "SLAVE" {
                    SLAVE_STATUS
                } else {
                    REPLICA_STATUS
                }))
            }
            "REPLICAS" => empty("Server_Id# Host Port# Source_Id# Replica_UUID", replica),
            "SLAVE" if self.skip_word("HOSTS") => {
                empty("Server_id# Host Port# Master_id# Slave_UUID", replica)
            }
            "PROFILES" => ShowKind::Computed(Show::Profiles),
            "PROFILE" => ShowKind::Query(self.parse_show_profile()?, "Status"),
            "ENGINE" => {
                let is_innodb_status = self.is_word("INNODB") && self.is_word_at(1, "STATUS");
                self.skip_to_statement_end();
                if is_innodb_status {
                    ShowKind::Computed(Show::InnodbStatus)
                } else {
                    empty("Type Name Status", Privileges::PROCESS)
                }
            }
            "BINLOG" if self.skip_word("EVENTS") => log(self.parse_binlog_events()?),
            "RELAYLOG" if self.skip_word("EVENTS") => {
                self.skip_to_statement_end();
                empty(ShowBinaryLog::EVENT_COLUMNS, replica)
            }
            "OPEN" if self.skip_word("TABLES") => {
                let database_filter = self.parse_from_database()?.map(|database_filter| {
                    format!(" WHERE OBJECT_SCHEMA = {}", quote_string(&database_filter))
                });
                let database_filter = database_filter.unwrap_or_default();
                ShowKind::Query(
                    format!("{OPEN_TABLES}{database_filter} GROUP BY 1, 2 ORDER BY 1, 2"),
                    "Table",
                )
            }
            "EVENTS" if !full => {
                ShowKind::DatabaseQuery(self.parse_from_database()?, EVENTS, "Name", Privileges::EVENT)
            }
            "TRIGGERS" => {
                ShowKind::DatabaseQuery(self.parse_from_database()?, TRIGGERS, "Table", Privileges::NONE)
            }
            "PROCEDURE" | "FUNCTION" if self.skip_word("CODE") => {
                return Err(SqlError::feature_disabled("SHOW PROCEDURE|FUNCTION CODE", "--with-debug"));
            }
            kind @ ("PROCEDURE" | "FUNCTION") if self.skip_word("STATUS") => {
                ShowKind::Query(ROUTINES.replace('?', &format!("'{kind}'")), "Name")
            }
            "VOLUME" if self.skip_word("STATUS") => ShowKind::Computed(Show::Volume),
            "PRIVILEGES" => ShowKind::Computed(Show::privileges(self.mode.version())),
            "VARIABLES" => show_variables_query("variables", scope),
            "STATUS" => show_variables_query("status", scope),
            "DATABASES" | "SCHEMAS" => query(DATABASES, "Database"),
            "PROCESSLIST" => {
                query(&PROCESSES.replace('?', if full { "INFO" } else { "LEFT(INFO, 100)" }), "Info")
            }
            "ENGINES" => query(ENGINES, "Engine"),
            "STORAGE" if self.skip_word("ENGINES") => query(ENGINES, "Engine"),
            "COLLATION" => query(COLLATIONS, "Collation"),
            "CHARSET" => query(CHARACTER_SETS, "Charset"),
            "CHARACTER" if self.skip_word("SET") => query(CHARACTER_SETS, "Charset"),
            "PLUGINS" => query(PLUGINS, "Name"),
            _ => return Err(syntax_error(self.text, start)),
        })
    }

    /// Parses `SHOW PROFILE [type, …] [FOR QUERY number]` into a query. Only the duration is actually
    /// measured.
    fn parse_show_profile(&mut self) -> SqlResult<String> {
        let mut requested = [false; PROFILE_COLUMNS.len()];
        while let Some(at) = PROFILE_COLUMNS.iter().position(|(words, _)| self.skip_word(words)) {
            requested[at] = true;
            self.skip_op(",");
        }
        let columns = PROFILE_COLUMNS
            .iter()
            .zip(requested)
            .filter(|((_, columns), is)| (*is || requested[0]) && !columns.is_empty());
        let columns: String = columns.map(|((_, columns), _)| format!(",{columns}")).collect();
        let query = match self.skip_word("FOR QUERY") {
            true => self.parse_unsigned()?.to_string(),
            false => "(SELECT MAX(QUERY_ID) FROM information_schema.profiling)".to_owned(),
        };
        Ok(format!(
            "SELECT STATE AS Status, DURATION AS Duration{columns} FROM information_schema.profiling WHERE QUERY_ID = {query}"
        ))
    }

    fn parse_show_create(&mut self) -> SqlResult<ShowKind> {
        if let Some(kind) = self.skip_any_keyword(&["TABLE", "VIEW"]) {
            return Ok(ShowKind::CreateTable(self.parse_qualified_name()?, kind == "VIEW"));
        }
        if self.skip_any_keyword(&["DATABASE", "SCHEMA"]).is_some() {
            let if_not_exists = self.skip_word("IF NOT EXISTS");
            return Ok(ShowKind::Computed(Show::CreateDatabase {
                name: self.parse_folded_identifier()?,
                if_not_exists,
            }));
        }
        if let Some(kind) = self.skip_any_keyword(&["PROCEDURE", "FUNCTION", "TRIGGER", "EVENT"]) {
            let (database, name) = self.parse_program_name()?.into_parts();
            return Ok(ShowKind::Computed(Show::CreateProgram { kind, database, name }));
        }
        let account = Some(self.parse_after_keyword("USER", Self::parse_account_name)?)
            .filter(|account| *account != AccountName::default());
        Ok(ShowKind::Computed(Show::CreateUser { account }))
    }
}

fn show_variables_query(kind: &str, scope: &str) -> ShowKind {
    // SHOW STATUS reads a hidden system table, which includes the `Com_` statement counters that the
    // `performance_schema` status tables omit.
    let hidden = if kind == "status" { "!" } else { "" };
    let sql = format!(
        "SELECT VARIABLE_NAME AS Variable_name, VARIABLE_VALUE AS Value FROM performance_schema.`{hidden}{scope}_{kind}` ORDER BY 1"
    );
    ShowKind::Query(sql, "Variable_name")
}
