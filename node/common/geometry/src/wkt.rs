//! Parses and writes well-known text (WKT), such as `POINT(1 2)`.

use std::fmt::Write;

use geo::Coord;
use node_sql_types::types::{GeometryKind, format_double};

use crate::{
    MAX_NESTING_DEPTH, Shape, build_collection, build_linestring, build_polygon, geometry_kind, parts,
};

/// Parses one geometry. Trailing text is an error.
pub(crate) fn parse_wkt(text: &str) -> Option<Shape> {
    let mut reader = WktReader { rest: text };
    let shape = reader.shape(0)?;
    reader.rest.trim().is_empty().then_some(shape)
}

struct WktReader<'t> {
    rest: &'t str,
}

impl<'t> WktReader<'t> {
    fn consume(&mut self, expected: char) -> bool {
        let found = self.rest.trim_start().strip_prefix(expected);
        self.rest = found.unwrap_or(self.rest);
        found.is_some()
    }
    /// Skips whitespace, then consumes the characters that satisfy `is_part`.
    fn take_while(&mut self, is_part: fn(char) -> bool) -> &'t str {
        let text = self.rest.trim_start();
        let (word, rest) = text.split_at(text.find(|c| !is_part(c)).unwrap_or(text.len()));
        self.rest = rest;
        word
    }
    fn number(&mut self) -> Option<f64> {
        let word = self.take_while(|c| c.is_ascii_digit() || matches!(c, '+' | '-' | '.' | 'e' | 'E'));
        word.parse().ok().filter(|number: &f64| number.is_finite())
    }
    fn point(&mut self) -> Option<Coord> {
        Some(Coord { x: self.number()?, y: self.number()? })
    }
    /// Parses a parenthesized, comma-separated list.
    fn read_list<T>(&mut self, mut one: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        if !self.consume('(') {
            return None;
        }
        let mut all = vec![one(self)?];
        while self.consume(',') {
            all.push(one(self)?);
        }
        self.consume(')').then_some(all)
    }
    fn shape(&mut self, depth: usize) -> Option<Shape> {
        if depth > MAX_NESTING_DEPTH {
            return None;
        }
        let kind = GeometryKind::from_name(self.take_while(|c| c.is_ascii_alphabetic()))?;
        self.read_body(kind, depth)
    }
    fn read_body(&mut self, kind: GeometryKind, depth: usize) -> Option<Shape> {
        let part = match kind {
            GeometryKind::Point => {
                let [at] = *self.read_list(Self::point)? else { return None };
                return Some(Shape::Point(at.into()));
            }
            GeometryKind::LineString => {
                return build_linestring(self.read_list(Self::point)?).map(Shape::LineString);
            }
            GeometryKind::Polygon => {
                return build_polygon(self.read_list(|reader| reader.read_list(Self::point))?)
                    .map(Shape::Polygon);
            }
            GeometryKind::MultiPoint => {
                // In a MULTIPOINT, the parentheses around each point are optional.
                let parts = self.read_list(|reader| match reader.rest.trim_start().starts_with('(') {
                    true => reader.read_body(GeometryKind::Point, depth),
                    false => Some(Shape::Point(reader.point()?.into())),
                })?;
                return build_collection(kind, parts);
            }
            GeometryKind::MultiLineString => GeometryKind::LineString,
            GeometryKind::MultiPolygon => GeometryKind::Polygon,
            GeometryKind::Collection => return self.collection(depth),
            GeometryKind::Any => return None,
        };
        build_collection(kind, self.read_list(|reader| reader.read_body(part, depth))?)
    }
    /// Parses the members of a geometry collection, which may be empty.
    fn collection(&mut self, depth: usize) -> Option<Shape> {
        let before = self.rest;
        let is_empty = self.take_while(|c| c.is_ascii_alphabetic()).eq_ignore_ascii_case("EMPTY")
            || self.consume('(') && self.consume(')');
        if is_empty {
            return build_collection(GeometryKind::Collection, Vec::new());
        }
        self.rest = before;
        build_collection(GeometryKind::Collection, self.read_list(|reader| reader.shape(depth + 1))?)
    }
}

pub(crate) fn write_wkt(shape: &Shape) -> String {
    let mut out = String::new();
    push(shape, true, &mut out);
    out
}

fn push(shape: &Shape, named: bool, out: &mut String) {
    if named {
        let name = match shape {
            Shape::GeometryCollection(_) => "GEOMETRYCOLLECTION",
            _ => geometry_kind(shape).display_name(),
        };
        out.push_str(name);
    }
    match shape {
        Shape::Point(point) => push_line(&[point.0], out),
        Shape::LineString(line) => push_line(&line.0, out),
        Shape::Polygon(polygon) => {
            let rings = std::iter::once(polygon.exterior()).chain(polygon.interiors());
            push_list(rings, |ring, out| push_line(&ring.0, out), out);
        }
        Shape::GeometryCollection(all) if all.0.is_empty() => out.push_str(" EMPTY"),
        collection => {
            let named = geometry_kind(collection) == GeometryKind::Collection;
            push_list(parts(collection.clone()).iter(), |part, out| push(part, named, out), out);
        }
    }
}

fn push_list<T>(all: impl Iterator<Item = T>, push: impl Fn(T, &mut String), out: &mut String) {
    for (index, one) in all.enumerate() {
        out.push(if index == 0 { '(' } else { ',' });
        push(one, out);
    }
    out.push(')');
}

fn push_line(line: &[Coord], out: &mut String) {
    let push = |at: &Coord, out: &mut String| {
        // Adding 0.0 turns -0.0 into 0.0.
        let _ = write!(out, "{} {}", format_double(at.x + 0.0), format_double(at.y + 0.0));
    };
    push_list(line.iter(), push, out);
}
