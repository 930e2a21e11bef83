use super::*;

fn strict(value: impl Into<Value>, ty: ColumnType) -> Result<Value, u16> {
    let column = ColumnDef::new("c", ty);
    let zero_dates = AllowedZeroDates::default();
    ColumnConverter { strict: true, row: 1, zone: SqlTimeZone::UTC, zero_dates, warn: &mut |_, _| {} }
        .convert(value.into(), &column)
        .map_err(|e| e.code)
}
fn decimal(precision: u8, scale: u8) -> ColumnType {
    ColumnType::Decimal { precision, scale, unsigned: false, zerofill: false }
}

#[test]
fn numbers_are_parsed_rounded_and_range_checked() {
    assert_eq!(strict("12", ColumnType::INT), Ok(Value::Int(12)));
    assert_eq!(strict("12.5", ColumnType::INT), Ok(Value::Int(13)));
    assert_eq!(strict("-12.5", ColumnType::INT), Ok(Value::Int(-13)));
    assert_eq!(strict("12abc", ColumnType::INT), Err(1265));
    assert_eq!(strict("12abc", decimal(6, 2)), Err(1366));
    assert_eq!(strict("abc", ColumnType::DOUBLE), Err(1265));
    assert_eq!(strict("1", ColumnType::Bit(6)), Ok(Value::Int(0x31)));
    assert_eq!(strict("1", ColumnType::Bit(5)), Err(1406));
    assert_eq!(strict("abc", ColumnType::INT), Err(1366));
    assert_eq!(strict("", ColumnType::INT), Err(1366));
    assert_eq!(strict(3_000_000_000_i64, ColumnType::INT), Err(1264));
    assert_eq!(strict(Value::Double(1e30), ColumnType::BIGINT), Err(1264));
    assert_eq!(strict("10.005", decimal(6, 2)), Ok(Value::Text("10.01".into())));
    assert_eq!(strict("9.999", decimal(3, 2)), Err(1264));
    assert_eq!(strict("0.001", decimal(3, 2)), Ok(Value::Text("0.00".into())));
    assert_eq!(strict("-0.006", decimal(3, 2)), Ok(Value::Text("-0.01".into())));
    assert_eq!(strict(5_i64, decimal(10, 3)), Ok(Value::Text("5.000".into())));
    assert_eq!(strict("99.5", decimal(3, 0)), Ok(Value::Text("100".into())));
    assert_eq!(strict("1e2", decimal(10, 1)), Ok(Value::Text("100.0".into())));
    assert_eq!(strict("0.05", decimal(10, 4)), Ok(Value::Text("0.0500".into())));
}

#[test]
fn long_strings_are_truncated_or_rejected() {
    assert_eq!(
        strict("abc  ", ColumnType::Char { length: 3, collation: Default::default() }),
        Ok("abc".into())
    );
    assert_eq!(strict("abcd", ColumnType::varchar(3)), Err(1406));
    assert_eq!(strict("äöü", ColumnType::varchar(3)), Ok("äöü".into()));
    assert_eq!(strict("äöü ", ColumnType::varchar(3)), Ok("äöü".into()));
    assert_eq!(strict(Value::Bytes(vec![0xff]), ColumnType::varchar(3)), Err(1366));
    assert_eq!(strict("a", ColumnType::Binary(2)), Ok(Value::Bytes(vec![b'a', 0])));
}

#[test]
fn dates_enums_and_json_are_canonical() {
    assert_eq!(strict("2024-1-2", ColumnType::Date), Ok("2024-01-02".into()));
    assert_eq!(strict("2024-02-30", ColumnType::Date), Err(1292));
    assert_eq!(strict("2024-1-2 3:4", ColumnType::DateTime(0)), Ok("2024-01-02 03:04:00".into()));
    let ty = ColumnType::Enum { labels: vec!["a".into(), "b".into()], collation: Default::default() };
    assert_eq!(strict("B", ty.clone()), Ok("b".into()));
    assert_eq!(strict(1_i64, ty.clone()), Ok("a".into()));
    assert_eq!(strict("c", ty), Err(1265));
    assert_eq!(strict("{\"bb\":1,\"a\":[1,2]}", ColumnType::Json), Ok("{\"a\": [1, 2], \"bb\": 1}".into()));
    assert_eq!(strict("{", ColumnType::Json), Err(3140));
}

#[test]
fn non_strict_mode_clamps_values_with_a_warning() {
    let mut warnings = Vec::new();
    let column = ColumnDef::new("c", ColumnType::INT);
    let mut warn = |_, e: SqlError| warnings.push(e.code);
    let zero_dates = AllowedZeroDates::default();
    let mut lenient =
        ColumnConverter { strict: false, row: 1, zone: SqlTimeZone::UTC, zero_dates, warn: &mut warn };
    assert_eq!(lenient.convert(Value::Int(i64::MAX), &column), Ok(Value::Int(i64::from(i32::MAX))));
    assert_eq!(lenient.convert("12abc".into(), &column), Ok(Value::Int(12)));
    assert_eq!(warnings, [1264, 1265]);
}
