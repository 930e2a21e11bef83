//! A buffer for rows that a statement has read but not yet processed.
//!
//! A statement must not read its own writes: a row that an UPDATE moves ahead of its scan would be found
//! again. It therefore reads all rows first. One block stays in memory, and the rest spill to a temporary
//! file.

use bytes::{Buf, BufMut, Bytes};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;
use node_store_api::row_store::Key;

use super::TemporaryFile;

/// Amount of buffered data that is kept in memory.
const BLOCK_BYTES: usize = 1 << 20;

const NULL: u8 = 0;
const INT: u8 = 1;
const UINT: u8 = 2;
const DOUBLE: u8 = 3;
const TEXT: u8 = 4;
const BYTES: u8 = 5;
const END: u8 = 6;

/// A buffered row to insert, update or delete.
#[derive(Debug, PartialEq)]
pub(crate) struct BufferedRow {
    /// Zero-based position of the statement's target table.
    pub(crate) target: usize,
    /// The row's key; empty for a new row.
    pub(crate) key: Key,
    /// The values that the statement supplies for the row.
    pub(crate) values: Vec<Value>,
}

/// Collects rows, spilling to disk when they exceed one block.
#[derive(Debug, Default)]
pub(crate) struct RowBuffer {
    /// The file of spilled blocks, and the length of each block.
    file: Option<TemporaryFile>,
    lengths: Vec<usize>,
    /// The block being filled.
    block: Vec<u8>,
}

impl RowBuffer {
    pub(crate) fn push<'a>(
        &mut self,
        target: usize,
        key: &[u8],
        values: impl IntoIterator<Item = &'a Value>,
    ) -> SqlResult<()> {
        self.block.put_u64(target as u64);
        put_bytes(&mut self.block, key);
        for value in values {
            put_value(&mut self.block, value);
        }
        self.block.put_u8(END);
        if self.block.len() >= BLOCK_BYTES {
            self.flush().map_err(SqlError::from_temporary_file_error)
        } else {
            Ok(())
        }
    }

    /// Returns a reader that yields the rows in insertion order.
    pub(crate) fn into_reader(self) -> RowBufferReader {
        let Self { file, lengths, block, .. } = self;
        RowBufferReader {
            file,
            lengths: lengths.into_iter(),
            at: 0,
            block: Bytes::new(),
            last: Some(block.into()),
        }
    }
    fn flush(&mut self) -> std::io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(TemporaryFile::create()?),
        };
        file.write_at(&self.block, file.length())?;
        self.lengths.push(self.block.len());
        self.block.clear();
        Ok(())
    }
}

/// Reads back the rows of a `RowBuffer`.
pub(crate) struct RowBufferReader {
    file: Option<TemporaryFile>,
    lengths: std::vec::IntoIter<usize>,
    /// File offset of the next block.
    at: u64,
    /// The unread part of the current block.
    block: Bytes,
    last: Option<Bytes>,
}

impl RowBufferReader {
    pub(crate) fn next(&mut self) -> SqlResult<Option<BufferedRow>> {
        while self.block.is_empty() {
            match (self.lengths.next(), &self.file) {
                (Some(length), Some(file)) => {
                    let mut block = vec![0; length];
                    let read =
                        file.read_at(&mut block, self.at).map_err(SqlError::from_temporary_file_error)?;
                    assert_eq!(read, length, "the private temporary file holds every block that was written");
                    self.at += length as u64;
                    self.block = block.into();
                }
                _ => match self.last.take() {
                    Some(last) => self.block = last,
                    None => return Ok(None),
                },
            }
        }
        decode_buffered_row(&mut self.block)
            .map(Some)
            .ok_or_else(|| SqlError::internal("a temporary file is corrupt"))
    }
}

fn put_bytes(block: &mut Vec<u8>, bytes: &[u8]) {
    block.put_u64(bytes.len() as u64);
    block.put_slice(bytes);
}

fn put_value(block: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Null => block.put_u8(NULL),
        Value::Int(number) => {
            block.put_u8(INT);
            block.put_i64(*number);
        }
        Value::UInt(number) => {
            block.put_u8(UINT);
            block.put_u64(*number);
        }
        Value::Double(number) => {
            block.put_u8(DOUBLE);
            block.put_f64(*number);
        }
        Value::Text(text) => {
            block.put_u8(TEXT);
            put_bytes(block, text.as_bytes());
        }
        Value::Bytes(bytes) => {
            block.put_u8(BYTES);
            put_bytes(block, bytes);
        }
    }
}

fn take_bytes(block: &mut Bytes) -> Option<Bytes> {
    let length = usize::try_from(block.try_get_u64().ok()?).ok()?;
    (length <= block.len()).then(|| block.split_to(length))
}

/// Decodes the next row. Returns `None` if the bytes are not a valid [`RowBuffer`] row.
fn decode_buffered_row(block: &mut Bytes) -> Option<BufferedRow> {
    let target = usize::try_from(block.try_get_u64().ok()?).ok()?;
    // Copy the key: the transaction keeps it, and a slice would keep the whole block alive.
    let key = Key::copy_from_slice(&take_bytes(block)?);
    let mut values = Vec::new();
    loop {
        values.push(match block.try_get_u8().ok()? {
            NULL => Value::Null,
            INT => Value::Int(block.try_get_i64().ok()?),
            UINT => Value::UInt(block.try_get_u64().ok()?),
            DOUBLE => Value::Double(block.try_get_f64().ok()?),
            TEXT => Value::Text(String::from_utf8(take_bytes(block)?.into()).ok()?),
            BYTES => Value::Bytes(take_bytes(block)?.into()),
            END => return Some(BufferedRow { target, key, values }),
            _ => return None,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(number: i64) -> Vec<Value> {
        let text = Value::Text("é".repeat(number as usize % 700));
        vec![Value::Int(-number), Value::Null, text, Value::UInt(u64::MAX), Value::Double(0.5)]
    }

    #[test]
    fn buffered_rows_keep_their_order_in_memory_and_on_disk() {
        for count in [0_i64, 1, 10_000] {
            let mut work = RowBuffer::default();
            for number in 0..count {
                let key = number.to_be_bytes();
                work.push(number as usize % 3, &key, &row(number)).expect("there is room");
            }

            assert_eq!(work.file.is_some(), count == 10_000, "only what is much goes to a file");
            assert!(work.block.len() < BLOCK_BYTES);
            let mut tasks = work.into_reader();
            for number in 0..count {
                let key = Key::copy_from_slice(&number.to_be_bytes());
                let task = BufferedRow { target: number as usize % 3, key, values: row(number) };
                assert_eq!(tasks.next(), Ok(Some(task)));
            }
            assert_eq!(tasks.next(), Ok(None));
        }
    }

    #[test]
    fn truncated_row_fails_to_decode() {
        let mut work = RowBuffer::default();
        work.push(1, b"key", &row(5)).expect("there is room");
        for length in 0..work.block.len() {
            assert_eq!(
                decode_buffered_row(&mut Bytes::copy_from_slice(&work.block[..length])),
                None,
                "{length} bytes"
            );
        }
    }
}
