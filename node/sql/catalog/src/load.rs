//! LOAD DATA: rows out of a text that comes in parts.

use node_sql_types::charset::Charset;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

/// How a file tells fields and lines apart, and its name.
#[derive(Clone, Debug, PartialEq)]
pub struct FileFormat {
    pub name: String,
    /// If it is not UTF-8.
    pub charset: Option<Charset>,
    /// CHARACTER SET binary: its bytes need not be text.
    pub binary: bool,
    pub field_end: Vec<u8>,
    pub enclosure: Option<u8>,
    pub escape: Option<u8>,
    /// What comes before this in a line is no part of it; a line without it is none.
    pub line_start: Vec<u8>,
    pub line_end: Vec<u8>,
    /// Lines at the beginning that are left out.
    pub skipped: u64,
}

impl FileFormat {
    /// As a statement has it that says no more.
    pub fn new(name: String, charset: Option<Charset>) -> Self {
        Self {
            name,
            charset,
            binary: false,
            field_end: b"\t".to_vec(),
            enclosure: None,
            escape: Some(b'\\'),
            line_start: Vec::new(),
            line_end: b"\n".to_vec(),
            skipped: 0,
        }
    }
}

/// What a field ends with.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Field,
    Line,
    File,
}

/// The next part of a file; `None` at its end.
pub type NextPart<'a> = dyn FnMut() -> SqlResult<Option<Vec<u8>>> + 'a;

/// The rows of a file.
pub struct FileRows<'a> {
    format: &'a FileFormat,
    next_part: &'a mut NextPart<'a>,
    /// The longest row.
    limit: usize,
    buffer: Vec<u8>,
    at: usize,
    ended: bool,
    begun: bool,
}

impl<'a> FileRows<'a> {
    pub fn new(format: &'a FileFormat, limit: usize, next_part: &'a mut NextPart<'a>) -> Self {
        Self { format, next_part, limit, buffer: Vec::new(), at: 0, ended: false, begun: false }
    }

    /// The fields of the next row: texts, bytes that are no text, NULLs.
    pub fn next_row(&mut self) -> SqlResult<Option<Vec<Value>>> {
        if !self.begun {
            self.begun = true;
            for _ in 0..self.format.skipped {
                if !self.skip_to(&self.format.line_end)? {
                    return Ok(None);
                }
            }
        }
        if !self.skip_to(&self.format.line_start)? || !self.has(1)? {
            return Ok(None);
        }
        let (mut fields, mut length) = (Vec::new(), 0);
        loop {
            let (field, end) = self.field(&mut length)?;
            fields.push(field);
            if end != End::Field {
                return Ok(Some(fields));
            }
        }
    }

    /// Whether so many bytes are there yet.
    fn has(&mut self, count: usize) -> SqlResult<bool> {
        while self.buffer.len() - self.at < count && !self.ended {
            self.buffer.drain(..self.at);
            self.at = 0;
            match (self.next_part)()? {
                Some(part) => self.buffer.extend_from_slice(&part),
                None => self.ended = true,
            }
        }
        Ok(self.buffer.len() - self.at >= count)
    }

    /// Takes a text if it is what follows. An empty one never does.
    fn takes(&mut self, text: &[u8]) -> SqlResult<bool> {
        let found = !text.is_empty() && self.has(text.len())? && self.buffer[self.at..].starts_with(text);
        if found {
            self.at += text.len();
        }
        Ok(found)
    }

    /// Goes on behind the next place where a text stands; false if there is none.
    fn skip_to(&mut self, text: &[u8]) -> SqlResult<bool> {
        if text.is_empty() {
            return Ok(true);
        }
        while !self.takes(text)? {
            if !self.has(1)? {
                return Ok(false);
            }
            self.at += 1;
        }
        Ok(true)
    }

    fn end(&mut self) -> SqlResult<Option<End>> {
        Ok(if self.takes(&self.format.field_end)? {
            Some(End::Field)
        } else if self.takes(&self.format.line_end)? {
            Some(End::Line)
        } else if !self.has(1)? {
            Some(End::File)
        } else {
            None
        })
    }

