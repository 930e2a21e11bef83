//! WKT: `POINT(1 2)`.

use std::fmt::Write;

use geo::Coord;
use node_sql_types::types::{GeometryKind, format_double};

use crate::{DEPTH_MAX, Shape, kind_of, line, parts, polygon, several};

/// A geometry and nothing behind it.
pub(crate) fn read(text: &str) -> Option<Shape> {
    let mut reader = Reader { rest: text };
    let shape = reader.shape(0)?;
    reader.rest.trim().is_empty().then_some(shape)
}

struct Reader<'t> {
    rest: &'t str,
}

impl<'t> Reader<'t> {
    fn skip(&mut self, mark: char) -> bool {
        let found = self.rest.trim_start().strip_prefix(mark);
        self.rest = found.unwrap_or(self.rest);
        found.is_some()
    }
    /// What begins here and is made of such characters.
    fn word(&mut self, is_part: fn(char) -> bool) -> &'t str {
        let text = self.rest.trim_start();
        let (word, rest) = text.split_at(text.find(|c| !is_part(c)).unwrap_or(text.len()));
        self.rest = rest;
        word
    }
    fn number(&mut self) -> Option<f64> {
        let word = self.word(|c| c.is_ascii_digit() || matches!(c, '+' | '-' | '.' | 'e' | 'E'));
        word.parse().ok().filter(|number: &f64| number.is_finite())
    }
    fn point(&mut self) -> Option<Coord> {
        Some(Coord { x: self.number()?, y: self.number()? })
    }
    /// `(…,…)`.
    fn several<T>(&mut self, mut one: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        if !self.skip('(') {
            return None;
        }
        let mut all = vec![one(self)?];
        while self.skip(',') {
            all.push(one(self)?);
        }
        self.skip(')').then_some(all)
    }
    fn shape(&mut self, depth: usize) -> Option<Shape> {
        if depth > DEPTH_MAX {
            return None;
        }
        let kind = GeometryKind::named(self.word(|c| c.is_ascii_alphabetic()))?;
        self.of_kind(kind, depth)
    }
    fn of_kind(&mut self, kind: GeometryKind, depth: usize) -> Option<Shape> {
        let part = match kind {
            GeometryKind::Point => {
                let [at] = *self.several(Self::point)? else { return None };
                return Some(Shape::Point(at.into()));
            }
            GeometryKind::LineString => return line(self.several(Self::point)?).map(Shape::LineString),
            GeometryKind::Polygon => {
                return polygon(self.several(|reader| reader.several(Self::point))?).map(Shape::Polygon);
            }
            GeometryKind::MultiPoint => {
                // Each in parentheses or not.
                let parts = self.several(|reader| match reader.rest.trim_start().starts_with('(') {
                    true => reader.of_kind(GeometryKind::Point, depth),
                    false => Some(Shape::Point(reader.point()?.into())),
                })?;
                return several(kind, parts);
            }
            GeometryKind::MultiLineString => GeometryKind::LineString,
            GeometryKind::MultiPolygon => GeometryKind::Polygon,
            GeometryKind::Collection => return self.collection(depth),
            GeometryKind::Any => return None,
        };
        several(kind, self.several(|reader| reader.of_kind(part, depth))?)
    }
    /// Nothing may be in it.
    fn collection(&mut self, depth: usize) -> Option<Shape> {
        let before = self.rest;
        let nothing = self.word(|c| c.is_ascii_alphabetic()).eq_ignore_ascii_case("EMPTY")
            || self.skip('(') && self.skip(')');
        if nothing {
            return several(GeometryKind::Collection, Vec::new());
        }
        self.rest = before;
        several(GeometryKind::Collection, self.several(|reader| reader.shape(depth + 1))?)
    }
}

pub(crate) fn write(shape: &Shape) -> String {
    let mut out = String::new();
    push(shape, true, &mut out);
    out
}

fn push(shape: &Shape, named: bool, out: &mut String) {
    if named {
        let name = match shape {
            Shape::GeometryCollection(_) => "GEOMETRYCOLLECTION",
            _ => kind_of(shape).shown(),
        };
        out.push_str(name);
    }
    match shape {
        Shape::Point(point) => push_line(&[point.0], out),
        Shape::LineString(line) => push_line(&line.0, out),
        Shape::Polygon(polygon) => {
            let rings = std::iter::once(polygon.exterior()).chain(polygon.interiors());
            push_several(rings, |ring, out| push_line(&ring.0, out), out);
        }
        Shape::GeometryCollection(all) if all.0.is_empty() => out.push_str(" EMPTY"),
        several => {
            let named = kind_of(several) == GeometryKind::Collection;
            push_several(parts(several.clone()).iter(), |part, out| push(part, named, out), out);
        }
    }
}

fn push_several<T>(all: impl Iterator<Item = T>, push: impl Fn(T, &mut String), out: &mut String) {
    for (place, one) in all.enumerate() {
        out.push(if place == 0 { '(' } else { ',' });
        push(one, out);
    }
    out.push(')');
}

fn push_line(line: &[Coord], out: &mut String) {
    let push = |at: &Coord, out: &mut String| {
        // A zero has no sign.
        let _ = write!(out, "{} {}", format_double(at.x + 0.0), format_double(at.y + 0.0));
    };
    push_several(line.iter(), push, out);
}
