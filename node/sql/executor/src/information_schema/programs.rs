//! System tables about stored procedures, functions and triggers.

use node_sql_parser::parse_characteristics;
use node_sql_types::accounts::AccountName;
use node_sql_types::schema::programs::{CreationCharsets, ParameterMode, Routine, Trigger, TriggerEvent};
use node_sql_types::temporal::DateTime;
use node_sql_types::types::{ColumnType, Value};
use node_tables::definition::TableDef;

use super::columns::{data_type, precision_and_scale};
use super::{MetadataVisibility, count, text};

pub(crate) fn datetime_from_seconds(seconds: u64) -> Value {
    text(DateTime::from_micros(i64::try_from(seconds).unwrap_or(0).saturating_mul(1_000_000)).format(0))
}

/// Returns a type's length in characters and bytes, precision, scale, datetime precision, character set and
/// collation.
fn type_attributes(ty: &ColumnType) -> [Value; 7] {
    let (precision, scale) = precision_and_scale(ty);
    let collation = ty.collation();
    let bytes = collation.map(|of| i64::from(ty.protocol_length()) / 4 * i64::from(of.max_char_bytes()));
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

pub(crate) fn charset_cells(made_with: &CreationCharsets) -> [Value; 3] {
    [&made_with.client, &made_with.connection, &made_with.database].map(text)
}

pub(super) fn routine_row(routine: &Routine, viewer: &MetadataVisibility) -> Vec<Value> {
    let returns = routine.returns.as_ref();
    let characteristics = parse_characteristics(&routine.characteristics).unwrap_or_default();
    let mut row = vec![
        text(&routine.name),
        "def".into(),
        text(&routine.database),
        text(&routine.name),
        text(if returns.is_some() { "FUNCTION" } else { "PROCEDURE" }),
        text(returns.map_or("".to_owned(), data_type)),
    ];
    row.extend(returns.map_or([const { Value::Null }; 7], type_attributes));
    row.extend([
        returns.map(ColumnType::to_string).into(),
        "SQL".into(),
        viewer.can_see_routine_body(routine).then_some(routine.body.as_str()).into(),
        Value::Null,
        "SQL".into(),
        "SQL".into(),
        text(if characteristics.deterministic == Some(true) { "YES" } else { "NO" }),
        text(characteristics.data.unwrap_or("CONTAINS SQL")),
        Value::Null,
        text(if characteristics.invoker == Some(true) { "INVOKER" } else { "DEFINER" }),
        datetime_from_seconds(routine.created),
        datetime_from_seconds(routine.created),
        text(&routine.sql_mode),
        text(characteristics.comment.unwrap_or_default()),
        text(AccountName::from_definer(&routine.definer).to_string()),
    ]);
    row.extend(charset_cells(&routine.creation_context));
    row
}

pub(super) fn parameter_rows(routine: &Routine) -> Vec<Vec<Value>> {
    let function = routine.returns.is_some();
    let row = |position: usize, mode: Value, name: Value, ty: &ColumnType| {
        let mut row = vec![
            "def".into(),
            text(&routine.database),
            text(&routine.name),
            count(position),
            mode,
            name,
            text(data_type(ty)),
        ];
        row.extend(type_attributes(ty));
        row.extend([text(ty.to_string()), text(if function { "FUNCTION" } else { "PROCEDURE" })]);
        row
    };
    let mut rows: Vec<Vec<Value>> =
        routine.returns.iter().map(|ty| row(0, Value::Null, Value::Null, ty)).collect();
    rows.extend(routine.parameters.iter().zip(1..).map(|(parameter, position)| {
        let mode = match parameter.mode {
            ParameterMode::In => "IN",
            ParameterMode::Out => "OUT",
            ParameterMode::InOut => "INOUT",
        };
        row(position, mode.into(), text(&parameter.name), &parameter.ty)
    }));
    rows
}

pub(super) fn trigger_rows(table: &TableDef) -> Vec<Vec<Value>> {
    let row = |(trigger, position): (&Trigger, usize)| {
        let mut row = vec![
            "def".into(),
            text(&table.database),
            text(&trigger.name),
            text(event_name(trigger.event)),
            "def".into(),
            text(&table.database),
            text(&table.name),
            count(position),
            Value::Null,
            text(&trigger.body),
            "ROW".into(),
            text(if trigger.before { "BEFORE" } else { "AFTER" }),
            Value::Null,
            Value::Null,
            "OLD".into(),
            "NEW".into(),
            datetime_from_seconds(trigger.created),
            text(&trigger.sql_mode),
            text(AccountName::from_definer(&trigger.definer).to_string()),
        ];
        row.extend(charset_cells(&trigger.creation_context));
        row
    };
    // ACTION_ORDER counts the triggers with the same event and timing.
    let number = |at: usize| {
        let kind = |trigger: &Trigger| (trigger.event, trigger.before);
        let own = kind(&table.triggers[at]);
        table.triggers[..=at].iter().filter(|other| kind(other) == own).count()
    };
    table.triggers.iter().enumerate().map(|(at, trigger)| row((trigger, number(at)))).collect()
}

pub(crate) fn event_name(event: TriggerEvent) -> &'static str {
    match event {
        TriggerEvent::Insert => "INSERT",
        TriggerEvent::Update => "UPDATE",
        TriggerEvent::Delete => "DELETE",
    }
}
