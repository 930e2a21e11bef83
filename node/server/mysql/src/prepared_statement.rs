//! Protocol state of prepared statements: parameter types, long data and cursors.

use std::collections::HashMap;

use bytes::Bytes;
use node_locks::memory_budget::MemoryReservation;

use crate::codec::{MalformedPacket, PayloadReader};
use crate::constants::column_type;
use crate::responder::ServerCursor;
use crate::temporal;
use crate::value::{Parameter, Value};

/// Type of a parameter as the client binds it.
#[derive(Clone, Copy, Debug)]
struct ParameterType {
    kind: u8,
    unsigned: bool,
}

#[derive(Debug, Default)]
pub(crate) struct PreparedStatement {
    pub(crate) sql: Bytes,
    /// The statement returns exactly one result set.
    pub(crate) has_rows: bool,
    parameters: u16,
    /// Parameter types from the last binding, reused by executions that do not send types.
    types: Vec<ParameterType>,
    /// Data from COM_STMT_SEND_LONG_DATA, by parameter index.
    long_data: HashMap<u16, Vec<u8>>,
    long_data_reservation: MemoryReservation,
    pub(crate) cursor: Option<ServerCursor>,
    /// Whether data from COM_STMT_SEND_LONG_DATA was rejected, so that the next execution must fail.
    pub(crate) long_data_rejected: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ParameterError {
    Malformed,
    /// The client has never sent the parameter types.
    Unbound,
}

impl From<MalformedPacket> for ParameterError {
    fn from(_: MalformedPacket) -> Self {
        Self::Malformed
    }
}

impl PreparedStatement {
    pub(crate) fn new(parameters: u16) -> Self {
        Self { parameters, ..Self::default() }
    }
    /// Appends data from COM_STMT_SEND_LONG_DATA to a parameter. If the parameter does not exist or its data
    /// would exceed the limit, the next execution fails.
    pub(crate) fn add_long_data(&mut self, parameter: u16, data: &[u8], max: usize) {
        if parameter < self.parameters {
            let sum = self.long_data.values().map(Vec::len).sum::<usize>() + data.len();
            let all = self.long_data.entry(parameter).or_default();
            if all.len() + data.len() <= max && self.long_data_reservation.resize(sum) {
                return all.extend_from_slice(data);
            }
        }
        self.long_data_rejected = true;
    }
    /// Discards the data from COM_STMT_SEND_LONG_DATA. Called after every execution.
    pub(crate) fn clear_long_data(&mut self) {
        self.long_data.clear();
        self.long_data_reservation.release();
        self.long_data_rejected = false;
    }
    /// Parses the parameters of COM_STMT_EXECUTE, which follow the iteration count.
    pub(crate) fn bind<'a>(&'a mut self, payload: &'a [u8]) -> Result<Vec<Parameter<'a>>, ParameterError> {
        let count = usize::from(self.parameters);
        if count == 0 {
            return Ok(Vec::new());
        }
        let mut reader = PayloadReader::new(payload);
        let nulls = reader.take(count.div_ceil(8))?;
        if reader.u8()? == 1 {
            self.types.clear();
            for _ in 0..count {
                self.types.push(ParameterType { kind: reader.u8()?, unsigned: reader.u8()? & 0x80 != 0 });
            }
        }
        if self.types.len() != count {
            return Err(ParameterError::Unbound);
        }
        let mut values = Vec::with_capacity(count);
        for (at, parameter_type) in self.types.iter().enumerate() {
            let value = if let Some(data) = self.long_data.get(&(at as u16)) {
                string_parameter(*parameter_type, data)
            } else if nulls[at / 8] & (1 << (at % 8)) != 0 {
                Parameter::Value(Value::Null)
            } else {
                read_parameter(*parameter_type, &mut reader)?
            };
            values.push(value);
        }
        Ok(values)
    }
}

fn string_parameter(parameter_type: ParameterType, bytes: &[u8]) -> Parameter<'_> {
    match parameter_type.kind {
        column_type::TINY_BLOB..=column_type::BLOB => Parameter::Blob(bytes),
        _ => Parameter::Value(Value::Bytes(bytes)),
    }
}

