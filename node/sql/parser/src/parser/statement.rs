//! Dispatches on a statement's first keyword, and parses transaction control, SET and other utility
//! statements.

use std::sync::Arc;

use node_error_codes::{
    ER_DATA_OUT_OF_RANGE, ER_EXPLAIN_INTO_FORMAT_NOT_SUPPORTED,
    ER_EXPLAIN_INTO_IMPLICIT_FORMAT_NOT_SUPPORTED, ER_REPLICA_CHANNEL_DOES_NOT_EXIST,
};
use node_sql_types::accounts::Privileges;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::isolation::IsolationLevel;
use node_sql_types::sql_mode::SqlMode;

use super::Parser;
use super::expression::NILADIC_FUNCTIONS;
use crate::ast::{
    CollationSpec, Command, DdlCommand, DiagnosticItem, ExplainFormat, Expr, IntoTarget, MAX_XID_PART_BYTES,
    ReplicationRequest, SetAssignment, Show, ShowKind, ShowStatement, Statement, Transaction, VariablePrefix,
    VariableScope, XaStartMode, XaStatement, Xid,
};
use crate::identifiers::{canonical_database, check_database_name};
use crate::lexer::TokenKind;
use crate::parse_program;
use crate::program_rules::ProgramKind;
use crate::stored_program::StoredProgram;

/// The condition information items of SIGNAL and GET DIAGNOSTICS.
pub(super) const CONDITION_ITEMS: &[&str] = &[
    "CLASS_ORIGIN",
    "SUBCLASS_ORIGIN",
    "CONSTRAINT_CATALOG",
    "CONSTRAINT_SCHEMA",
    "CONSTRAINT_NAME",
    "CATALOG_NAME",
    "SCHEMA_NAME",
    "TABLE_NAME",
    "COLUMN_NAME",
    "CURSOR_NAME",
    "MESSAGE_TEXT",
    "MYSQL_ERRNO",
    "RETURNED_SQLSTATE",
];

/// Unsupported statements that administer a standalone server's replication, plugins and files. Each entry
/// has the first keyword and the keywords that may follow it.
const UNSUPPORTED_ADMIN_STATEMENTS: &[(&str, &[&str])] = &[
    ("BINLOG", &[]),
    ("CACHE", &["INDEX"]),
    ("CHANGE", &["MASTER", "REPLICATION"]),
    ("CLONE", &[]),
    ("CREATE", &["LOGFILE", "RESOURCE", "SERVER", "SPATIAL REFERENCE", "TABLESPACE", "UNDO"]),
    ("DROP", &["LOGFILE", "RESOURCE", "SERVER", "SPATIAL REFERENCE", "TABLESPACE", "UNDO"]),
    ("IMPORT", &["TABLE"]),
    ("INSTALL", &["COMPONENT", "PLUGIN"]),
    ("LOAD", &["INDEX"]),
    ("RESTART", &[]),
    ("SHUTDOWN", &[]),
    ("START", &["GROUP_REPLICATION"]),
    ("STOP", &["GROUP_REPLICATION"]),
    ("UNINSTALL", &["COMPONENT", "PLUGIN"]),
];

