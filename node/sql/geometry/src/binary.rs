//! WKB: bytes of either order in, little-endian out.

use geo::{Coord, LineString, Polygon};
use node_sql_types::types::GeometryKind;

use crate::{DEPTH_MAX, Shape, kind_of, line, parts, polygon, several};

/// A geometry and nothing behind it.
pub(crate) fn read(bytes: &[u8]) -> Option<Shape> {
    let mut reader = Reader { rest: bytes, little: true };
    let shape = reader.shape(0)?;
    reader.rest.is_empty().then_some(shape)
}

struct Reader<'b> {
    rest: &'b [u8],
    little: bool,
}

impl Reader<'_> {
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (taken, rest) = self.rest.split_first_chunk::<N>()?;
        self.rest = rest;
        Some(*taken)
    }
    fn number(&mut self) -> Option<u32> {
        let bytes = self.take()?;
        Some(if self.little { u32::from_le_bytes(bytes) } else { u32::from_be_bytes(bytes) })
    }
    fn coordinate(&mut self) -> Option<f64> {
        let bytes = self.take()?;
        let number = if self.little { f64::from_le_bytes(bytes) } else { f64::from_be_bytes(bytes) };
        number.is_finite().then_some(number)
    }
    fn point(&mut self) -> Option<Coord> {
        Some(Coord { x: self.coordinate()?, y: self.coordinate()? })
    }
    /// As many as a number in front of them says, which nobody believes before they are there.
    fn several<T>(&mut self, mut one: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (0..self.number()?).map(|_| one(self)).collect()
    }
    fn shape(&mut self, depth: usize) -> Option<Shape> {
        if depth > DEPTH_MAX {
            return None;
        }
        self.little = match self.take::<1>()? {
            [0] => false,
            [1] => true,
            _ => return None,
        };
        match GeometryKind::of_number(self.number()?)? {
            GeometryKind::Point => Some(Shape::Point(self.point()?.into())),
            GeometryKind::LineString => line(self.several(Self::point)?).map(Shape::LineString),
            GeometryKind::Polygon => {
                polygon(self.several(|reader| reader.several(Self::point))?).map(Shape::Polygon)
            }
            GeometryKind::Any => None,
            kind => several(kind, self.several(|reader| reader.shape(depth + 1))?),
        }
    }
}

pub(crate) fn write(shape: &Shape, out: &mut Vec<u8>) {
    out.push(1);
    out.extend((kind_of(shape) as u32).to_le_bytes());
    match shape {
        Shape::Point(point) => push_point(&point.0, out),
        Shape::LineString(line) => push_line(line, out),
        Shape::Polygon(polygon) => push_polygon(polygon, out),
        several => {
            let parts = parts(several.clone());
            push_count(parts.len(), out);
            parts.iter().for_each(|part| write(part, out));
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
