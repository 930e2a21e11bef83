//! A streaming parser for LOAD DATA input.

use node_error_codes::ER_TOO_BIG_ROWSIZE;
use node_sql_parser::ast::LoadDataFormat;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

/// What terminated a field.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FieldTerminator {
    Field,
    Line,
    File,
}

/// Returns the next chunk of the file, or `None` at end of file.
pub type FileChunkSource<'a> = dyn FnMut() -> SqlResult<Option<Vec<u8>>> + 'a;

/// Reads rows from a LOAD DATA file.
pub struct LoadDataRowReader<'a> {
    format: &'a LoadDataFormat,
    next_chunk: &'a mut FileChunkSource<'a>,
    max_row_bytes: usize,
    buffer: Vec<u8>,
    at: usize,
    at_eof: bool,
    started: bool,
}

impl<'a> LoadDataRowReader<'a> {
    pub fn new(
        format: &'a LoadDataFormat,
        max_row_bytes: usize,
        next_chunk: &'a mut FileChunkSource<'a>,
    ) -> Self {
        Self { format, next_chunk, max_row_bytes, buffer: Vec::new(), at: 0, at_eof: false, started: false }
    }

    /// Returns the fields of the next row as strings, bytes (if not valid UTF-8) or NULLs. If fields and lines have the
    /// same terminator, a row ends after `expected_fields`.
    pub fn next_row(&mut self, expected_fields: usize) -> SqlResult<Option<Vec<Value>>> {
        if !self.started {
            self.started = true;
            for _ in 0..self.format.ignore_lines {
                if !self.skip_past(&self.format.line_terminator)? {
                    return Ok(None);
                }
            }
        }
        if !self.skip_past(&self.format.line_prefix)? || !self.fill_buffer(1)? {
            return Ok(None);
        }
        let (mut fields, mut length) = (Vec::new(), 0);
        loop {
            let (field, end) = self.read_field(&mut length)?;
            fields.push(field);
            if end != FieldTerminator::Field || self.has_one_terminator() && fields.len() >= expected_fields {
                return Ok(Some(fields));
            }
        }
    }

    /// Reads chunks until `count` bytes are buffered. Returns false if the file ends first.
    fn fill_buffer(&mut self, count: usize) -> SqlResult<bool> {
        while self.buffer.len() - self.at < count && !self.at_eof {
            self.buffer.drain(..self.at);
            self.at = 0;
            match (self.next_chunk)()? {
                Some(part) => self.buffer.extend_from_slice(&part),
                None => self.at_eof = true,
            }
        }
        Ok(self.buffer.len() - self.at >= count)
    }

    /// Consumes `text` if the input continues with it. An empty `text` never matches.
    fn consume(&mut self, text: &[u8]) -> SqlResult<bool> {
        let found =
            !text.is_empty() && self.fill_buffer(text.len())? && self.buffer[self.at..].starts_with(text);
        if found {
            self.at += text.len();
        }
        Ok(found)
    }

    /// Advances past the next occurrence of `text`. Returns false if there is none.
    fn skip_past(&mut self, text: &[u8]) -> SqlResult<bool> {
        if text.is_empty() {
            return Ok(true);
        }
        while !self.consume(text)? {
            if !self.fill_buffer(1)? {
                return Ok(false);
            }
            self.at += 1;
        }
        Ok(true)
    }

    fn has_one_terminator(&self) -> bool {
        self.format.field_terminator == self.format.line_terminator
    }

    fn consume_terminator(&mut self) -> SqlResult<Option<FieldTerminator>> {
        // The line terminator may start with the field terminator.
        Ok(if !self.has_one_terminator() && self.consume(&self.format.line_terminator)? {
            Some(FieldTerminator::Line)
        } else if self.consume(&self.format.field_terminator)? {
            Some(FieldTerminator::Field)
        } else if !self.fill_buffer(1)? {
            Some(FieldTerminator::File)
        } else {
            None
        })
    }

