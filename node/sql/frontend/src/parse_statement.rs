//! Statements other than queries, changes, DDL and SHOW: transactions, SET, and what is accepted without
//! effect.

use std::sync::Arc;

use node_sql_catalog::accounts::Privileges;
use node_sql_catalog::plan::{
    self, Ddl, DiagnosticItem, ExplainForm, IsolationLevel, Scope, Show, Transaction,
};
use node_sql_catalog::program::Program;
use node_sql_catalog::xa::{Joining, PART_BYTES_MAX, Xa, Xid};
use node_sql_types::error::{SqlError, SqlResult};

use super::ast::{CollationSpec, Expr, ExprKind, Into, SetPart, ShowStatement, ShowWhat, Statement};
use super::binder::canonical_database;
use super::columns::check_database_name;
use super::lexer::Tok;
use super::parse_program::parse_program;
use super::parser::Parser;
use super::program_rules::ProgramKind;

/// What SIGNAL says of a condition, and GET DIAGNOSTICS asks.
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

/// Statements about a server of one machine, its replication, plugins and files: what they begin with, and what has to follow.
const OF_SERVER: &[(&str, &[&str])] = &[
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
    ("START", &["GROUP_REPLICATION", "REPLICA", "SLAVE"]),
    ("STOP", &["GROUP_REPLICATION"]),
    ("UNINSTALL", &["COMPONENT", "PLUGIN"]),
];

