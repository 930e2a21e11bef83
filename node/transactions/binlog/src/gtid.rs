//! Sets of global transaction identifiers (GTIDs).

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use bytes::{Buf, BufMut};
use serde::{Deserialize, Serialize};

/// The UUID of the server on which a transaction originated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SourceId(pub u128);

impl SourceId {
    pub fn parse(text: &str) -> Option<Self> {
        let digits = text.replace('-', "");
        let is_valid = text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) && !digits.starts_with('+');
        u128::from_str_radix(&digits, 16).ok().filter(|_| is_valid).map(Self)
    }
}

impl fmt::Display for SourceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = format!("{:032x}", self.0);
        f.write_str(&[&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"))
    }
}

/// A transaction's source, and its number there.
pub type Gtid = (SourceId, u64);

/// For each source, sorted ranges of transaction numbers that neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct GtidSet(BTreeMap<SourceId, Vec<Range<u64>>>);

impl FromIterator<(SourceId, Range<u64>)> for GtidSet {
    fn from_iter<I: IntoIterator<Item = (SourceId, Range<u64>)>>(ranges: I) -> Self {
        let mut ranges: Vec<_> = ranges.into_iter().filter(|(_, range)| !range.is_empty()).collect();
        ranges.sort_by_key(|(_, range)| range.start);
        let mut set = Self::default();
        for (source, range) in ranges {
            let merged = set.0.entry(source).or_default();
            match merged.last_mut() {
                Some(last) if last.end >= range.start => last.end = last.end.max(range.end),
                _ => merged.push(range),
            }
        }
        set
    }
}

impl From<GtidSet> for String {
    fn from(set: GtidSet) -> String {
        set.to_string()
    }
}

impl TryFrom<String> for GtidSet {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::parse(&text).ok_or("invalid GTID set")
    }
}

impl GtidSet {
    pub fn sources(&self) -> impl Iterator<Item = (SourceId, &[Range<u64>])> {
        self.0.iter().map(|(source, ranges)| (*source, &ranges[..]))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn insert(&mut self, source: SourceId, number: u64) {
        let ranges = self.0.remove(&source).into_iter().flatten().chain(std::iter::once(number..number + 1));
        self.0.append(&mut ranges.map(|range| (source, range)).collect::<Self>().0);
    }

    /// Returns all transactions of a source that precede the number `end`.
    pub fn before(source: SourceId, end: u64) -> Self {
        Self::from_iter([(source, 1..end)])
    }

    pub fn parse(text: &str) -> Option<Self> {
        let number =
            |digits: &str| digits.trim().parse().ok().filter(|number| (1..i64::MAX as u64).contains(number));
        let mut ranges = Vec::new();
        for item in text.split(',').filter(|item| !item.trim().is_empty()) {
            let mut parts = item.split(':');
            let source = SourceId::parse(parts.next()?.trim())?;
            for part in parts {
                let (first, last) = part.split_once('-').unwrap_or((part, part));
                ranges.push((source, number(first)?..number(last)? + 1));
            }
        }
        Some(Self::from_iter(ranges))
    }

    pub(crate) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut ranges = Vec::new();
        for _ in 0..bytes.try_get_u64_le().ok()? {
            let source = SourceId(bytes.try_get_u128().ok()?);
            for _ in 0..bytes.try_get_u64_le().ok()? {
                ranges.push((source, bytes.try_get_u64_le().ok()?..bytes.try_get_u64_le().ok()?));
            }
        }
        Some(Self::from_iter(ranges))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_u64_le(self.0.len() as u64);
        for (source, ranges) in &self.0 {
            out.put_u128(source.0);
            out.put_u64_le(ranges.len() as u64);
            ranges.iter().flat_map(|range| [range.start, range.end]).for_each(|bound| out.put_u64_le(bound));
        }
        out
    }

    /// Returns the ranges of a source that end after `number`.
    fn ranges_from(&self, source: SourceId, number: u64) -> &[Range<u64>] {
        let ranges = self.0.get(&source).map_or(&[][..], Vec::as_slice);
        &ranges[ranges.partition_point(|range| range.end <= number)..]
    }

    pub fn contains(&self, source: SourceId, number: u64) -> bool {
        self.ranges_from(source, number).first().is_some_and(|range| range.contains(&number))
    }

    pub fn contains_any_from(&self, source: SourceId, number: u64) -> bool {
        !self.ranges_from(source, number).is_empty()
    }

    pub fn is_subset(&self, other: &Self) -> bool {
        self.subtract(other).is_empty()
    }

    pub fn union(&self, other: &Self) -> Self {
        let sources = self.sources().chain(other.sources());
        sources.flat_map(|(source, ranges)| ranges.iter().map(move |range| (source, range.clone()))).collect()
    }

    pub fn intersection(&self, other: &Self) -> Self {
        self.subtract(&self.subtract(other))
    }

    pub fn subtract(&self, other: &Self) -> Self {
        let mut left = Vec::new();
        for (&source, ranges) in &self.0 {
            for &Range { mut start, end } in ranges {
                for removed in
                    other.ranges_from(source, start).iter().take_while(|removed| removed.start < end)
                {
                    left.push((source, start..removed.start));
                    start = removed.end;
                }
                left.push((source, start..end));
            }
        }
        Self::from_iter(left)
    }
}

impl fmt::Display for GtidSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, (source, ranges)) in self.0.iter().enumerate() {
            write!(f, "{}{source}", if position > 0 { ",\n" } else { "" })?;
            for Range { start, end } in ranges {
                write!(f, ":{start}")?;
                if end - start > 1 {
                    write!(f, "-{}", end - 1)?;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_small_sets_behave_like_bit_masks() {
        let set = |mask: u64| -> GtidSet {
            (0..7)
                .filter(|bit| mask >> bit & 1 == 1)
                .map(|bit| (SourceId((bit / 5).into()), bit + 1..bit + 2))
                .collect()
        };
        for a in 0..128 {
            assert_eq!(GtidSet::parse(&set(a).to_string()), Some(set(a)));
            assert_eq!(GtidSet::decode(&set(a).encode()), Some(set(a)));
            for b in 0..128 {
                assert_eq!(set(a).subtract(&set(b)), set(a & !b));
                assert_eq!(set(a).union(&set(b)), set(a | b));
                assert_eq!(set(a).intersection(&set(b)), set(a & b));
            }
        }
    }
}