    /// Reads a field and its terminator. `length` accumulates the row's size in bytes.
    fn read_field(&mut self, length: &mut usize) -> SqlResult<(Value, FieldTerminator)> {
        let format = self.format;
        let first = |text: &[u8]| text.first().copied();
        let stops = [
            first(&format.field_terminator),
            first(&format.line_terminator),
            format.enclosure,
            format.escape,
        ];
        let enclosed = format.enclosure.is_some_and(|enclosure| {
            self.fill_buffer(1).is_ok_and(|there| there) && self.buffer[self.at] == enclosure
        });
        if enclosed {
            self.at += 1;
        }
        let mut text = Vec::new();
        // True while the field so far is exactly `\N`.
        let mut null = false;
        let end = loop {
            if !enclosed && let Some(end) = self.consume_terminator()? {
                break end;
            }
            if !self.fill_buffer(1)? {
                // A quote that is never closed belongs to the value.
                text.splice(..0, format.enclosure);
                break FieldTerminator::File;
            }
            if null {
                null = false;
                text.push(b'N');
            }
            let byte = self.buffer[self.at];
            if Some(byte) == format.escape && self.fill_buffer(2)? {
                let escaped = self.buffer[self.at + 1];
                self.at += 2;
                null = escaped == b'N' && text.is_empty() && !enclosed;
                if !null {
                    text.push(unescape(escaped));
                }
                continue;
            }
            self.at += 1;
            if enclosed && Some(byte) == format.enclosure {
                if self.fill_buffer(1)? && self.buffer[self.at] == byte {
                    self.at += 1;
                } else if let Some(end) = self.consume_terminator()? {
                    break end;
                }
            }
            text.push(byte);
            // Copy a run of ordinary bytes in one step.
            let rest = &self.buffer[self.at..];
            let run = rest.iter().position(|byte| stops.contains(&Some(*byte))).unwrap_or(rest.len());
            text.extend_from_slice(&rest[..run]);
            self.at += run;
            if *length + text.len() > self.max_row_bytes {
                let what = format!("A row of '{}' has more than {} bytes", format.name, self.max_row_bytes);
                return Err(SqlError::new(
                    ER_TOO_BIG_ROWSIZE,
                    format!("{what}; see borealis_max_transaction_bytes"),
                ));
            }
        };
        *length += text.len();
        let word = !enclosed && text == b"NULL" && (format.enclosure.is_some() || format.escape.is_none());
        if null || word {
            return Ok((Value::Null, end));
        }
        if let Some(charset) = format.charset {
            return Ok((Value::Text(charset.decode(&text).into_owned()), end));
        }
        match String::from_utf8(text) {
            Ok(text) => Ok((Value::Text(text), end)),
            Err(wrong) if format.binary => Ok((Value::Bytes(wrong.into_bytes()), end)),
            Err(wrong) => {
                let bytes = wrong.into_bytes();
                match prefix_before_invalid_utf8(&bytes) {
                    Some(before) => {
                        Err(SqlError::invalid_character_string("utf8mb4", String::from_utf8_lossy(before)))
                    }
                    None => Ok((Value::Bytes(bytes), end)),
                }
            }
        }
    }
}

/// Returns the bytes before the first byte that cannot start a UTF-8 character. Such a byte shows that the
/// file is not in the declared character set. A truncated character is not detected here; converting the
/// value to its column's type reports it.
fn prefix_before_invalid_utf8(bytes: &[u8]) -> Option<&[u8]> {
    let mut at = 0;
    while let Some(first) = bytes.get(at) {
        let length = match first {
            0..0x80 => 1,
            0xc2..0xe0 => 2,
            0xe0..0xf0 => 3,
            0xf0..0xf8 => 4,
            _ => return Some(&bytes[..at]),
        };
        let whole = bytes.get(at..at + length).is_some_and(|letter| str::from_utf8(letter).is_ok());
        at += if whole { length } else { 1 };
    }
    None
}