impl Parser<'_> {
    /// One statement.
    pub(crate) fn statement(&mut self) -> SqlResult<Statement> {
        if self.is_op("(") {
            return Ok(Statement::Query(Box::new(self.query()?)));
        }
        let Tok::Word(word) = self.peek() else { return Err(self.unexpected()) };
        let word = word.to_ascii_uppercase();
        self.refuse_of_server(&word)?;
        match word.as_str() {
            "SELECT" | "VALUES" | "TABLE" | "WITH" | "UPDATE" | "DELETE" => {
                let with = self.with()?;
                if self.skip_word("UPDATE") {
                    self.update(with)
                } else if self.skip_word("DELETE") {
                    self.delete(with)
                } else {
                    Ok(Statement::Query(Box::new(self.query_after(with)?)))
                }
            }
            // There is none that runs, as a warning says.
            "STOP" if self.is_any_at(1, &["REPLICA", "SLAVE"]) => {
                self.skip_rest();
                let needs = vec![Privileges::SUPER.and(Privileges::REPLICATION_SLAVE_ADMIN)];
                Ok(Statement::Restricted { needs, statement: Box::new(plan::Statement::Nothing.into()) })
            }
            "SIGNAL" | "RESIGNAL" => Ok(plan::Statement::Program(Arc::new(self.signal_alone()?)).into()),
            _ => self.command(&word),
        }
    }

    /// A statement that its first word tells apart.
    fn command(&mut self, word: &str) -> SqlResult<Statement> {
        let before = self.position();
        self.advance();
        match word {
            "INSERT" | "REPLACE" => self.insert(word == "REPLACE"),
            "CREATE" => self.create(),
            "ALTER" => self.alter(),
            "DROP" => self.drop(),
            "TRUNCATE" => {
                self.skip_word("TABLE");
                Ok(Ddl::Truncate(self.table_name()?).into())
            }
            "RENAME" => self.rename(),
            "EXPLAIN" | "DESCRIBE" | "DESC" => self.explain(),
            "SET" => self.set(),
            "SHOW" => self.show(),
            "PREPARE" => self.prepare(),
            "DEALLOCATE" => self.deallocate(),
            "DO" => self.list(Self::expr).map(Statement::Do),
            "ANALYZE" | "CHECK" | "OPTIMIZE" | "REPAIR" => self.maintenance(word),
            "USE" => {
                let name = canonical_database(&self.identifier()?);
                check_database_name(&name)?;
                Ok(plan::Statement::Use(name).into())
            }
            "EXECUTE" => {
                let name = self.identifier()?.to_ascii_lowercase();
                let using = self.list_after("USING", Self::user_variable)?;
                Ok(plan::Statement::Execute { name, using }.into())
            }
            "KILL" => {
                let connection = self.skip_any(&["CONNECTION", "QUERY"]) != Some("QUERY");
                Ok(Statement::Kill { connection, id: self.expr()? })
            }
            "BEGIN" | "START" | "COMMIT" | "ROLLBACK" | "SAVEPOINT" | "RELEASE" => {
                Ok(plan::Statement::Transaction(self.transaction(word)?).into())
            }
            "GRANT" | "REVOKE" => self.grant(word == "REVOKE"),
            "LOCK" => self.lock(),
            "UNLOCK" => self.unlock(),
            "FLUSH" => self.flush(),
            "RESET" | "PURGE" => self.reset(word),
            "CALL" => {
                let name = self.name()?;
                let arguments = if self.is_op("(") { self.possibly_none(Self::expr)? } else { Vec::new() };
                Ok(Statement::Call(name, arguments))
            }
            "GET" => self.diagnostics(),
            "LOAD" => self.load(),
            "XA" => Ok(plan::Statement::Xa(self.xa()?).into()),
            "CHECKSUM" => {
                self.expect_any(&["TABLE", "TABLES"])?;
                let tables = self.list(Self::name)?;
                let quick = self.skip_any(&["QUICK", "EXTENDED"]) == Some("QUICK");
                Ok(Statement::Checksum { tables, quick })
            }
            "HELP" => Ok(plan::Statement::Show(Show::Help(self.identifier_or_string()?)).into()),
            "HANDLER" => self.handler(),
            _ => {
                self.rewind(before);
                Err(self.unexpected())
            }
        }
    }

    /// Refuses the statements of [`OF_SERVER`].
    fn refuse_of_server(&mut self, word: &str) -> SqlResult<()> {
        let Some((_, more)) = OF_SERVER.iter().find(|(first, _)| *first == word) else { return Ok(()) };
        let before = self.position();
        let ends = self.behind().at_end();
        Err(match self.skip_any(more) {
            None if more.is_empty() && (ends || !matches!(word, "SHUTDOWN" | "RESTART")) => {
                SqlError::unsupported(word)
            }
            None if more.is_empty() => self.unexpected(),
            None => {
                self.rewind(before);
                return Ok(());
            }
            Some("REPLICA" | "SLAVE") if word == "START" => SqlError::bad_replica(),
            Some(what) => SqlError::unsupported(format!("{word} {what}")),
        })
    }

    /// SIGNAL or RESIGNAL outside of a program is one of its own.
    fn signal_alone(&mut self) -> SqlResult<Program> {
        let sql_mode = if self.mode.no_backslash { "NO_BACKSLASH_ESCAPES" } else { "" };
        let start = self.start();
        self.skip_rest();
        parse_program(&self.text[start..self.end()], sql_mode, None, &[], ProgramKind::Statement)
    }

    /// What follows GET.
    fn diagnostics(&mut self) -> SqlResult<Statement> {
        let stacked = self.skip_any(&["CURRENT", "STACKED"]) == Some("STACKED");
        self.expect_word("DIAGNOSTICS")?;
        let condition = self.after("CONDITION", Self::plain_value)?;
        let items = self.list(|p| {
            let into = match p.peek() {
                Tok::UserVar(_) => Into::User(p.user_variable()?),
                _ => Into::Local(Vec::new(), p.identifier()?),
            };
            p.expect_op("=")?;
            let item = match p.expect_any(if condition.is_some() {
                CONDITION_ITEMS
            } else {
                &["NUMBER", "ROW_COUNT"]
            })? {
                "NUMBER" => DiagnosticItem::Number,
                "ROW_COUNT" => DiagnosticItem::RowCount,
                "MESSAGE_TEXT" => DiagnosticItem::Message,
                "MYSQL_ERRNO" => DiagnosticItem::Code,
                "RETURNED_SQLSTATE" => DiagnosticItem::SqlState,
                name => DiagnosticItem::Given(name),
            };
            Ok((into, item))
        })?;
        Ok(Statement::Diagnostics { stacked, condition, items })
    }

    fn rename(&mut self) -> SqlResult<Statement> {
        if self.skip_word("USER") {
            return self.rename_accounts();
        }
        self.expect_any(&["TABLE", "TABLES"])?;
        let pairs = self.list(|p| Ok((p.table_name()?, p.following("TO", Self::table_name)?)))?;
        Ok(Ddl::Rename(pairs).into())
    }

    fn explain(&mut self) -> SqlResult<Statement> {
        let analyze = self.skip_word("ANALYZE");
        let mut form = if analyze { ExplainForm::Analyze } else { ExplainForm::Traditional };
        if self.skip_word("FORMAT") {
            self.expect_op("=")?;
            let name = self.identifier_or_string()?;
            form = match name.to_ascii_uppercase().as_str() {
                "TREE" if analyze => form,
                "TRADITIONAL" | "JSON" if analyze => {
                    return Err(SqlError::unsupported(format!("EXPLAIN ANALYZE with FORMAT={name}")));
                }
                "TRADITIONAL" => form,
                "JSON" => ExplainForm::Json,
                "TREE" => ExplainForm::Tree,
                _ => return Err(SqlError::unknown_explain_format(&name)),
            };
        }
        let statement = ["SELECT", "INSERT", "REPLACE", "UPDATE", "DELETE", "WITH", "TABLE"];
        if self.is_any(&statement) || self.is_op("(") {
            return Ok(Statement::Explain(form, Box::new(self.nested(Self::statement)?)));
        }
        let what = ShowWhat::Columns(self.name()?, false);
        let like = match self.peek() {
            Tok::Str(_) => Some(self.string()?),
            _ => self.try_identifier(),
        };
        Ok(Statement::Show(ShowStatement { what, like, filter: None }))
    }

    fn prepare(&mut self) -> SqlResult<Statement> {
        let name = self.identifier()?.to_ascii_lowercase();
        self.expect_word("FROM")?;
        self.refuse_if(!matches!(self.peek(), Tok::Str(_) | Tok::UserVar(_)))?;
        Ok(Statement::Prepare(name, self.expr()?))
    }

    /// `PREPARE name` after DEALLOCATE or DROP.
    pub(crate) fn deallocate(&mut self) -> SqlResult<Statement> {
        let name = self.following("PREPARE", Self::identifier)?;
        Ok(plan::Statement::Deallocate(name.to_ascii_lowercase()).into())
    }

    /// What follows the first word.
    fn transaction(&mut self, word: &str) -> SqlResult<Transaction> {
        match word {
            "START" => return self.following("TRANSACTION", Self::start_transaction),
            "SAVEPOINT" => return self.identifier().map(Transaction::Savepoint),
            "RELEASE" => return self.following("SAVEPOINT", Self::identifier).map(Transaction::Release),
            _ => {}
        }
        self.skip_word("WORK");
        if word == "BEGIN" {
            return Ok(Transaction::Begin { read_only: None, consistent_snapshot: false });
        }
        if word == "ROLLBACK" && self.skip_word("TO") {
            self.skip_word("SAVEPOINT");
            return Ok(Transaction::RollbackTo(self.identifier()?));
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

    /// What follows XA.
    fn xa(&mut self) -> SqlResult<Xa> {
        let words = ["START", "BEGIN", "END", "PREPARE", "COMMIT", "ROLLBACK", "RECOVER"];
        let word = self.expect_any(&words)?;
        if word == "RECOVER" {
            return Ok(Xa::Recover { hex: self.skip_word("CONVERT XID") });
        }
        let xid = self.xid()?;
        Ok(match word {
            "END" => Xa::End { xid, suspend: self.skip_any(&["SUSPEND FOR MIGRATE", "SUSPEND"]).is_some() },
            "PREPARE" => Xa::Prepare(xid),
            "COMMIT" => Xa::Commit { xid, one_phase: self.skip_word("ONE PHASE") },
            "ROLLBACK" => Xa::Rollback(xid),
            _ => {
                let joining = self.one_of(&[("JOIN", Joining::Join), ("RESUME", Joining::Resume)]);
                Xa::Start(xid, joining.unwrap_or(Joining::New))
            }
        })
    }

    /// `'global'[, 'branch'[, format]]`
    fn xid(&mut self) -> SqlResult<Xid> {
        let part = |p: &mut Self| {
            let bytes = match p.peek() {
                Tok::Str(text) => text.clone().into_bytes(),
                Tok::Bytes(bytes) => bytes.clone(),
                _ => return Err(p.unexpected()),
            };
            p.refuse_if(bytes.len() > PART_BYTES_MAX)?;
            p.advance();
            Ok(bytes)
        };
        let global = part(self)?;
        let branch = if self.skip_op(",") { part(self)? } else { Vec::new() };
        let format = if self.skip_op(",") { self.unsigned()? } else { 1 };
        Ok(Xid { format: u32::try_from(format).map_err(|_| self.unexpected())?, global, branch })
    }

    fn start_transaction(&mut self) -> SqlResult<Transaction> {
        let (mut read_only, mut consistent_snapshot) = (None, false);
        if !self.at_end() {
            self.list(|p| {
                if p.skip_word("WITH CONSISTENT SNAPSHOT") {
                    consistent_snapshot = true;
                } else {
                    p.refuse_if(read_only.is_some())?;
                    read_only = Some(p.read_only()?);
                }
                Ok(())
            })?;
        }
        Ok(Transaction::Begin { read_only, consistent_snapshot })
    }

    /// `READ ONLY` or `READ WRITE`.
    fn read_only(&mut self) -> SqlResult<bool> {
        self.expect_one_of(&[("READ ONLY", true), ("READ WRITE", false)])
    }

    fn maintenance(&mut self, word: &str) -> SqlResult<Statement> {
        self.skip_any(&["NO_WRITE_TO_BINLOG", "LOCAL"]);
        self.expect_any(&["TABLE", "TABLES"])?;
        let mut tables = self.list(Self::name)?;
        let drops = self.skip_word("DROP HISTOGRAM ON");
        if word == "ANALYZE" && tables.len() == 1 && (drops || self.skip_word("UPDATE HISTOGRAM ON")) {
            let columns = self.list(Self::identifier)?;
            let buckets = self.after("WITH", Self::unsigned)?.unwrap_or(100);
            if !(1..=1024).contains(&buckets) {
                let text = format!("Number of buckets value is out of range in 'ANALYZE TABLE': {buckets}");
                return Err(SqlError::new(1690, text));
            }
            self.skip_word("BUCKETS");
            let buckets = (!drops).then_some(buckets as u32);
            return Ok(Statement::Histograms { table: tables.remove(0), columns, buckets });
        }
        self.skip_rest();
        Ok(Statement::TableMaintenance { operation: word.to_ascii_lowercase(), tables, partitions: None })
    }

    fn set(&mut self) -> SqlResult<Statement> {
        if let Some(scope) = self.one_of(&[
            ("TRANSACTION", None),
            ("GLOBAL TRANSACTION", Some(Scope::Global)),
            ("SESSION TRANSACTION", Some(Scope::Session)),
            ("LOCAL TRANSACTION", Some(Scope::Session)),
        ]) {
            return self.set_transaction(scope);
        }
        if self.skip_word("PASSWORD") {
            return self.set_password();
        }
        if self.skip_word("DEFAULT ROLE") {
            return self.set_default_role();
        }
        if self.skip_word("ROLE") {
            return Ok(plan::Statement::SetRole(self.role_choice()?).into());
        }
        let (mut scope, mut persists_only) = (Scope::Session, false);
        let set = Statement::Set(self.list(|p| {
            let at = usize::from(*p.peek() == Tok::AtAt);
            persists_only |= p.is_word_at(at, "PERSIST_ONLY") && !p.is_op_at(at + 1, "=");
            p.set_part(&mut scope)
        })?);
        if !persists_only {
            return Ok(set);
        }
        let needs = vec![Privileges::SYSTEM_VARIABLES_ADMIN, Privileges::PERSIST_RO_VARIABLES_ADMIN];
        Ok(Statement::Restricted { needs, statement: Box::new(set) })
    }

    fn set_transaction(&mut self, scope: Option<Scope>) -> SqlResult<Statement> {
        const LEVELS: [(&str, IsolationLevel); 4] = [
            ("READ UNCOMMITTED", IsolationLevel::ReadUncommitted),
            ("READ COMMITTED", IsolationLevel::ReadCommitted),
            ("REPEATABLE READ", IsolationLevel::RepeatableRead),
            ("SERIALIZABLE", IsolationLevel::Serializable),
        ];
        let (mut isolation, mut read_only) = (None, None);
        self.list(|p| {
            if isolation.is_none() && p.skip_word("ISOLATION LEVEL") {
                isolation = Some(p.expect_one_of(&LEVELS)?);
            } else {
                p.refuse_if(read_only.is_some())?;
                read_only = Some(p.read_only()?);
            }
            Ok(())
        })?;
        Ok(plan::Statement::Transaction(Transaction::Set { scope, isolation, read_only }).into())
    }

    fn set_part(&mut self, scope: &mut Scope) -> SqlResult<SetPart> {
        let names = self.skip_word("NAMES");
        if names || self.skip_word("CHARACTER SET") || self.skip_word("CHARSET") {
            let mut spec = CollationSpec::default();
            if !self.skip_word("DEFAULT") {
                spec.charset = Some(self.identifier_or_string()?);
                spec.collation =
                    if names { self.after("COLLATE", Self::identifier_or_string)? } else { None };
            }
            return Ok(SetPart::Names(spec, names));
        }
        if let Tok::UserVar(_) = self.peek() {
            let name = self.user_variable()?;
            self.assign_op()?;
            return Ok(SetPart::User(name, self.expr()?));
        }
        let name = if *self.peek() == Tok::AtAt {
            let (own, name) = self.behind().system_variable()?;
            *scope = own.unwrap_or(Scope::Session);
            name
        } else {
            let assigned = self.is_op_at(1, "=") || self.is_op_at(1, ":=");
            if !assigned
                && let Some(word) = self.skip_any(&["GLOBAL", "SESSION", "LOCAL", "PERSIST", "PERSIST_ONLY"])
            {
                *scope = if matches!(word, "SESSION" | "LOCAL") { Scope::Session } else { Scope::Global };
            }
            let mut name = self.identifier()?;
            while self.skip_op(".") {
                name = format!("{name}.{}", self.identifier_after_point()?);
            }
            name.to_ascii_lowercase()
        };
        self.assign_op()?;
        Ok(SetPart::System(*scope, name, self.set_value()?))
    }

    /// The value of a system variable: an expression, or a bare word (`ON`, `utf8mb4`, `binary`).
    fn set_value(&mut self) -> SqlResult<Option<Expr>> {
        let start = self.start();
        if let Tok::Word(word) = self.peek()
            && matches!(self.peek_ahead(1), Tok::End | Tok::Op("," | ";"))
        {
            if self.skip_word("DEFAULT") {
                return Ok(None);
            }
            if !self.is_any(&["NULL", "TRUE", "FALSE"]) {
                self.advance();
                return Ok(Some(Expr { kind: ExprKind::Str(word.clone()), start, end: self.end() }));
            }
        }
        self.expr().map(Some)
    }
}
