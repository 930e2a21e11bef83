//! Points, lines and areas: the bytes that MySQL stores of them, their texts, and what is asked of them.
//!
//! A [`Geometry`] is stored as four bytes that name its reference system (its SRID), and its WKB. On a globe x is the
//! longitude and y the latitude; texts and WKB of clients have the latitude first there.
#![allow(
    missing_docs,
    reason = "only the crates of the SQL layer use it: comments stand where names do not tell"
)]

mod binary;
mod document;
mod measure;
mod relations;
mod systems;
mod text;

use geo::{Coord, CoordsIter, LineString, MapCoords, Polygon};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::GeometryKind;

pub use measure::{envelope, hull, simplified, sphere_distance};
pub use relations::{Merge, Relation, holds, is_empty, is_valid, merged};
pub use systems::{System, unit_length};

/// What a geometry is, wherever its coordinates count.
pub type Shape = geo::Geometry<f64>;

/// Collections within each other at most.
const DEPTH_MAX: usize = 100;

/// A value of a column of geometries.
#[derive(Clone, Debug, PartialEq)]
pub struct Geometry {
    pub srid: u32,
    pub shape: Shape,
}

pub fn kind_of(shape: &Shape) -> GeometryKind {
    match shape {
        Shape::Point(_) => GeometryKind::Point,
        Shape::Line(_) | Shape::LineString(_) => GeometryKind::LineString,
        Shape::Polygon(_) | Shape::Rect(_) | Shape::Triangle(_) => GeometryKind::Polygon,
        Shape::MultiPoint(_) => GeometryKind::MultiPoint,
        Shape::MultiLineString(_) => GeometryKind::MultiLineString,
        Shape::MultiPolygon(_) => GeometryKind::MultiPolygon,
        Shape::GeometryCollection(_) => GeometryKind::Collection,
    }
}

/// The order of the coordinates in what a client gives or gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Axes {
    /// As the reference system has it: on a globe the latitude first.
    #[default]
    OfSystem,
    LatitudeFirst,
    LongitudeFirst,
}

impl Axes {
    /// Reads `axis-order=…`.
    ///
    /// # Errors
    ///
    /// 3558, 3559, 3560.
    pub fn of_options(options: &str, function: &str) -> SqlResult<Self> {
        let mut axes = Self::default();
        for option in options.split(',').map(str::trim).filter(|option| !option.is_empty()) {
            let Some((key, value)) = option.split_once('=') else {
                let text =
                    format!("The string '{options}' is not a valid key = value pair in function {function}.");
                return Err(SqlError::new(3560, text));
            };
            if !key.trim().eq_ignore_ascii_case("axis-order") {
                let text = format!("Invalid option key '{}' in function {function}.", key.trim());
                return Err(SqlError::new(3558, text));
            }
            axes = match value.trim().to_ascii_lowercase().as_str() {
                "srid-defined" => Self::OfSystem,
                "lat-long" => Self::LatitudeFirst,
                "long-lat" => Self::LongitudeFirst,
                other => {
                    let text =
                        format!("Invalid value '{other}' for option 'axis-order' in function '{function}'.");
                    return Err(SqlError::new(3559, text));
                }
            };
        }
        Ok(axes)
    }
}

impl Geometry {
    /// What is stored.
    pub fn of_bytes(bytes: &[u8]) -> Option<Self> {
        let (srid, rest) = bytes.split_first_chunk()?;
        Some(Self { srid: u32::from_le_bytes(*srid), shape: binary::read(rest)? })
    }

    pub fn bytes(&self) -> Vec<u8> {
        let mut bytes = self.srid.to_le_bytes().to_vec();
        binary::write(&self.shape, &mut bytes);
        bytes
    }

    pub fn of_text(text: &str, srid: u32, axes: Axes, function: &str) -> SqlResult<Self> {
        Self::given(text::read(text), srid, axes, function)
    }

    pub fn of_binary(bytes: &[u8], srid: u32, axes: Axes, function: &str) -> SqlResult<Self> {
        Self::given(binary::read(bytes), srid, axes, function)
    }

    /// Out of a document, where the longitude always comes first.
    pub fn of_document(document: &str, srid: u32, function: &str) -> SqlResult<Self> {
        Self::given(document::read(document), srid, Axes::LongitudeFirst, function)
    }

    fn given(shape: Option<Shape>, srid: u32, axes: Axes, function: &str) -> SqlResult<Self> {
        let shape = shape.ok_or_else(|| invalid(function))?;
        let made = Self { srid, shape };
        let swaps = made.system()?.globe.is_some() && axes != Axes::LongitudeFirst;
        let made = if swaps { made.swapped() } else { made };
        made.check(function)?;
        Ok(made)
    }