/// Returns the byte that an escape sequence denotes.
fn unescape(byte: u8) -> u8 {
    match byte {
        b'0' => 0,
        b'b' => 8,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'Z' => 26,
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tabs() -> LoadDataFormat {
        LoadDataFormat::new("rows.txt".to_owned(), None)
    }

    fn commas() -> LoadDataFormat {
        let (field_terminator, line_terminator) = (b",".to_vec(), b"\r\n".to_vec());
        LoadDataFormat { field_terminator, line_terminator, enclosure: Some(b'"'), ..tabs() }
    }

    /// Parses `text` with several chunk sizes and returns the rows, with `|` between fields.
    fn rows(format: &LoadDataFormat, text: &str) -> Vec<String> {
        let read = |size: usize| {
            let mut parts = text.as_bytes().chunks(size).map(<[u8]>::to_vec);
            let mut next = || Ok(parts.next());
            let mut rows = LoadDataRowReader::new(format, 1000, &mut next);
            let mut all = Vec::new();
            while let Some(row) = rows.next_row(2).expect("rows") {
                let fields: Vec<String> =
                    row.iter().map(|value| value.display().unwrap_or_else(|| "~".to_owned())).collect();
                all.push(fields.join("|"));
            }
            all
        };
        let whole = read(text.len().max(1));
        assert_eq!(read(1), whole, "byte by byte");
        assert_eq!(read(3), whole, "in threes");
        whole
    }

    #[test]
    fn fields_and_lines_are_split_at_terminators() {
        assert_eq!(rows(&tabs(), "1\ta b\n2\t\n\n3"), ["1|a b", "2|", "", "3"]);
        assert_eq!(rows(&tabs(), "\\N\t\\Nx\tx\\N\tNULL\n"), ["~|Nx|xN|NULL"]);
        assert_eq!(rows(&tabs(), "a\\tb\\\nc\\\\\td\\"), ["a\tb\nc\\|d\\"]);
        assert_eq!(rows(&tabs(), ""), Vec::<String>::new());
        let quoted = "\"a,\"\"b\"\"\r\n\",NULL,\"NULL\",\"\"\r\n1,\"x\"y\",é\r\n";
        assert_eq!(rows(&commas(), quoted), ["a,\"b\"\r\n|~|NULL|", "1|x\"y|é"]);
    }

    #[test]
    fn terminators_may_overlap() {
        let format = |line: &[u8]| LoadDataFormat { line_terminator: line.to_vec(), ..commas() };
        assert_eq!(rows(&format(b",\n"), "1,a,\n2,\"b\",\n"), ["1|a", "2|b"]);
        assert_eq!(rows(&format(b","), "1,a,2,b,3"), ["1|a", "2|b", "3"]);
    }

    #[test]
    fn unclosed_quote_is_kept() {
        assert_eq!(rows(&commas(), "1,\"a\"\"b\r\n"), ["1|\"a\"b\r\n"]);
    }

    #[test]
    fn starting_by_and_ignore_lines_are_applied() {
        let format = LoadDataFormat { ignore_lines: 1, ..commas() };
        assert_eq!(rows(&format, "name,size\r\na,1"), ["a|1"]);
        assert_eq!(rows(&format, "only a head"), Vec::<String>::new());
        let format = LoadDataFormat { line_prefix: b"xx".to_vec(), ..tabs() };
        assert_eq!(rows(&format, "xx1\t2\nno\nsome xx3\n"), ["1|2", "3"]);
    }

    #[test]
    fn invalid_utf8_lead_byte_is_an_error() {
        let read = |text: &[u8], binary: bool| {
            let mut parts = Some(text.to_vec()).into_iter();
            let format = LoadDataFormat { binary, ..tabs() };
            LoadDataRowReader::new(&format, 1000, &mut || Ok(parts.next()))
                .next_row(2)
                .map_err(|error| error.message)
        };
        let refused = "Invalid utf8mb4 character string: 'x'".to_owned();
        assert_eq!(read(b"1\tx\xff\xfe", false), Err(refused));
        let bytes = |bytes: &[u8]| Ok(Some(vec![Value::Bytes(bytes.to_vec())]));
        assert_eq!(read(b"x\xff\xfe", true), bytes(b"x\xff\xfe"));
        assert_eq!(read(b"\xe9t\xe9 x", false), bytes(b"\xe9t\xe9 x"));
    }

    #[test]
    fn oversized_row_is_rejected() {
        let mut next = || Ok(Some(vec![b'x'; 600]));
        let format = tabs();
        assert_eq!(
            LoadDataRowReader::new(&format, 1000, &mut next).next_row(2).expect_err("endless").code,
            1118
        );
    }
}
