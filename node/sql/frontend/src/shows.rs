//! SHOW: most of it is a query on `information_schema`, written in MySQL's SQL and translated like any other.

use node_sql_catalog::accounts::{Privileges, Who};
use node_sql_catalog::catalog::TableDef;
use node_sql_catalog::plan::{Show, Statement, TableName};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::{quoted, text};

use super::ast::{Name, ShowStatement, ShowWhat, Statement as Ast};
use super::binder::Binder;
use super::changes::named_table;
use super::lexer::{Tok, syntax_error};
use super::parser::Parser;
use super::privileges::Accesses;

const ENGINES: &str = "SELECT ENGINE AS Engine, SUPPORT AS Support, COMMENT AS `Comment`, TRANSACTIONS AS Transactions, XA, SAVEPOINTS AS Savepoints FROM information_schema.engines";
const CHARACTER_SETS: &str = "SELECT CHARACTER_SET_NAME AS `Charset`, DESCRIPTION AS Description, DEFAULT_COLLATE_NAME AS `Default collation`, MAXLEN AS Maxlen FROM information_schema.character_sets ORDER BY 1";
const COLLATIONS: &str = "SELECT COLLATION_NAME AS `Collation`, CHARACTER_SET_NAME AS `Charset`, ID AS Id, IS_DEFAULT AS `Default`, IS_COMPILED AS Compiled, SORTLEN AS Sortlen, PAD_ATTRIBUTE AS Pad_attribute FROM information_schema.collations ORDER BY 1";
const DATABASES: &str = "SELECT SCHEMA_NAME AS `Database` FROM information_schema.schemata ORDER BY 1";
const PLUGINS: &str = "SELECT PLUGIN_NAME AS Name, PLUGIN_STATUS AS Status, PLUGIN_TYPE AS Type, PLUGIN_LIBRARY AS Library, PLUGIN_LICENSE AS License FROM information_schema.plugins";
/// `?` stands for what is shown of a statement.
const PROCESSES: &str = "SELECT ID AS Id, USER AS `User`, HOST AS Host, DB AS db, COMMAND AS Command, TIME AS `Time`, STATE AS State, ? AS Info FROM information_schema.processlist ORDER BY ID";
/// Of the kind that `?` stands for.
const ROUTINES: &str = "SELECT ROUTINE_SCHEMA AS `Db`, ROUTINE_NAME AS `Name`, ROUTINE_TYPE AS `Type`, DEFINER AS `Definer`, LAST_ALTERED AS `Modified`, CREATED AS `Created`, SECURITY_TYPE AS `Security_type`, ROUTINE_COMMENT AS `Comment`, CHARACTER_SET_CLIENT AS character_set_client, COLLATION_CONNECTION AS collation_connection, DATABASE_COLLATION AS `Database Collation` FROM information_schema.routines WHERE ROUTINE_TYPE = ? ORDER BY 1, 2";
/// Behind a name `#` says that it is an INT, `##` a BIGINT.
const BINARY_LOG_STATUS: &str = "File Position## Binlog_Do_DB Binlog_Ignore_DB Executed_Gtid_Set";
const REPLICA_STATUS: &str = "Replica_IO_State Source_Host Source_User Source_Port# Connect_Retry# Source_Log_File Read_Source_Log_Pos## Relay_Log_File Relay_Log_Pos## Relay_Source_Log_File Replica_IO_Running Replica_SQL_Running Replicate_Do_DB Replicate_Ignore_DB Replicate_Do_Table Replicate_Ignore_Table Replicate_Wild_Do_Table Replicate_Wild_Ignore_Table Last_Errno# Last_Error Skip_Counter# Exec_Source_Log_Pos## Relay_Log_Space## Until_Condition Until_Log_File Until_Log_Pos## Source_SSL_Allowed Source_SSL_CA_File Source_SSL_CA_Path Source_SSL_Cert Source_SSL_Cipher Source_SSL_Key Seconds_Behind_Source## Source_SSL_Verify_Server_Cert Last_IO_Errno# Last_IO_Error Last_SQL_Errno# Last_SQL_Error Replicate_Ignore_Server_Ids Source_Server_Id# Source_UUID Source_Info_File SQL_Delay# SQL_Remaining_Delay# Replica_SQL_Running_State Source_Retry_Count## Source_Bind Last_IO_Error_Timestamp Last_SQL_Error_Timestamp Source_SSL_Crl Source_SSL_Crlpath Retrieved_Gtid_Set Executed_Gtid_Set Auto_Position# Replicate_Rewrite_DB Channel_Name Source_TLS_Version Source_public_key_path Get_Source_public_key# Network_Namespace";
/// The same under the names that it had before.
const SLAVE_STATUS: &str = "Slave_IO_State Master_Host Master_User Master_Port# Connect_Retry# Master_Log_File Read_Master_Log_Pos## Relay_Log_File Relay_Log_Pos## Relay_Master_Log_File Slave_IO_Running Slave_SQL_Running Replicate_Do_DB Replicate_Ignore_DB Replicate_Do_Table Replicate_Ignore_Table Replicate_Wild_Do_Table Replicate_Wild_Ignore_Table Last_Errno# Last_Error Skip_Counter# Exec_Master_Log_Pos## Relay_Log_Space## Until_Condition Until_Log_File Until_Log_Pos## Master_SSL_Allowed Master_SSL_CA_File Master_SSL_CA_Path Master_SSL_Cert Master_SSL_Cipher Master_SSL_Key Seconds_Behind_Master## Master_SSL_Verify_Server_Cert Last_IO_Errno# Last_IO_Error Last_SQL_Errno# Last_SQL_Error Replicate_Ignore_Server_Ids Master_Server_Id# Master_UUID Master_Info_File SQL_Delay# SQL_Remaining_Delay# Slave_SQL_Running_State Master_Retry_Count## Master_Bind Last_IO_Error_Timestamp Last_SQL_Error_Timestamp Master_SSL_Crl Master_SSL_Crlpath Retrieved_Gtid_Set Executed_Gtid_Set Auto_Position# Replicate_Rewrite_DB Channel_Name Master_TLS_Version Master_public_key_path Get_master_public_key# Network_Namespace";
/// Of the database that `?` stands for.
const EVENTS: &str = "SELECT EVENT_SCHEMA AS `Db`, EVENT_NAME AS `Name`, DEFINER AS `Definer`, TIME_ZONE AS `Time zone`, EVENT_TYPE AS `Type`, EXECUTE_AT AS `Execute at`, INTERVAL_VALUE AS `Interval value`, INTERVAL_FIELD AS `Interval field`, STARTS AS `Starts`, ENDS AS `Ends`, STATUS AS `Status`, ORIGINATOR AS `Originator`, CHARACTER_SET_CLIENT AS character_set_client, COLLATION_CONNECTION AS collation_connection, DATABASE_COLLATION AS `Database Collation` FROM information_schema.events WHERE EVENT_SCHEMA = ? ORDER BY EVENT_NAME";
const TRIGGERS: &str = "SELECT TRIGGER_NAME AS `Trigger`, EVENT_MANIPULATION AS `Event`, EVENT_OBJECT_TABLE AS `Table`, ACTION_STATEMENT AS `Statement`, ACTION_TIMING AS `Timing`, CREATED AS `Created`, SQL_MODE AS sql_mode, DEFINER AS `Definer`, CHARACTER_SET_CLIENT AS character_set_client, COLLATION_CONNECTION AS collation_connection, DATABASE_COLLATION AS `Database Collation` FROM information_schema.triggers WHERE TRIGGER_SCHEMA = ? ORDER BY EVENT_OBJECT_TABLE, ACTION_ORDER";
const TABLE_STATUS: &str = "SELECT TABLE_NAME AS Name, ENGINE AS Engine, VERSION AS Version, ROW_FORMAT AS Row_format, TABLE_ROWS AS `Rows`, AVG_ROW_LENGTH AS Avg_row_length, DATA_LENGTH AS Data_length, MAX_DATA_LENGTH AS Max_data_length, INDEX_LENGTH AS Index_length, DATA_FREE AS Data_free, AUTO_INCREMENT AS Auto_increment, CREATE_TIME AS Create_time, UPDATE_TIME AS Update_time, CHECK_TIME AS Check_time, TABLE_COLLATION AS `Collation`, CHECKSUM AS `Checksum`, CREATE_OPTIONS AS Create_options, TABLE_COMMENT AS `Comment` FROM information_schema.tables WHERE TABLE_SCHEMA = ? ORDER BY 1";
const OPEN_TABLES: &str = "SELECT OBJECT_SCHEMA AS `Database`, OBJECT_NAME AS `Table`, COUNT(*) AS In_use, COUNT(NULL) AS Name_locked FROM performance_schema.`!open_tables`";
/// What SHOW PROFILE can be asked for, and the columns that tell it.
const PROFILES: [(&str, &str); 8] = [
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
    pub(crate) fn show(&mut self) -> SqlResult<Ast> {
        let unfiltered = self.is_any(&["PLUGINS", "PROCESSLIST"]) || self.is_word_at(1, "PROCESSLIST");
        let what = self.show_what()?;
        let like = if unfiltered { None } else { self.after("LIKE", Self::string)? };
        let ends = unfiltered || like.is_some();
        let filter = if ends { None } else { self.after("WHERE", |p| p.written(Self::expr))? };
        Ok(Ast::Show(ShowStatement { what, like, filter: filter.map(str::to_owned) }))
    }

    /// `FROM database`, which may be left out.
    fn in_database(&mut self) -> SqlResult<Option<String>> {
        if self.skip_any(&["FROM", "IN"]).is_some() { self.identifier().map(Some) } else { Ok(None) }
    }

    fn in_table(&mut self) -> SqlResult<Name> {
        self.expect_any(&["FROM", "IN"])?;
        let table = self.name()?;
        Ok(Name { database: self.in_database()?.or(table.database), name: table.name })
    }

    fn show_warnings(&mut self, errors_only: bool) -> SqlResult<ShowWhat> {
        let limit = self.after("LIMIT", |p| {
            let first = p.unsigned()?;
            Ok(if p.skip_op(",") { (first, p.unsigned()?) } else { (0, first) })
        })?;
        Ok(ShowWhat::Computed(Show::Warnings { errors_only, limit }))
    }

    fn show_what(&mut self) -> SqlResult<ShowWhat> {
        let query = |sql: &str, like| ShowWhat::Query(sql.to_owned(), like);
        let empty = |columns, needs| ShowWhat::Computed(Show::Empty(columns, needs));
        let (client, replica) =
            (Privileges::SUPER.and(Privileges::REPLICATION_CLIENT), Privileges::REPLICATION_SLAVE);
        self.skip_word("EXTENDED");
        let full = self.skip_word("FULL");
        let global = self.skip_any(&["GLOBAL", "SESSION", "LOCAL"]) == Some("GLOBAL");
        let scope = if global { "global" } else { "session" };
        let start = self.start();
        let Tok::Word(word) = self.advance() else { return Err(syntax_error(self.text, start)) };
        Ok(match word.to_ascii_uppercase().as_str() {
            "TABLES" => ShowWhat::Tables(self.in_database()?, full),
            "TABLE" if self.skip_word("STATUS") => {
                ShowWhat::OfDatabase(self.in_database()?, TABLE_STATUS, "Name", Privileges::NONE)
            }
            "COLUMNS" | "FIELDS" => ShowWhat::Columns(self.in_table()?, full),
            "INDEX" | "INDEXES" | "KEYS" => ShowWhat::Index(self.in_table()?),
            "CREATE" => self.show_create()?,
            "WARNINGS" => self.show_warnings(false)?,
            "ERRORS" => self.show_warnings(true)?,
            "COUNT" => {
                self.enclosed(|p| p.expect_op("*"))?;
                let counted = self.expect_any(&["WARNINGS", "ERRORS"])?;
                ShowWhat::Computed(Show::WarningCount { errors_only: counted == "ERRORS" })
            }
            "GRANTS" => {
                let who = self.after("FOR", Self::account_name)?.filter(|who| *who != Who::default());
                let using = self.list_after("USING", Self::account_name)?;
                ShowWhat::Computed(Show::Grants { who, using })
            }
            "MASTER" | "BINARY" if self.skip_word("LOGS") => ShowWhat::BinaryLogs,
            "MASTER" if self.skip_word("STATUS") => empty(BINARY_LOG_STATUS, client),
            "BINARY" if self.skip_word("LOG STATUS") => empty(BINARY_LOG_STATUS, client),
            kind @ ("SLAVE" | "REPLICA") if self.skip_word("STATUS") => {
                empty(if kind == "SLAVE" { SLAVE_STATUS } else { REPLICA_STATUS }, client)
            }
            "REPLICAS" => empty("Server_Id# Host Port# Source_Id# Replica_UUID", replica),
            "SLAVE" if self.skip_word("HOSTS") => {
                empty("Server_id# Host Port# Master_id# Slave_UUID", replica)
            }
            "PROFILES" => ShowWhat::Computed(Show::Profiles),
            "PROFILE" => ShowWhat::Query(self.profile()?, "Status"),
            "ENGINE" => {
                let tells = self.is_word("INNODB") && self.is_word_at(1, "STATUS");
                self.skip_rest();
                if tells {
                    ShowWhat::Computed(Show::InnodbStatus)
                } else {
                    empty("Type Name Status", Privileges::PROCESS)
                }
            }
            "BINLOG" | "RELAYLOG" if self.skip_word("EVENTS") => {
                self.skip_rest();
                empty("Log_name Pos## Event_type Server_id# End_log_pos## Info", replica)
            }
            "OPEN" if self.skip_word("TABLES") => {
                let of = self.in_database()?.map(|of| format!(" WHERE OBJECT_SCHEMA = {}", text(&of)));
                let of = of.unwrap_or_default();
                ShowWhat::Query(format!("{OPEN_TABLES}{of} GROUP BY 1, 2 ORDER BY 1, 2"), "Table")
            }
            "EVENTS" if !full => ShowWhat::OfDatabase(self.in_database()?, EVENTS, "Name", Privileges::EVENT),
            "TRIGGERS" => ShowWhat::OfDatabase(self.in_database()?, TRIGGERS, "Table", Privileges::NONE),
            "PROCEDURE" | "FUNCTION" if self.skip_word("CODE") => {
                return Err(SqlError::feature_disabled("SHOW PROCEDURE|FUNCTION CODE", "--with-debug"));
            }
            kind @ ("PROCEDURE" | "FUNCTION") if self.skip_word("STATUS") => {
                ShowWhat::Query(ROUTINES.replace('?', &format!("'{kind}'")), "Name")
            }
            "VOLUME" if self.skip_word("STATUS") => ShowWhat::Computed(Show::Volume),
            "PRIVILEGES" => ShowWhat::Computed(Show::privileges()),
            "VARIABLES" => named_values("variables", scope),
            "STATUS" => named_values("status", scope),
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

    /// `SHOW PROFILE [what, …] [FOR QUERY number]`; of all but its duration nothing is measured.
    fn profile(&mut self) -> SqlResult<String> {
        let mut asked = [false; PROFILES.len()];
        while let Some(at) = PROFILES.iter().position(|(words, _)| self.skip_word(words)) {
            asked[at] = true;
            self.skip_op(",");
        }
        let columns =
            PROFILES.iter().zip(asked).filter(|((_, columns), is)| (*is || asked[0]) && !columns.is_empty());
        let columns: String = columns.map(|((_, columns), _)| format!(",{columns}")).collect();
        let query = match self.skip_word("FOR QUERY") {
            true => self.unsigned()?.to_string(),
            false => "(SELECT MAX(QUERY_ID) FROM information_schema.profiling)".to_owned(),
        };
        Ok(format!(
            "SELECT STATE AS Status, DURATION AS Duration{columns} FROM information_schema.profiling WHERE QUERY_ID = {query}"
        ))
    }

    fn show_create(&mut self) -> SqlResult<ShowWhat> {
        if let Some(what) = self.skip_any(&["TABLE", "VIEW"]) {
            return Ok(ShowWhat::CreateTable(self.name()?, what == "VIEW"));
        }
        if self.skip_any(&["DATABASE", "SCHEMA"]).is_some() {
            let if_not_exists = self.skip_word("IF NOT EXISTS");
            return Ok(ShowWhat::Computed(Show::CreateDatabase { name: self.identifier()?, if_not_exists }));
        }
        if let Some(kind) = self.skip_any(&["PROCEDURE", "FUNCTION", "TRIGGER", "EVENT"]) {
            let (database, name) = self.name()?.apart();
            return Ok(ShowWhat::Computed(Show::CreateProgram { kind, database, name }));
        }
        let who = Some(self.following("USER", Self::account_name)?).filter(|who| *who != Who::default());
        Ok(ShowWhat::Computed(Show::CreateUser { who }))
    }
}

impl Binder<'_> {
    /// SHOW.
    pub(crate) fn show(&mut self, show: ShowStatement) -> SqlResult<Statement> {
        let pattern = show.like.as_ref().map_or(String::new(), |like| format!(" ({like})"));
        let (mut sql, like) = match show.what {
            ShowWhat::Computed(show) => return self.ready(Statement::Show(show)),
            ShowWhat::BinaryLogs => return Err(SqlError::no_binary_logging()),
            ShowWhat::CreateTable(name, view) => {
                self.use_lock(&name, &name.name, false)?;
                let table = if view { self.view_named(&name)?.0 } else { self.table(&name)? };
                let (database, table) = (table.database.clone(), table.name.clone());
                return Ok(Statement::Show(Show::CreateTable { database, table, view }));
            }
            ShowWhat::OfDatabase(database, query, like, _) => {
                (query.replace('?', &text(&self.shown_database(database)?)), like.to_owned())
            }
            ShowWhat::Query(sql, "Database") => {
                let heading = format!("Database{pattern}");
                (sql.replace("`Database`", &quoted(&heading)), heading)
            }
            ShowWhat::Query(sql, like) => (sql, like.to_owned()),
            ShowWhat::Tables(database, full) => {
                let database = self.shown_database(database)?;
                let heading = format!("Tables_in_{database}{pattern}");
                let kind = if full { ", TABLE_TYPE AS `Table_type`" } else { "" };
                let sql = format!(
                    "SELECT TABLE_NAME AS {}{kind} FROM information_schema.tables WHERE TABLE_SCHEMA = {} ORDER BY 1",
                    quoted(&heading),
                    text(&database)
                );
                (sql, heading)
            }
            ShowWhat::Columns(table, full) => {
                let table = self.table(&table)?;
                if table.view.is_some() {
                    // One that cannot be read has none.
                    let accesses = std::mem::replace(&mut self.accesses, Accesses::muted());
                    self.scope_of(&named_table(&table))?;
                    self.accesses = accesses;
                }
                (columns_query(&table, full), "Field".to_owned())
            }
            ShowWhat::Index(table) => (index_query(&*self.table(&table)?), "Key_name".to_owned()),
        };
        if let Some(pattern) = &show.like {
            sql = format!("SELECT * FROM ({sql}) shown WHERE {} LIKE {}", quoted(&like), text(pattern));
        } else if let Some(filter) = &show.filter {
            sql = format!("SELECT * FROM ({sql}) shown WHERE {filter}");
        }
        self.cacheable = false;
        // Whatever is locked, what there is can be shown.
        let looks = std::mem::replace(&mut self.looks, true);
        let query = self.own_query(&sql);
        self.looks = looks;
        Ok(Statement::Query(query?))
    }

    fn shown_database(&self, database: Option<String>) -> SqlResult<String> {
        let database = self.database_of(database.as_deref())?;
        self.known_database(&database)?;
        Ok(database)
    }

    /// ANALYZE TABLE and its like: a row for each table. Only CHECK TABLE reads any rows.
    pub(crate) fn maintenance(
        &mut self,
        operation: &str,
        tables: &[Name],
        partitions: Option<&[String]>,
    ) -> SqlResult<Statement> {
        let (mut rows, mut analyzed, mut checked) = (Vec::new(), Vec::new(), Vec::new());
        for table in tables {
            let database = self.database_of(table.database.as_deref())?;
            let found = self.ctx.catalog.table(&database, &table.name)?;
            let name = format!("{database}.{}", table.name);
            let failed = |why: String| vec![("Error", why), ("status", "Operation failed".to_owned())];
            let done = ("status", "OK".to_owned());
            let note = |text: &str| ("note", text.to_owned());
            analyzed.extend(found.iter().filter(|_| operation == "analyze").map(|found| found.id));
            let locked = self.use_lock(table, &table.name, false).map(|()| found);
            let messages = match (locked, operation) {
                (Err(error), _) => failed(error.message),
                (Ok(None), _) => failed(format!("Table '{name}' doesn't exist")),
                (Ok(Some(table)), "check") => match super::view_columns(&table, self.ctx) {
                    Ok(_) if table.view.is_some() || table.id == 0 => vec![done],
                    Ok(_) => {
                        let stored = TableName { database, table: table.stored_name().to_owned() };
                        checked.push((rows.len(), stored));
                        vec![done]
                    }
                    Err(error) => vec![("Error", error.message), ("error", "Corrupt".to_owned())],
                },
                (Ok(Some(table)), _) if table.view.is_some() => failed(format!("'{name}' is not BASE TABLE")),
                (Ok(Some(table)), _) if partitions.is_some_and(|names| !has_partitions(&table, names)) => {
                    failed(format!("Error in list of partitions to {name}"))
                }
                (Ok(Some(_)), "optimize") if partitions.is_some() => {
                    let text = "Table does not support optimize on partitions. All partitions will be rebuilt and analyzed.";
                    vec![note(text), done]
                }
                (Ok(Some(_)), "optimize") => {
                    vec![note("Table does not support optimize, doing recreate + analyze instead"), done]
                }
                (Ok(Some(table)), "repair") if table.partitioning.is_none() => {
                    vec![note("The storage engine for the table doesn't support repair")]
                }
                (Ok(Some(_)), _) => vec![done],
            };
            for (kind, message) in messages {
                rows.push(vec![name.clone(), operation.to_owned(), kind.to_owned(), message]);
            }
        }
        Ok(Statement::Show(Show::Maintenance { rows, analyzed, checked }))
    }
}

/// Whether a table has partitions with these names.
fn has_partitions(table: &TableDef, names: &[String]) -> bool {
    table.partitioning.as_ref().is_some_and(|all| all.condition_of(table, names).is_ok())
}

fn named_values(kind: &str, scope: &str) -> ShowWhat {
    // The counters of statements are in no table that anybody else reads.
    let hidden = if kind == "status" { "!" } else { "" };
    let sql = format!(
        "SELECT VARIABLE_NAME AS Variable_name, VARIABLE_VALUE AS Value FROM performance_schema.`{hidden}{scope}_{kind}` ORDER BY 1"
    );
    ShowWhat::Query(sql, "Variable_name")
}

/// The rows of `information_schema` that are about a table.
fn about(table: &TableDef) -> String {
    format!("WHERE TABLE_SCHEMA = {} AND TABLE_NAME = {}", text(&table.database), text(&table.name))
}

fn columns_query(table: &TableDef, full: bool) -> String {
    let collation = if full { ", COLLATION_NAME AS `Collation`" } else { "" };
    let more = if full { ", PRIVILEGES AS `Privileges`, COLUMN_COMMENT AS `Comment`" } else { "" };
    // The place orders the rows without being shown.
    format!(
        "SELECT COLUMN_NAME AS `Field`, COLUMN_TYPE AS `Type`{collation}, IS_NULLABLE AS `Null`, COLUMN_KEY AS `Key`, COLUMN_DEFAULT AS `Default`, EXTRA AS `Extra`{more} FROM information_schema.columns {} ORDER BY ORDINAL_POSITION",
        about(table)
    )
}

fn index_query(table: &TableDef) -> String {
    "SELECT TABLE_NAME AS `Table`, NON_UNIQUE AS Non_unique, INDEX_NAME AS Key_name, SEQ_IN_INDEX AS Seq_in_index, COLUMN_NAME AS Column_name, COLLATION AS `Collation`, CARDINALITY AS Cardinality, SUB_PART AS Sub_part, NULL AS Packed, NULLABLE AS `Null`, INDEX_TYPE AS Index_type, COMMENT AS `Comment`, INDEX_COMMENT AS Index_comment, IS_VISIBLE AS Visible, EXPRESSION AS Expression FROM information_schema.statistics ".to_owned() + &about(table)
}