fn read_parameter<'a>(
    parameter_type: ParameterType,
    reader: &mut PayloadReader<'a>,
) -> Result<Parameter<'a>, MalformedPacket> {
    let integer = |unsigned: u64, signed: i64| {
        if parameter_type.unsigned { Value::UInt(unsigned) } else { Value::Int(signed) }
    };
    Ok(Parameter::Value(match parameter_type.kind {
        column_type::NULL => Value::Null,
        column_type::TINY => {
            let raw = reader.u8()?;
            integer(raw.into(), (raw as i8).into())
        }
        column_type::SHORT | column_type::YEAR => {
            let raw = reader.u16()?;
            integer(raw.into(), (raw as i16).into())
        }
        column_type::LONG | column_type::INT_24 => {
            let raw = reader.u32()?;
            integer(raw.into(), (raw as i32).into())
        }
        column_type::LONG_LONG => {
            let raw = reader.u64()?;
            integer(raw, raw as i64)
        }
        column_type::FLOAT => Value::Double(f32::from_bits(reader.u32()?).into()),
        column_type::DOUBLE => Value::Double(f64::from_bits(reader.u64()?)),
        column_type::DATE => return Ok(Parameter::Date(temporal::read_datetime(reader)?.0)),
        column_type::DATETIME | column_type::TIMESTAMP => {
            let (date, time) = temporal::read_datetime(reader)?;
            return Ok(Parameter::DateTime(format!("{date} {time}")));
        }
        column_type::TIME => return Ok(Parameter::Time(temporal::read_time(reader)?)),
        // The old and the current type code of DECIMAL.
        0 | 246 => {
            return Ok(Parameter::Decimal(String::from_utf8_lossy(reader.lenenc_bytes()?).into_owned()));
        }
        // VARCHAR, BIT and the other types from JSON upward are sent as strings.
        15 | 16 | 245.. => return Ok(string_parameter(parameter_type, reader.lenenc_bytes()?)),
        _ => return Err(MalformedPacket),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values<const N: usize>(all: [Value<'_>; N]) -> Vec<Parameter<'_>> {
        Vec::from(all.map(Parameter::Value))
    }

    #[test]
    fn types_are_kept_for_executions_that_do_not_bind_again() {
        let mut statement = PreparedStatement::new(2);
        let first = [0, 1, 8, 0, 253, 0, 5, 0, 0, 0, 0, 0, 0, 0, 2, b'h', b'i'];
        assert_eq!(statement.bind(&first), Ok(values([Value::Int(5), Value::Bytes(b"hi")])));
        let again = [0b10, 0, 6, 0, 0, 0, 0, 0, 0, 0];
        assert_eq!(statement.bind(&again), Ok(values([Value::Int(6), Value::Null])));
        assert_eq!(PreparedStatement::new(1).bind(&[0, 0]), Err(ParameterError::Unbound));
    }

    #[test]
    fn long_data_replaces_the_parameter_value() {
        let mut statement = PreparedStatement::new(1);
        statement.add_long_data(0, b"ab", 4);
        statement.add_long_data(0, b"cd", 4);
        assert!(!statement.long_data_rejected);
        assert_eq!(statement.bind(&[0, 1, 253, 0]), Ok(values([Value::Bytes(b"abcd")])));
        assert_eq!(statement.bind(&[0, 1, 252, 0]), Ok(vec![Parameter::Blob(b"abcd")]));
        // Data over the limit, and a parameter that does not exist.
        for parameter in [0, 1] {
            statement.add_long_data(parameter, b"e", 4);
            assert!(std::mem::take(&mut statement.long_data_rejected));
        }
    }

    #[test]
    fn truncated_execute_payload_never_panics() {
        let mut all = vec![0, 0, 1];
        let kinds = [1, 2, 3, 8, 4, 5, 10, 12, 11, 253, 6, 16];
        all.extend(kinds.iter().flat_map(|kind| [*kind, 0x80]));
        all.extend_from_slice(&[1, 1, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
        all.extend_from_slice(&1.5f64.to_le_bytes());
        all.extend_from_slice(&[4, 0xea, 7, 1, 2, 7, 0xea, 7, 1, 2, 3, 4, 5, 8, 1, 0, 0, 0, 0, 1, 2, 3]);
        all.extend_from_slice(&[3, b'a', b'b', b'c', 1, 1]);
        for end in 0..all.len() {
            assert!(PreparedStatement::new(12).bind(&all[..end]).is_err(), "cut at {end}");
        }
        assert_eq!(PreparedStatement::new(12).bind(&all).map(|values| values.len()), Ok(12));
    }
}
