//! The session settings with which DDL is logged.

use node_binlog::QueryEvent;
use node_sql_catalog::context::SessionState;
use node_sql_catalog::plan::Ddl;
use node_sql_catalog::variables::SessionVariables;
use node_sql_frontend::{CallSignature, builtin_signature};
use node_sql_functions::{Property, Volatility};
use node_sql_parser::ast::FunctionCall;
use node_sql_parser::lexer::{Token, TokenKind, tokenize, unescape_invalid_utf8};
use node_sql_parser::referenced_column_names;
use node_sql_types::charset::first_unrepresentable;
use node_sql_types::collation::Collation;
use node_sql_types::error::SqlResult;
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::temporal::{DateTime, is_zero_date};
use node_sql_types::time_zone::{SqlTimeZone, has_utc_offset};
use node_sql_types::types::ColumnType;

use super::LoggedDdl;
use super::definition_change::{DefinitionChange, find_call};

/// The variables that affect expressions and that an event cannot carry, with MySQL's defaults.
const UNLOGGED_VARIABLES: &[(&str, &str)] = &[
    ("block_encryption_mode", "aes-128-ecb"),
    ("default_week_format", "0"),
    ("div_precision_increment", "4"),
];

impl LoggedDdl {
    /// Returns the event for the statement as the client wrote it.
    pub(super) fn event_without_text(
        &self,
        change: Option<&DefinitionChange>,
        session: &SessionState,
    ) -> SqlResult<QueryEvent> {
        let variables = &session.variables;
        let defined = match &self.ddl {
            Ddl::CreateDatabase { name, .. }
            | Ddl::AlterDatabase { name, .. }
            | Ddl::DropDatabase { name, .. } => Some(name),
            _ => None,
        };
        let time_zone = match self.needs_zone_name(change, variables)? {
            true => variables.get_string("time_zone"),
            false => utc_offset(variables.zone(), session.statement.start_micros),
        };
        Ok(QueryEvent {
            text: Vec::new(),
            database: defined.or(session.database.as_ref()).cloned().unwrap_or_default(),
            // ALTER DATABASE may omit the name.
            defines_database: defined.is_some() && !matches!(self.ddl, Ddl::AlterDatabase { .. }),
            sql_mode: change
                .map_or(variables.sql_mode(), |it| without_repeated_checks(variables.sql_mode(), it)),
            client_collation: Collation::default(),
            connection_collation: variables.connection_collation(),
            server_collation: variables.server_collation(),
            time_zone,
            locale: variables.get_string("lc_time_names"),
            invoker: [session.account.user.clone(), session.account.host.clone()],
            checks_foreign_keys: variables.is_enabled("foreign_key_checks"),
            has_explicit_timestamp_defaults: variables.is_enabled("explicit_defaults_for_timestamp"),
        })
    }

    /// Returns whether the statement converts other times than its own in a zone whose offset varies. Only then must
    /// a replica know the zone, which requires its time zone tables.
    pub(super) fn needs_zone_name(
        &self,
        change: Option<&DefinitionChange>,
        variables: &SessionVariables,
    ) -> SqlResult<bool> {
        if let SqlTimeZone::Fixed(_) = variables.zone() {
            return Ok(false);
        }
        let Some(change) = change else {
            return Ok(
                matches!(&self.ddl, Ddl::CreateEvent { event, .. } | Ddl::AlterEvent(event) if event.schedule.is_some()),
            );
        };
        let is_timestamp = |column: &ColumnDef| matches!(column.ty, ColumnType::Timestamp(_));
        let converts_column = change.columns().any(|(before, column)| {
            let has_literal =
                matches!(&column.default, Some(ColumnDefault::Literal(text)) if !is_zero_date(text));
            let sets_literal = has_literal && before.is_none_or(|it| it.default != column.default);
            is_timestamp(column) && sets_literal
                || before.is_some_and(|it| it.ty != column.ty && (is_timestamp(it) || is_timestamp(column)))
        });
        let converts = |name: &str| {
            builtin_signature(&name.to_ascii_lowercase()).is_some_and(|it| it.has(Property::UsesSessionZone))
        };
        let converts_literal =
            tokenize(&self.text, variables.sql_mode())?.iter().any(|token| match &token.tok {
                TokenKind::Word(word) => converts(word),
                TokenKind::Str(text) => has_utc_offset(text),
                _ => false,
            });
        let generated = change.new.columns.iter().filter_map(|column| column.generated.as_ref());
        let recomputed = generated.filter(|by| by.stored && self.copied_rows.is_some());
        let evaluated: Vec<_> =
            change.new_expressions().chain(recomputed.map(|by| by.expression.as_str())).collect();
        for text in &evaluated {
            let names = referenced_column_names(text)?;
            if names
                .iter()
                .filter_map(|name| change.new.column(name))
                .any(|at| is_timestamp(&change.new.columns[at]))
            {
                return Ok(true);
            }
        }
        Ok(converts_column
            || converts_literal
            || find_call(evaluated.into_iter(), |call| converts(&call.name))?.is_some())
    }
}

