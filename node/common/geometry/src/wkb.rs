//! Well-known binary (WKB). Reads either byte order and writes little-endian.

use geo::{Coord, LineString, Polygon};
use node_sql_types::types::GeometryKind;

use crate::{
    MAX_NESTING_DEPTH, Shape, build_collection, build_linestring, build_polygon, geometry_kind, parts,
};

/// Parses one geometry. Trailing bytes are an error.
pub(crate) fn parse_wkb(bytes: &[u8]) -> Option<Shape> {
    let mut reader = WkbReader { rest: bytes, little_endian: true };
    let shape = reader.shape(0)?;
    reader.rest.is_empty().then_some(shape)
}

struct WkbReader<'b> {
    rest: &'b [u8],
    little_endian: bool,
}

impl WkbReader<'_> {
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (taken, rest) = self.rest.split_first_chunk::<N>()?;
        self.rest = rest;
        Some(*taken)
    }
    fn read_u32(&mut self) -> Option<u32> {
        let bytes = self.take()?;
        Some(if self.little_endian { u32::from_le_bytes(bytes) } else { u32::from_be_bytes(bytes) })
    }
    fn coordinate(&mut self) -> Option<f64> {
        let bytes = self.take()?;
        let number = if self.little_endian { f64::from_le_bytes(bytes) } else { f64::from_be_bytes(bytes) };
        number.is_finite().then_some(number)
    }
    fn point(&mut self) -> Option<Coord> {
        Some(Coord { x: self.coordinate()?, y: self.coordinate()? })
    }
    /// Reads a count followed by that many items. The count is untrusted, so nothing is preallocated.
    fn read_list<T>(&mut self, mut one: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (0..self.read_u32()?).map(|_| one(self)).collect()
    }
    fn shape(&mut self, depth: usize) -> Option<Shape> {
        if depth > MAX_NESTING_DEPTH {
            return None;
        }
        self.little_endian = match self.take::<1>()? {
            [0] => false,
            [1] => true,
            _ => return None,
        };
        match GeometryKind::from_wkb_type(self.read_u32()?)? {
            GeometryKind::Point => Some(Shape::Point(self.point()?.into())),
            GeometryKind::LineString => build_linestring(self.read_list(Self::point)?).map(Shape::LineString),
            GeometryKind::Polygon => {
                build_polygon(self.read_list(|reader| reader.read_list(Self::point))?).map(Shape::Polygon)
            }
            GeometryKind::Any => None,
            kind => build_collection(kind, self.read_list(|reader| reader.shape(depth + 1))?),
        }
    }
}

pub(crate) fn write_wkb(shape: &Shape, out: &mut Vec<u8>) {
    out.push(1);
    out.extend((geometry_kind(shape) as u32).to_le_bytes());
    match shape {
        Shape::Point(point) => push_point(&point.0, out),
        Shape::LineString(line) => push_line(line, out),
        Shape::Polygon(polygon) => push_polygon(polygon, out),
        collection => {
            let parts = parts(collection.clone());
            push_count(parts.len(), out);
            parts.iter().for_each(|part| write_wkb(part, out));
        }
    }
}

fn push_count(count: usize, out: &mut Vec<u8>) {
    out.extend(u32::try_from(count).unwrap_or(u32::MAX).to_le_bytes());
}

fn push_point(at: &Coord, out: &mut Vec<u8>) {
    out.extend(at.x.to_le_bytes());
    out.extend(at.y.to_le_bytes());
}

fn push_line(line: &LineString, out: &mut Vec<u8>) {
    push_count(line.0.len(), out);
    line.0.iter().for_each(|at| push_point(at, out));
}

fn push_polygon(polygon: &Polygon, out: &mut Vec<u8>) {
    push_count(1 + polygon.interiors().len(), out);
    std::iter::once(polygon.exterior()).chain(polygon.interiors()).for_each(|ring| push_line(ring, out));
}