impl Parser<'_> {
    pub(crate) fn parse_any_statement(&mut self) -> SqlResult<Statement> {
        if self.is_op("(") {
            return Ok(Statement::Query(Box::new(self.parse_query()?)));
        }
        let TokenKind::Word(word) = self.peek() else { return Err(self.unexpected()) };
        let word = word.to_ascii_uppercase();
        if self.is_8_4()
            && matches!(word.as_str(), "CHANGE" | "PURGE" | "RESET" | "SHOW" | "START" | "STOP")
            && self.is_any_keyword_at(1, &["MASTER", "SLAVE"])
        {
            return Err(self.skip_token().unexpected());
        }
        self.reject_unsupported_admin(&word)?;
        match word.as_str() {
            "SELECT" | "VALUES" | "TABLE" | "WITH" | "UPDATE" | "DELETE" => {
                let with = self.parse_with_clause()?;
                if self.skip_word("UPDATE") {
                    self.parse_update(with)
                } else if self.skip_word("DELETE") {
                    self.parse_delete(with)
                } else {
                    Ok(Statement::Query(Box::new(self.parse_query_after_with(with)?)))
                }
            }
            "START" | "STOP" | "RESET" if self.is_any_keyword_at(1, &["REPLICA", "SLAVE"]) => {
                self.parse_replica_control(&word)
            }
            "RESET" if self.is_any_keyword_at(1, &["DATABASE", "SCHEMA"]) => {
                self.skip_token().skip_token();
                let name = self.parse_folded_identifier()?;
                let template = self.parse_if_keyword("FROM TEMPLATE", Self::parse_folded_identifier)?;
                Ok(Statement::ResetDatabase { name, template })
            }
            "SIGNAL" | "RESIGNAL" => Ok(Command::Program(Arc::new(self.parse_standalone_signal()?)).into()),
            _ => self.parse_command(&word),
        }
    }

    /// Parses START, STOP or RESET REPLICA. One thread does the work of MySQL's two, and there is one channel.
    fn parse_replica_control(&mut self, word: &str) -> SqlResult<Statement> {
        self.skip_token().skip_token();
        if word == "RESET" {
            self.skip_word("ALL");
        }
        let mut threads = Vec::new();
        while word != "RESET" && (threads.is_empty() || self.skip_op(",")) {
            let Some(thread) = self.skip_any_keyword(&["IO_THREAD", "SQL_THREAD", "RELAY_THREAD"]) else {
                break;
            };
            threads.push(thread);
        }
        // The changes would also be applied.
        if word == "START" && !threads.is_empty() && !threads.contains(&"SQL_THREAD") {
            return Err(SqlError::unsupported("START REPLICA IO_THREAD without SQL_THREAD"));
        }
        if let Some(channel) =
            self.parse_if_keyword("FOR CHANNEL", Self::parse_string)?.filter(|name| !name.is_empty())
        {
            return Err(SqlError::new(
                ER_REPLICA_CHANNEL_DOES_NOT_EXIST,
                format!("Replica channel '{channel}' does not exist."),
            ));
        }
        if let Some(option) =
            self.skip_any_keyword(&["UNTIL", "USER", "PASSWORD", "DEFAULT_AUTH", "PLUGIN_DIR"])
        {
            return Err(SqlError::unsupported(format!("{word} REPLICA {option}")));
        }
        Ok(Statement::Replication(match word {
            "START" => ReplicationRequest::Start,
            "STOP" => ReplicationRequest::Stop,
            _ => ReplicationRequest::Reset,
        }))
    }

    /// Parses a statement that is identified by its first keyword.
    fn parse_command(&mut self, word: &str) -> SqlResult<Statement> {
        let before = self.position();
        self.advance();
        match word {
            "INSERT" | "REPLACE" => self.parse_insert(word == "REPLACE"),
            "CREATE" => self.parse_create(),
            "ALTER" => self.parse_alter(),
            "DROP" => self.parse_drop(),
            "TRUNCATE" => {
                self.skip_word("TABLE");
                Ok(DdlCommand::Truncate(self.parse_table_name()?).into())
            }
            "RENAME" => self.parse_rename(),
            "EXPLAIN" | "DESCRIBE" | "DESC" => self.parse_explain(),
            "SET" => self.parse_set(),
            "SHOW" => self.parse_show(),
            "PREPARE" => self.parse_prepare(),
            "DEALLOCATE" => self.parse_deallocate(),
            "DO" => self.parse_list(Self::parse_expr).map(Statement::Do),
            "ANALYZE" | "CHECK" | "OPTIMIZE" | "REPAIR" => self.parse_table_maintenance(word),
            "USE" => {
                let name = canonical_database(&self.parse_folded_identifier()?);
                check_database_name(&name)?;
                Ok(Command::Use(name).into())
            }
            "EXECUTE" => {
                let name = self.parse_identifier()?.to_ascii_lowercase();
                let using = self.parse_list_if_keyword("USING", Self::parse_user_variable)?;
                Ok(Command::Execute { name, using }.into())
            }
            "KILL" => {
                let connection = self.skip_any_keyword(&["CONNECTION", "QUERY"]) != Some("QUERY");
                Ok(Statement::Kill { connection, id: self.parse_expr()? })
            }
            "BEGIN" | "START" | "COMMIT" | "ROLLBACK" | "SAVEPOINT" | "RELEASE" => {
                Ok(Command::Transaction(self.parse_transaction(word)?).into())
            }
            "GRANT" | "REVOKE" => {
                self.reject_version_2_privileges()?;
                self.parse_grant(word == "REVOKE")
            }
            "LOCK" => self.parse_lock(),
            "UNLOCK" => self.parse_unlock(),
            "FLUSH" => self.parse_flush(),
            "RESET" | "PURGE" => self.parse_reset_or_purge(word),
            "CALL" => {
                let name = self.parse_program_name()?;
                let arguments = if self.is_op("(") {
                    self.parse_paren_list_or_empty(Self::parse_expr)?
                } else {
                    Vec::new()
                };
                Ok(Statement::Call(name, arguments))
            }
            "GET" => self.parse_get_diagnostics(),
            "LOAD" => self.parse_load_data(),
            "XA" => Ok(Command::Xa(self.parse_xa()?).into()),
            "CHECKSUM" => {
                self.expect_any_keyword(&["TABLE", "TABLES"])?;
                let tables = self.parse_list(Self::parse_qualified_name)?;
                let quick = self.skip_any_keyword(&["QUICK", "EXTENDED"]) == Some("QUICK");
                Ok(Statement::Checksum { tables, quick })
            }
            "HELP" => Ok(Command::Show(Show::Help(self.parse_identifier_or_string()?)).into()),
            "HANDLER" => self.parse_handler(),
            _ => {
                self.rewind(before);
                Err(self.unexpected())
            }
        }
    }

    /// Fails if the statement is one of [`UNSUPPORTED_ADMIN_STATEMENTS`].
    fn reject_unsupported_admin(&mut self, word: &str) -> SqlResult<()> {
        let Some((_, second_words)) = UNSUPPORTED_ADMIN_STATEMENTS.iter().find(|(first, _)| *first == word)
        else {
            return Ok(());
        };
        let before = self.position();
        let ends = self.skip_token().at_end();
        Err(match self.skip_any_keyword(second_words) {
            None if second_words.is_empty() && (ends || !matches!(word, "SHUTDOWN" | "RESTART")) => {
                SqlError::unsupported(word)
            }
            None if second_words.is_empty() => self.unexpected(),
            None => {
                self.rewind(before);
                return Ok(());
            }
            Some(kind) => SqlError::unsupported(format!("{word} {kind}")),
        })
    }

    /// Parses SIGNAL or RESIGNAL outside a stored program, as a program of one statement.
    fn parse_standalone_signal(&mut self) -> SqlResult<StoredProgram> {
        let sql_mode = self.mode.intersection(SqlMode::NO_BACKSLASH_ESCAPES);
        let start = self.start();
        self.skip_to_statement_end();
        parse_program(&self.text[start..self.end()], sql_mode, None, &[], ProgramKind::Statement, None)
    }

    /// Parses the rest of GET DIAGNOSTICS.
    fn parse_get_diagnostics(&mut self) -> SqlResult<Statement> {
        let stacked = self.skip_any_keyword(&["CURRENT", "STACKED"]) == Some("STACKED");
        self.expect_word("DIAGNOSTICS")?;
        let condition = self.parse_if_keyword("CONDITION", Self::parse_literal_variable_or_name)?;
        let items = self.parse_list(|p| {
            let into = match p.peek() {
                TokenKind::UserVar(_) => IntoTarget::User(p.parse_user_variable()?),
                _ => IntoTarget::Local(Vec::new(), p.parse_identifier()?),
            };
            p.expect_op("=")?;
            let item = match p.expect_any_keyword(if condition.is_some() {
                CONDITION_ITEMS
            } else {
                &["NUMBER", "ROW_COUNT"]
            })? {
                "NUMBER" => DiagnosticItem::Number,
                "ROW_COUNT" => DiagnosticItem::RowCount,
                "MESSAGE_TEXT" => DiagnosticItem::Message,
                "MYSQL_ERRNO" => DiagnosticItem::Code,
                "RETURNED_SQLSTATE" => DiagnosticItem::SqlState,
                name => DiagnosticItem::ConditionItem(name),
            };
            Ok((into, item))
        })?;
        Ok(Statement::Diagnostics { stacked, condition, items })
    }

    fn parse_rename(&mut self) -> SqlResult<Statement> {
        if self.skip_word("USER") {
            return self.parse_rename_accounts();
        }
        self.expect_any_keyword(&["TABLE", "TABLES"])?;
        let pairs = self.parse_list(|p| {
            Ok((p.parse_table_name()?, p.parse_after_keyword("TO", Self::parse_table_name)?))
        })?;
        Ok(DdlCommand::Rename(pairs).into())
    }

    fn parse_explain(&mut self) -> SqlResult<Statement> {
        let analyze = self.skip_word("ANALYZE");
        let mut form = if analyze { ExplainFormat::Analyze } else { ExplainFormat::Traditional };
        let has_format = self.skip_word("FORMAT");
        if has_format {
            self.expect_op("=")?;
            let name = self.parse_identifier_or_string()?;
            form = match name.to_ascii_uppercase().as_str() {
                "TREE" if analyze => form,
                "TRADITIONAL" | "JSON" if analyze => {
                    return Err(SqlError::unsupported(format!("EXPLAIN ANALYZE with FORMAT={name}")));
                }
                "TRADITIONAL" => form,
                "JSON" => ExplainFormat::Json,
                "TREE" => ExplainFormat::Tree,
                _ => return Err(SqlError::unknown_explain_format(&name)),
            };
        }
        let mut into = None;
        if self.is_8_4() && !analyze && self.skip_word("INTO") {
            let TokenKind::UserVar(name) = self.peek() else { return Err(self.unexpected()) };
            self.advance();
            let refused =
                |code, format| Err(SqlError::new(code, format!("EXPLAIN INTO does not support {format}.")));
            match form {
                ExplainFormat::Json => into = Some(name.to_ascii_lowercase()),
                ExplainFormat::Tree => return refused(ER_EXPLAIN_INTO_FORMAT_NOT_SUPPORTED, "FORMAT=TREE"),
                _ if has_format => {
                    return refused(ER_EXPLAIN_INTO_FORMAT_NOT_SUPPORTED, "FORMAT=TRADITIONAL");
                }
                _ => return refused(ER_EXPLAIN_INTO_IMPLICIT_FORMAT_NOT_SUPPORTED, "implicit FORMAT"),
            }
        }
        let statement = ["SELECT", "INSERT", "REPLACE", "UPDATE", "DELETE", "WITH", "TABLE"];
        if self.is_any_keyword(&statement) || self.is_op("(") {
            return Ok(Statement::Explain {
                format: form,
                into,
                statement: Box::new(self.nested(Self::parse_any_statement)?),
            });
        }
        self.reject_if(into.is_some())?;
        let kind = ShowKind::Columns(self.parse_qualified_name()?, false);
        let like = match self.peek() {
            TokenKind::Str(_) => Some(self.parse_string()?),
            _ => self.try_identifier(),
        };
        Ok(Statement::Show(ShowStatement { kind, like, filter: None }))
    }

    fn parse_prepare(&mut self) -> SqlResult<Statement> {
        let name = self.parse_identifier()?.to_ascii_lowercase();
        self.expect_word("FROM")?;
        self.reject_if(!matches!(self.peek(), TokenKind::Str(_) | TokenKind::UserVar(_)))?;
        Ok(Statement::Prepare(name, self.parse_expr()?))
    }

    /// Parses `PREPARE name` after DEALLOCATE or DROP.
    pub(crate) fn parse_deallocate(&mut self) -> SqlResult<Statement> {
        let name = self.parse_after_keyword("PREPARE", Self::parse_identifier)?;
        Ok(Command::Deallocate(name.to_ascii_lowercase()).into())
    }

    /// Parses the rest of a transaction control statement that starts with `word`.
    fn parse_transaction(&mut self, word: &str) -> SqlResult<Transaction> {
        match word {
            "START" => return self.parse_after_keyword("TRANSACTION", Self::parse_start_transaction),
            "SAVEPOINT" => return self.parse_identifier().map(Transaction::Savepoint),
            "RELEASE" => {
                return self
                    .parse_after_keyword("SAVEPOINT", Self::parse_identifier)
                    .map(Transaction::Release);
            }
            _ => {}
        }
        self.skip_word("WORK");
        if word == "BEGIN" {
            return Ok(Transaction::Begin { read_only: None, consistent_snapshot: false });
        }
        if word == "ROLLBACK" && self.skip_word("TO") {
            self.skip_word("SAVEPOINT");
            return Ok(Transaction::RollbackTo(self.parse_identifier()?));
        }
        // `[AND [NO] CHAIN] [[NO] RELEASE]`
        let mut chain = false;
        if self.skip_word("AND") {
            chain = !self.skip_word("NO");
            self.expect_word("CHAIN")?;
        }
        let release = !self.skip_word("NO RELEASE") && self.skip_word("RELEASE");
        Ok(match word {
            "ROLLBACK" => Transaction::Rollback { chain, release },
            _ => Transaction::Commit { chain, release },
        })
    }

    /// Parses the rest of an XA statement.
    fn parse_xa(&mut self) -> SqlResult<XaStatement> {
        let words = ["START", "BEGIN", "END", "PREPARE", "COMMIT", "ROLLBACK", "RECOVER"];
        let word = self.expect_any_keyword(&words)?;
        if word == "RECOVER" {
            return Ok(XaStatement::Recover { hex: self.skip_word("CONVERT XID") });
        }
        let xid = self.parse_xid()?;
        Ok(match word {
            "END" => XaStatement::End {
                xid,
                suspend: self.skip_any_keyword(&["SUSPEND FOR MIGRATE", "SUSPEND"]).is_some(),
            },
            "PREPARE" => XaStatement::Prepare(xid),
            "COMMIT" => XaStatement::Commit { xid, one_phase: self.skip_word("ONE PHASE") },
            "ROLLBACK" => XaStatement::Rollback(xid),
            _ => {
                let joining =
                    self.skip_one_of(&[("JOIN", XaStartMode::Join), ("RESUME", XaStartMode::Resume)]);
                XaStatement::Start(xid, joining.unwrap_or(XaStartMode::New))
            }
        })
    }

    /// Parses an XA transaction ID: `'global'[, 'branch'[, format]]`.
    fn parse_xid(&mut self) -> SqlResult<Xid> {
        let part = |p: &mut Self| {
            let bytes = match p.peek() {
                TokenKind::Str(text) => text.clone().into_bytes(),
                TokenKind::Bytes(bytes) => bytes.clone(),
                _ => return Err(p.unexpected()),
            };
            p.reject_if(bytes.len() > MAX_XID_PART_BYTES)?;
            p.advance();
            Ok(bytes)
        };
        let global = part(self)?;
        let branch = if self.skip_op(",") { part(self)? } else { Vec::new() };
        let format = if self.skip_op(",") { self.parse_unsigned()? } else { 1 };
        Ok(Xid {
            format_id: u32::try_from(format).map_err(|_| self.unexpected())?,
            gtrid: global,
            bqual: branch,
        })
    }

    fn parse_start_transaction(&mut self) -> SqlResult<Transaction> {
        let (mut read_only, mut consistent_snapshot) = (None, false);
        if !self.at_end() {
            self.parse_list(|p| {
                if p.skip_word("WITH CONSISTENT SNAPSHOT") {
                    consistent_snapshot = true;
                } else {
                    p.reject_if(read_only.is_some())?;
                    read_only = Some(p.parse_access_mode()?);
                }
                Ok(())
            })?;
        }
        Ok(Transaction::Begin { read_only, consistent_snapshot })
    }

    /// Parses `READ ONLY` (true) or `READ WRITE` (false).
    fn parse_access_mode(&mut self) -> SqlResult<bool> {
        self.expect_one_of(&[("READ ONLY", true), ("READ WRITE", false)])
    }

    fn parse_table_maintenance(&mut self, word: &str) -> SqlResult<Statement> {
        self.skip_any_keyword(&["NO_WRITE_TO_BINLOG", "LOCAL"]);
        self.expect_any_keyword(&["TABLE", "TABLES"])?;
        let mut tables = self.parse_list(Self::parse_qualified_name)?;
        let drops = self.skip_word("DROP HISTOGRAM ON");
        if word == "ANALYZE" && tables.len() == 1 && (drops || self.skip_word("UPDATE HISTOGRAM ON")) {
            let columns = self.parse_list(Self::parse_identifier)?;
            let buckets = self.parse_if_keyword("WITH", Self::parse_unsigned)?.unwrap_or(100);
            if !(1..=1024).contains(&buckets) {
                let text = format!("Number of buckets value is out of range in 'ANALYZE TABLE': {buckets}");
                return Err(SqlError::new(ER_DATA_OUT_OF_RANGE, text));
            }
            self.skip_word("BUCKETS");
            if self.is_8_4()
                && !drops
                && self.skip_any_keyword(&["MANUAL UPDATE", "AUTO UPDATE"]) == Some("AUTO UPDATE")
            {
                return Err(SqlError::unsupported("automatic updates of histograms"));
            }
            let buckets = (!drops).then_some(buckets as u32);
            return Ok(Statement::Histograms { table: tables.remove(0), columns, buckets });
        }
        self.skip_to_statement_end();
        Ok(Statement::TableMaintenance { operation: word.to_ascii_lowercase(), tables, partitions: None })
    }

    fn parse_set(&mut self) -> SqlResult<Statement> {
        if let Some(scope) = self.skip_one_of(&[
            ("TRANSACTION", None),
            ("GLOBAL TRANSACTION", Some(VariableScope::Global)),
            ("SESSION TRANSACTION", Some(VariableScope::Session)),
            ("LOCAL TRANSACTION", Some(VariableScope::Session)),
        ]) {
            return self.parse_set_transaction(scope);
        }
        if self.skip_word("PASSWORD") {
            return self.parse_set_password();
        }
        if self.skip_word("DEFAULT ROLE") {
            return self.parse_set_default_role();
        }
        if self.skip_word("ROLE") {
            return Ok(Command::SetRole(self.parse_role_selection()?).into());
        }
        let (mut scope, mut persists_only) = (VariableScope::Session, false);
        let mut assignments = self.parse_list(|p| {
            let at = usize::from(*p.peek() == TokenKind::AtAt);
            persists_only |= p.is_word_at(at, "PERSIST_ONLY") && !p.is_op_at(at + 1, "=");
            p.parse_set_assignment(&mut scope)
        })?;
        if !persists_only {
            return Ok(Statement::Set(assignments));
        }
        for assignment in &mut assignments {
            if let SetAssignment::System { scope: VariableScope::Global, prefix, .. } = assignment {
                *prefix = VariablePrefix::PersistOnly;
            }
        }
        let required = vec![Privileges::SYSTEM_VARIABLES_ADMIN, Privileges::PERSIST_RO_VARIABLES_ADMIN];
        Ok(Statement::Restricted { required, statement: Box::new(Statement::Set(assignments)) })
    }

    fn parse_set_transaction(&mut self, scope: Option<VariableScope>) -> SqlResult<Statement> {
        const LEVELS: [(&str, IsolationLevel); 4] = [
            ("READ UNCOMMITTED", IsolationLevel::ReadUncommitted),
            ("READ COMMITTED", IsolationLevel::ReadCommitted),
            ("REPEATABLE READ", IsolationLevel::RepeatableRead),
            ("SERIALIZABLE", IsolationLevel::Serializable),
        ];
        let (mut isolation, mut read_only) = (None, None);
        self.parse_list(|p| {
            if isolation.is_none() && p.skip_word("ISOLATION LEVEL") {
                isolation = Some(p.expect_one_of(&LEVELS)?);
            } else {
                p.reject_if(read_only.is_some())?;
                read_only = Some(p.parse_access_mode()?);
            }
            Ok(())
        })?;
        Ok(Command::Transaction(Transaction::Set { scope, isolation, read_only }).into())
    }

    fn parse_set_assignment(&mut self, scope: &mut VariableScope) -> SqlResult<SetAssignment> {
        let names = self.skip_word("NAMES");
        if names || self.skip_word("CHARACTER SET") || self.skip_word("CHARSET") {
            let mut spec = CollationSpec::default();
            if !self.skip_word("DEFAULT") {
                spec.charset = Some(self.parse_identifier_or_string()?);
                spec.collation = if names {
                    self.parse_if_keyword("COLLATE", Self::parse_identifier_or_string)?
                } else {
                    None
                };
            }
            return Ok(SetAssignment::Names(spec, names));
        }
        if let TokenKind::UserVar(_) = self.peek() {
            let name = self.parse_user_variable()?;
            self.expect_assignment_op()?;
            return Ok(SetAssignment::User(name, self.parse_expr()?));
        }
        let (mut prefix, mut own_scope) = (VariablePrefix::None, None);
        let name = if *self.peek() == TokenKind::AtAt {
            let (own, name) = self.skip_token().parse_system_variable()?;
            prefix = if own.is_some() { VariablePrefix::Scope } else { VariablePrefix::AtSigns };
            // Unlike a keyword, this scope does not extend to later assignments.
            own_scope = own.or(Some(VariableScope::Session));
            name
        } else {
            let assigned = self.is_op_at(1, "=") || self.is_op_at(1, ":=");
            if !assigned
                && let Some(word) =
                    self.skip_any_keyword(&["GLOBAL", "SESSION", "LOCAL", "PERSIST", "PERSIST_ONLY"])
            {
                prefix = VariablePrefix::Scope;
                *scope = if matches!(word, "SESSION" | "LOCAL") {
                    VariableScope::Session
                } else {
                    VariableScope::Global
                };
            }
            let mut name = self.parse_identifier()?;
            while self.skip_op(".") {
                name = format!("{name}.{}", self.parse_any_identifier()?);
            }
            name.to_ascii_lowercase()
        };
        self.expect_assignment_op()?;
        Ok(SetAssignment::System {
            scope: own_scope.unwrap_or(*scope),
            prefix,
            name,
            value: self.parse_set_value()?,
        })
    }

    /// Parses the value of a system variable: an expression, or a bare word such as `ON` or `utf8mb4`.
    /// Returns `None` for DEFAULT.
    fn parse_set_value(&mut self) -> SqlResult<Option<Expr>> {
        let start = self.start();
        if let TokenKind::Word(word) = self.peek()
            && matches!(self.peek_ahead(1), TokenKind::End | TokenKind::Op("," | ";"))
        {
            if self.skip_word("DEFAULT") {
                return Ok(None);
            }
            if !self.is_any_keyword(&["NULL", "TRUE", "FALSE"]) && !self.is_any_keyword(NILADIC_FUNCTIONS) {
                self.advance();
                return Ok(Some(Expr { start, end: self.end(), ..Expr::column(word) }));
            }
        }
        self.parse_expr().map(Some)
    }
}
