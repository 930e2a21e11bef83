//! Converts temporal values between their text form and the binary protocol.

use std::fmt;

use crate::codec::{MalformedPacket, PayloadReader};

/// Year, month and day; zeros are allowed, as in `0000-00-00`.
type Date = (u16, u8, u8);

/// A duration or a time of day.
#[derive(Debug, Default, PartialEq, Eq)]
struct Time {
    negative: bool,
    hours: u32,
    minutes: u8,
    seconds: u8,
    micros: u32,
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { negative, hours, minutes, seconds, micros } = self;
        let sign = if *negative { "-" } else { "" };
        write!(f, "{sign}{hours:02}:{minutes:02}:{seconds:02}")?;
        if *micros == 0 { Ok(()) } else { write!(f, ".{micros:06}") }
    }
}

/// Parses `YYYY-MM-DD`.
fn parse_date(text: &str) -> Option<Date> {
    let mut parts = text.splitn(3, '-');
    let (year, month, day) = (parts.next()?, parts.next()?, parts.next()?);
    Some((year.parse().ok()?, month.parse().ok()?, day.parse().ok()?))
}

/// Parses `[-]h:mm[:ss[.ffffff]]`.
fn parse_time(text: &str) -> Option<Time> {
    let (negative, text) = text.strip_prefix('-').map_or((false, text), |rest| (true, rest));
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let mut parts = whole.splitn(3, ':');
    let (hours, minutes, seconds) = (parts.next()?, parts.next()?, parts.next().unwrap_or("0"));
    let fraction = fraction.get(..6).unwrap_or(fraction);
    let micros = fraction.parse::<u32>().ok()? * 10u32.pow(6 - fraction.len() as u32);
    let (hours, minutes, seconds) = (hours.parse().ok()?, minutes.parse().ok()?, seconds.parse().ok()?);
    Some(Time { negative, hours, minutes, seconds, micros })
}

/// Parses `YYYY-MM-DD[ hh:mm:ss[.ffffff]]`.
fn parse_datetime(text: &str) -> Option<(Date, Time)> {
    match text.split_once([' ', 'T']) {
        Some((date, time)) => Some((parse_date(date)?, parse_time(time)?)),
        None => Some((parse_date(text)?, Time::default())),
    }
}

/// Encodes a DATE, DATETIME or TIMESTAMP in binary, omitting trailing zero parts. Invalid text becomes the
/// zero date.
pub(crate) fn put_datetime(text: &str, out: &mut Vec<u8>) {
    let (date, Time { hours, minutes, seconds, micros, .. }) = parse_datetime(text).unwrap_or_default();
    let length = if micros != 0 {
        11
    } else if (hours, minutes, seconds) != (0, 0, 0) {
        7
    } else if date != Date::default() {
        4
    } else {
        0
    };
    out.push(length);
    if length >= 4 {
        out.extend_from_slice(&date.0.to_le_bytes());
        out.extend_from_slice(&[date.1, date.2]);
    }
    if length >= 7 {
        out.extend_from_slice(&[hours as u8, minutes, seconds]);
    }
    if length >= 11 {
        out.extend_from_slice(&micros.to_le_bytes());
    }
}

/// Encodes a TIME in binary. Invalid text becomes zero.
pub(crate) fn put_time(text: &str, out: &mut Vec<u8>) {
    let Time { negative, hours, minutes, seconds, micros } = parse_time(text).unwrap_or_default();
    let length = if micros != 0 {
        12
    } else if (hours, minutes, seconds) != (0, 0, 0) {
        8
    } else {
        0
    };
    out.push(length);
    if length >= 8 {
        out.push(u8::from(negative));
        out.extend_from_slice(&(hours / 24).to_le_bytes());
        out.extend_from_slice(&[(hours % 24) as u8, minutes, seconds]);
    }
    if length >= 12 {
        out.extend_from_slice(&micros.to_le_bytes());
    }
}

/// Reads a DATE, DATETIME or TIMESTAMP parameter and returns its date and time as text.
pub(crate) fn read_datetime(reader: &mut PayloadReader<'_>) -> Result<(String, String), MalformedPacket> {
    let length = reader.u8()?;
    if !matches!(length, 0 | 4 | 7 | 11) {
        return Err(MalformedPacket);
    }
    let (mut date, mut time) = (Date::default(), Time::default());
    if length >= 4 {
        date = (reader.u16()?, reader.u8()?, reader.u8()?);
    }
    if length >= 7 {
        (time.hours, time.minutes, time.seconds) = (reader.u8()?.into(), reader.u8()?, reader.u8()?);
    }
    if length >= 11 {
        time.micros = reader.u32()?;
    }
    let (year, month, day) = date;
    Ok((format!("{year:04}-{month:02}-{day:02}"), time.to_string()))
}

/// Reads a TIME parameter as text.
pub(crate) fn read_time(reader: &mut PayloadReader<'_>) -> Result<String, MalformedPacket> {
    let length = reader.u8()?;
    if !matches!(length, 0 | 8 | 12) {
        return Err(MalformedPacket);
    }
    let mut time = Time::default();
    if length >= 8 {
        time.negative = reader.u8()? != 0;
        let days = reader.u32()?;
        let hours = u32::from(reader.u8()?);
        time.hours = days.checked_mul(24).and_then(|all| all.checked_add(hours)).ok_or(MalformedPacket)?;
        (time.minutes, time.seconds) = (reader.u8()?, reader.u8()?);
    }
    if length >= 12 {
        time.micros = reader.u32()?;
    }
    Ok(time.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn temporal_text_round_trips_through_binary() {
        for text in ["2026-11-24 01:02:03.000450", "2026-11-24 01:02:03", "2026-11-24 00:00:00"] {
            let mut binary = Vec::new();
            put_datetime(text, &mut binary);
            let mut reader = PayloadReader::new(&binary);
            let (date, time) = read_datetime(&mut reader).expect("well formed");
            assert_eq!(format!("{date} {time}"), text);
            assert!(reader.is_empty());
        }
        for (text, back) in
            [("-838:59:59", "-838:59:59"), ("12:00:00.5", "12:00:00.500000"), ("0:0", "00:00:00")]
        {
            let mut binary = Vec::new();
            put_time(text, &mut binary);
            assert_eq!(read_time(&mut PayloadReader::new(&binary)).as_deref(), Ok(back));
        }
    }

    #[test]
    fn invalid_dates_are_rejected() {
        for text in ["", "x", "2026", "2026-13", "2026-1-1-1", "99999999999-1-1", "2026-300-1"] {
            assert_eq!(parse_date(text), None, "{text}");
        }
        assert_eq!(read_datetime(&mut PayloadReader::new(&[5, 0, 0, 0, 0, 0])), Err(MalformedPacket));
        assert_eq!(
            read_time(&mut PayloadReader::new(&[8, 0, 255, 255, 255, 255, 1, 0, 0])),
            Err(MalformedPacket)
        );
    }
}