    /// A field and what it ends with. `length`: that of the row so far.
    fn field(&mut self, length: &mut usize) -> SqlResult<(Value, End)> {
        let format = self.format;
        let first = |text: &[u8]| text.first().copied();
        let stops = [first(&format.field_end), first(&format.line_end), format.enclosure, format.escape];
        let enclosed = format.enclosure.is_some_and(|enclosure| {
            self.has(1).is_ok_and(|there| there) && self.buffer[self.at] == enclosure
        });
        if enclosed {
            self.at += 1;
        }
        let mut text = Vec::new();
        // `\N`, unless more follows.
        let mut null = false;
        let end = loop {
            if !enclosed && let Some(end) = self.end()? {
                break end;
            }
            if !self.has(1)? {
                break End::File;
            }
            if null {
                null = false;
                text.push(b'N');
            }
            let byte = self.buffer[self.at];
            if Some(byte) == format.escape && self.has(2)? {
                let escaped = self.buffer[self.at + 1];
                self.at += 2;
                null = escaped == b'N' && text.is_empty() && !enclosed;
                if !null {
                    text.push(unescaped(escaped));
                }
                continue;
            }
            self.at += 1;
            if enclosed && Some(byte) == format.enclosure {
                if self.has(1)? && self.buffer[self.at] == byte {
                    self.at += 1;
                } else if let Some(end) = self.end()? {
                    break end;
                }
            }
            text.push(byte);
            // What is nothing but text goes at once.
            let rest = &self.buffer[self.at..];
            let run = rest.iter().position(|byte| stops.contains(&Some(*byte))).unwrap_or(rest.len());
            text.extend_from_slice(&rest[..run]);
            self.at += run;
            if *length + text.len() > self.limit {
                let what = format!("A row of '{}' has more than {} bytes", format.name, self.limit);
                return Err(SqlError::new(1118, format!("{what}; see borealis_max_transaction_bytes")));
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
                match before_no_letter(&bytes) {
                    Some(before) => Err(SqlError::no_text("utf8mb4", String::from_utf8_lossy(before))),
                    None => Ok((Value::Bytes(bytes), end)),
                }
            }
        }
    }
}

/// What stands before the first byte that no letter of UTF-8 begins with: the file is not what the statement says. A letter
/// that only breaks off is a matter of the column that it is for.
fn before_no_letter(bytes: &[u8]) -> Option<&[u8]> {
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

/// What an escaped character stands for.
fn unescaped(byte: u8) -> u8 {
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

    fn tabs() -> FileFormat {
        FileFormat::new("rows.txt".to_owned(), None)
    }

    fn commas() -> FileFormat {
        let (field_end, line_end) = (b",".to_vec(), b"\r\n".to_vec());
        FileFormat { field_end, line_end, enclosure: Some(b'"'), ..tabs() }
    }

    /// The rows, with `|` between fields, however the text is cut.
    fn rows(format: &FileFormat, text: &str) -> Vec<String> {
        let read = |size: usize| {
            let mut parts = text.as_bytes().chunks(size).map(<[u8]>::to_vec);
            let mut next = || Ok(parts.next());
            let mut rows = FileRows::new(format, 1000, &mut next);
            let mut all = Vec::new();
            while let Some(row) = rows.next_row().expect("rows") {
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
    fn fields_and_lines_are_told_apart() {
        assert_eq!(rows(&tabs(), "1\ta b\n2\t\n\n3"), ["1|a b", "2|", "", "3"]);
        assert_eq!(rows(&tabs(), "\\N\t\\Nx\tx\\N\tNULL\n"), ["~|Nx|xN|NULL"]);
        assert_eq!(rows(&tabs(), "a\\tb\\\nc\\\\\td\\"), ["a\tb\nc\\|d\\"]);
        assert_eq!(rows(&tabs(), ""), Vec::<String>::new());
        let quoted = "\"a,\"\"b\"\"\r\n\",NULL,\"NULL\",\"\"\r\n1,\"x\"y\",é\r\n";
        assert_eq!(rows(&commas(), quoted), ["a,\"b\"\r\n|~|NULL|", "1|x\"y|é"]);
    }

    #[test]
    fn lines_begin_and_are_left_out_as_the_statement_says() {
        let format = FileFormat { skipped: 1, ..commas() };
        assert_eq!(rows(&format, "name,size\r\na,1"), ["a|1"]);
        assert_eq!(rows(&format, "only a head"), Vec::<String>::new());
        let format = FileFormat { line_start: b"xx".to_vec(), ..tabs() };
        assert_eq!(rows(&format, "xx1\t2\nno\nsome xx3\n"), ["1|2", "3"]);
    }

    #[test]
    fn bytes_that_begin_no_letter_end_the_reading() {
        let read = |text: &[u8], binary: bool| {
            let mut parts = Some(text.to_vec()).into_iter();
            let format = FileFormat { binary, ..tabs() };
            FileRows::new(&format, 1000, &mut || Ok(parts.next())).next_row().map_err(|error| error.message)
        };
        let refused = "Invalid utf8mb4 character string: 'x'".to_owned();
        assert_eq!(read(b"1\tx\xff\xfe", false), Err(refused));
        let bytes = |bytes: &[u8]| Ok(Some(vec![Value::Bytes(bytes.to_vec())]));
        assert_eq!(read(b"x\xff\xfe", true), bytes(b"x\xff\xfe"));
        assert_eq!(read(b"\xe9t\xe9 x", false), bytes(b"\xe9t\xe9 x"));
    }

    #[test]
    fn a_row_without_an_end_is_refused() {
        let mut next = || Ok(Some(vec![b'x'; 600]));
        let format = tabs();
        assert_eq!(FileRows::new(&format, 1000, &mut next).next_row().expect_err("endless").code, 1118);
    }
}
