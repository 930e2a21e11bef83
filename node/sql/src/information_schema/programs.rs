//! Procedures, functions and triggers.

use node_sql_catalog::accounts::Who;
use node_sql_catalog::catalog::{Event, MadeWith, Mode, Routine, TableDef, Trigger};
use node_sql_frontend::parse_characteristics;
use node_sql_types::temporal::DateTime;
use node_sql_types::types::{ColumnType, Value};

use super::columns::{data_type, numeric};
use super::{Viewer, count, text};

pub(crate) fn moment(seconds: u64) -> Value {
    text(DateTime::from_micros(i64::try_from(seconds).unwrap_or(0).saturating_mul(1_000_000)).text(0))
}

/// Length in characters and in bytes, digits, digits after the point and of seconds, character set and collation.
fn facts(ty: &ColumnType) -> [Value; 7] {
    let (precision, scale) = numeric(ty);
    let collation = ty.collation();
    let bytes = collation.map(|of| i64::from(ty.protocol_length()) / 4 * i64::from(of.character_bytes()));
    let temporal = matches!(ty, ColumnType::Time(_) | ColumnType::DateTime(_) | ColumnType::Timestamp(_));
    [
        collation.map(|_| i64::from(ty.protocol_length() / 4)).into(),
        bytes.into(),
        precision.into(),
        scale.into(),
        temporal.then(|| i64::from(ty.decimals())).into(),
        collation.map(|c| c.info().charset.to_owned()).into(),
        collation.map(|c| c.name().to_owned()).into(),
    ]
}

pub(crate) fn surroundings(made_with: &MadeWith) -> [Value; 3] {
    [&made_with.client, &made_with.connection, &made_with.database].map(text)
}

pub(super) fn routine_row(routine: &Routine, viewer: &Viewer) -> Vec<Value> {
    let returns = routine.returns.as_ref();
    let said = parse_characteristics(&routine.characteristics).unwrap_or_default();
    let mut row = vec![
        text(&routine.name),
        "def".into(),
        text(&routine.database),
        text(&routine.name),
        text(if returns.is_some() { "FUNCTION" } else { "PROCEDURE" }),
        text(returns.map_or("".to_owned(), data_type)),
    ];
    row.extend(returns.map_or([const { Value::Null }; 7], facts));
    row.extend([
        returns.map(ColumnType::to_string).into(),
        "SQL".into(),
        viewer.sees_body(routine).then_some(routine.body.as_str()).into(),
        Value::Null,
        "SQL".into(),
        "SQL".into(),
        text(if said.deterministic == Some(true) { "YES" } else { "NO" }),
        text(said.data.unwrap_or("CONTAINS SQL")),
        Value::Null,
        text(if said.invoker == Some(true) { "INVOKER" } else { "DEFINER" }),
        moment(routine.created),
        moment(routine.created),
        text(&routine.sql_mode),
        text(said.comment.unwrap_or_default()),
        text(Who::of_definer(&routine.definer).to_string()),
    ]);
    row.extend(surroundings(&routine.made_with));
    row
}

pub(super) fn parameter_rows(routine: &Routine) -> Vec<Vec<Value>> {
    let function = routine.returns.is_some();
    let row = |place: usize, mode: Value, name: Value, ty: &ColumnType| {
        let mut row = vec![
            "def".into(),
            text(&routine.database),
            text(&routine.name),
            count(place),
            mode,
            name,
            text(data_type(ty)),
        ];
        row.extend(facts(ty));
        row.extend([text(ty.to_string()), text(if function { "FUNCTION" } else { "PROCEDURE" })]);
        row
    };
    let mut rows: Vec<Vec<Value>> =
        routine.returns.iter().map(|ty| row(0, Value::Null, Value::Null, ty)).collect();
    rows.extend(routine.parameters.iter().zip(1..).map(|(parameter, place)| {
        let mode = match parameter.mode {
            Mode::In => "IN",
            Mode::Out => "OUT",
            Mode::InOut => "INOUT",
        };
        row(place, mode.into(), text(&parameter.name), &parameter.ty)
    }));
    rows
}

pub(super) fn trigger_rows(table: &TableDef) -> Vec<Vec<Value>> {
    let row = |(trigger, place): (&Trigger, usize)| {
        let mut row = vec![
            "def".into(),
            text(&table.database),
            text(&trigger.name),
            text(event_name(trigger.event)),
            "def".into(),
            text(&table.database),
            text(&table.name),
            count(place),
            Value::Null,
            text(&trigger.body),
            "ROW".into(),
            text(if trigger.before { "BEFORE" } else { "AFTER" }),
            Value::Null,
            Value::Null,
            "OLD".into(),
            "NEW".into(),
            moment(trigger.created),
            text(&trigger.sql_mode),
            text(Who::of_definer(&trigger.definer).to_string()),
        ];
        row.extend(surroundings(&trigger.made_with));
        row
    };
    // Numbered among those of the same event and time.
    let number = |at: usize| {
        let kind = |trigger: &Trigger| (trigger.event, trigger.before);
        let own = kind(&table.triggers[at]);
        table.triggers[..=at].iter().filter(|other| kind(other) == own).count()
    };
    table.triggers.iter().enumerate().map(|(at, trigger)| row((trigger, number(at)))).collect()
}

pub(crate) fn event_name(event: Event) -> &'static str {
    match event {
        Event::Insert => "INSERT",
        Event::Update => "UPDATE",
        Event::Delete => "DELETE",
    }
}