    /// Refuses what is no place on its globe.
    ///
    /// # Errors
    ///
    /// 3548, 3616, 3617.
    pub fn check(&self, function: &str) -> SqlResult<()> {
        if self.system()?.globe.is_none() {
            return Ok(());
        }
        self.shape.coords_iter().try_for_each(|at| systems::check_degrees(at, function))
    }

    /// # Errors
    ///
    /// 3548.
    pub fn system(&self) -> SqlResult<System> {
        System::of(self.srid)
    }

    /// With its coordinates the other way round.
    pub fn swapped(&self) -> Self {
        let shape = self.shape.map_coords(|at| Coord { x: at.y, y: at.x });
        Self { shape, ..*self }
    }

    /// As a client is to see it.
    fn shown(&self, axes: Axes) -> SqlResult<Self> {
        let swaps = self.system()?.globe.is_some() && axes != Axes::LongitudeFirst;
        Ok(if swaps { self.swapped() } else { self.clone() })
    }

    pub fn text(&self, axes: Axes) -> SqlResult<String> {
        Ok(text::write(&self.shown(axes)?.shape))
    }

    /// Its WKB.
    pub fn binary(&self, axes: Axes) -> SqlResult<Vec<u8>> {
        let mut bytes = Vec::new();
        binary::write(&self.shown(axes)?.shape, &mut bytes);
        Ok(bytes)
    }

    /// As GeoJSON, with so many digits after the point; `options`: 1 for its bounds, 2 and 4 for its reference system.
    pub fn document(&self, digits: usize, options: i64) -> String {
        document::write(self, digits, options)
    }
}

pub fn invalid(function: &str) -> SqlError {
    SqlError::new(3037, format!("Invalid GIS data provided to function {function}."))
}

/// A line; `None` if it has no two ends.
fn line(coords: Vec<Coord>) -> Option<LineString> {
    (coords.len() > 1).then_some(LineString(coords))
}

/// An area; `None` if one of its borders is not closed.
fn polygon(rings: Vec<Vec<Coord>>) -> Option<Polygon> {
    let is_ring = |ring: &Vec<Coord>| ring.len() > 3 && ring.first() == ring.last();
    if rings.is_empty() || !rings.iter().all(is_ring) {
        return None;
    }
    let mut rings = rings.into_iter().map(LineString);
    Some(Polygon::new(rings.next()?, rings.collect()))
}

/// Several of a kind; `None` if one of them is another.
fn several(kind: GeometryKind, parts: Vec<Shape>) -> Option<Shape> {
    if parts.is_empty() && kind != GeometryKind::Collection {
        return None;
    }
    fn all<T: TryFrom<Shape>>(parts: Vec<Shape>) -> Option<Vec<T>> {
        parts.into_iter().map(|part| T::try_from(part).ok()).collect()
    }
    Some(match kind {
        GeometryKind::MultiPoint => Shape::MultiPoint(geo::MultiPoint(all(parts)?)),
        GeometryKind::MultiLineString => Shape::MultiLineString(geo::MultiLineString(all(parts)?)),
        GeometryKind::MultiPolygon => Shape::MultiPolygon(geo::MultiPolygon(all(parts)?)),
        _ => Shape::GeometryCollection(geo::GeometryCollection(parts)),
    })
}

/// A geometry made of others, as LINESTRING, POLYGON and MULTIPOINT do.
pub fn made_of(kind: GeometryKind, parts: Vec<Shape>) -> Option<Shape> {
    let points = |line: Shape| LineString::try_from(line).ok().map(|line| line.0);
    match kind {
        GeometryKind::LineString => {
            let point = |part: Shape| geo::Point::try_from(part).ok().map(Coord::from);
            line(parts.into_iter().map(point).collect::<Option<_>>()?).map(Shape::LineString)
        }
        GeometryKind::Polygon => {
            polygon(parts.into_iter().map(points).collect::<Option<_>>()?).map(Shape::Polygon)
        }
        _ => several(kind, parts),
    }
}

/// The parts of a collection, or the geometry itself.
pub fn parts(shape: Shape) -> Vec<Shape> {
    match shape {
        Shape::MultiPoint(all) => all.0.into_iter().map(Shape::Point).collect(),
        Shape::MultiLineString(all) => all.0.into_iter().map(Shape::LineString).collect(),
        Shape::MultiPolygon(all) => all.0.into_iter().map(Shape::Polygon).collect(),
        Shape::GeometryCollection(all) => all.0,
        one => vec![one],
    }
}

#[cfg(test)]
mod tests;