/// Formats the offset that the zone has at a Unix time.
fn utc_offset(zone: SqlTimeZone, micros: i64) -> String {
    let minutes = (zone.utc_to_local(DateTime::from_micros(micros)).to_micros() - micros) / 60_000_000;
    format!("{}{:02}:{:02}", if minutes < 0 { '-' } else { '+' }, minutes.abs() / 60, minutes.abs() % 60)
}

/// In strict mode, MySQL also validates the dates that ALTER TABLE leaves alone, and objects to more conversions than
/// Borealis does. A statement that has passed Borealis's checks gives the same rows without them.
fn without_repeated_checks(mode: SqlMode, change: &DefinitionChange) -> SqlMode {
    if !mode.is_strict() || change.old.is_none() {
        return mode;
    }
    let date_checks = SqlMode::NO_ZERO_DATE.union(SqlMode::NO_ZERO_IN_DATE).union(SqlMode::TRADITIONAL);
    let mode = mode.difference(date_checks).union(SqlMode::ALLOW_INVALID_DATES);
    // Outside strict mode, InnoDB copies a table that it could otherwise change in place.
    let changes_type = change.columns().any(|(before, column)| {
        before.is_some_and(|it| std::mem::discriminant(&it.ty) != std::mem::discriminant(&column.ty))
    });
    // A copy also computes the virtual columns, which Borealis may never have done for these rows.
    let copies_virtual_columns = change.new.columns.iter().any(ColumnDef::is_virtual)
        && change.columns().any(|(before, column)| before.is_some_and(|it| it.ty != column.ty));
    if changes_type || copies_virtual_columns {
        mode.difference(SqlMode::STRICT_ALL_TABLES.union(SqlMode::STRICT_TRANS_TABLES))
    } else {
        mode
    }
}

/// Returns the event for a stored definition, which must mean the same whatever the session's settings are.
pub(super) fn for_stored_definition(event: QueryEvent, database: &str) -> QueryEvent {
    QueryEvent {
        database: database.to_owned(),
        sql_mode: event
            .sql_mode
            .intersection(SqlMode::NO_UNSIGNED_SUBTRACTION)
            .union(SqlMode::ALLOW_INVALID_DATES),
        connection_collation: Collation::default(),
        time_zone: "+00:00".to_owned(),
        has_explicit_timestamp_defaults: true,
        ..event
    }
}

/// Returns whether a replica could compute other values for the columns that the statement adds or redefines.
pub(super) fn has_unrepeatable_expression(
    change: &DefinitionChange,
    variables: &SessionVariables,
) -> SqlResult<bool> {
    let has_other_setting =
        UNLOGGED_VARIABLES.iter().any(|(name, default)| variables.get_string(name) != *default);
    let is_computed = |column: &ColumnDef| column.generated.as_ref().is_some_and(|by| by.stored);
    if has_other_setting
        && (change.new_defaults().next().is_some() || change.new.columns.iter().any(is_computed))
    {
        return Ok(true);
    }
    let added =
        change.columns().filter(|(before, column)| before.is_none_or(|it| it.generated != column.generated));
    let evaluated = added.filter_map(|(_, column)| match (&column.default, &column.generated) {
        (Some(ColumnDefault::Expression(text)), _) => Some(text.as_str()),
        (_, by) => by.as_ref().filter(|by| by.stored).map(|by| by.expression.as_str()),
    });
    let may_differ = |call: &FunctionCall| {
        call.volatility() >= Some(Volatility::Session) || call.has(Property::UsesNamedZones)
    };
    Ok(find_call(evaluated, may_differ)?.is_some())
}

/// Sets the event's text. It is in UTF-8, which every reader decodes, unless a literal stands for the bytes that
/// the client has sent.
pub(super) fn with_client_text(
    event: QueryEvent,
    text: String,
    variables: &SessionVariables,
) -> SqlResult<QueryEvent> {
    let client = variables.get_string("character_set_client");
    if let (Some(charset), Some(client_collation)) =
        (variables.charsets().0, Collation::default_for_charset(&client))
        && first_unrepresentable(&client, &text).is_none()
    {
        let is_introducer = |token: &Token| matches!(token.tok, TokenKind::Introducer(_));
        if event.connection_collation == Collation::binary()
            || tokenize(&text, event.sql_mode)?.iter().any(is_introducer)
        {
            return Ok(QueryEvent { text: charset.encode(&text).into_owned(), client_collation, ..event });
        }
    }
    Ok(with_utf8_text(event, text))
}

pub(super) fn with_utf8_text(event: QueryEvent, text: String) -> QueryEvent {
    QueryEvent { text: unescape_invalid_utf8(&text).unwrap_or_else(|| text.into_bytes()), ..event }
}
