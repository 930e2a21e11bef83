//! Spatial types: MySQL's storage format, WKT, WKB and GeoJSON, and geometric operations.
//!
//! A [`Geometry`] is stored as a four-byte SRID followed by its WKB. In a geographic spatial reference system
//! (SRS), x is the longitude and y the latitude, but client WKT and WKB put the latitude first.
#![allow(
    missing_docs,
    reason = "internal to the SQL layer; items are documented where their names are not enough"
)]

mod geographic;
mod geojson;
mod measure;
mod relations;
mod srs;
mod wkb;
mod wkt;

use geo::{Coord, CoordsIter, LineString, MapCoords, Polygon};
use node_error_codes::{
    ER_GIS_INVALID_DATA, ER_INVALID_OPTION_KEY, ER_INVALID_OPTION_KEY_VALUE_PAIR, ER_INVALID_OPTION_VALUE,
};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::spatial_reference::SpatialReferenceSystem;
use node_sql_types::types::GeometryKind;

pub use measure::{convex_hull, envelope, simplify, sphere_distance};
pub use relations::{Merge, SpatialRelation, is_empty};
pub use srs::metres_per_unit;

/// A geometry's coordinates, without a spatial reference system.
pub type Shape = geo::Geometry<f64>;

/// Maximum nesting of geometry collections.
const MAX_NESTING_DEPTH: usize = 100;

/// A spatial value: a shape and its SRID.
#[derive(Clone, Debug, PartialEq)]
pub struct Geometry {
    pub srid: u32,
    pub shape: Shape,
}

pub fn geometry_kind(shape: &Shape) -> GeometryKind {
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

/// The coordinate order in client input and output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AxisOrder {
    /// The order that the spatial reference system defines. Geographic systems put the latitude first.
    #[default]
    SridDefined,
    LatitudeFirst,
    LongitudeFirst,
}

impl AxisOrder {
    /// Parses an `axis-order=…` option string.
    ///
    /// # Errors
    ///
    /// Error 3558 for an unknown key, 3559 for an invalid value, 3560 for a malformed pair.
    pub fn parse_options(options: &str, function: &str) -> SqlResult<Self> {
        let mut axes = Self::default();
        for option in options.split(',').map(str::trim).filter(|option| !option.is_empty()) {
            let Some((key, value)) = option.split_once('=') else {
                let message =
                    format!("The string '{options}' is not a valid key = value pair in function {function}.");
                return Err(SqlError::new(ER_INVALID_OPTION_KEY_VALUE_PAIR, message));
            };
            if !key.trim().eq_ignore_ascii_case("axis-order") {
                let message = format!("Invalid option key '{}' in function {function}.", key.trim());
                return Err(SqlError::new(ER_INVALID_OPTION_KEY, message));
            }
            axes = match value.trim().to_ascii_lowercase().as_str() {
                "srid-defined" => Self::SridDefined,
                "lat-long" => Self::LatitudeFirst,
                "long-lat" => Self::LongitudeFirst,
                other => {
                    let message =
                        format!("Invalid value '{other}' for option 'axis-order' in function '{function}'.");
                    return Err(SqlError::new(ER_INVALID_OPTION_VALUE, message));
                }
            };
        }
        Ok(axes)
    }
}

impl Geometry {
    /// Decodes a geometry from MySQL's storage format: a four-byte SRID followed by WKB.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (srid, rest) = bytes.split_first_chunk()?;
        Some(Self { srid: u32::from_le_bytes(*srid), shape: wkb::parse_wkb(rest)? })
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.srid.to_le_bytes().to_vec();
        wkb::write_wkb(&self.shape, &mut bytes);
        bytes
    }

    pub fn from_wkt(input: &str, srid: u32, axes: AxisOrder, function: &str) -> SqlResult<Self> {
        Self::from_client_shape(wkt::parse_wkt(input), srid, axes, function)
    }

    pub fn from_wkb(bytes: &[u8], srid: u32, axes: AxisOrder, function: &str) -> SqlResult<Self> {
        Self::from_client_shape(wkb::parse_wkb(bytes), srid, axes, function)
    }

    /// Parses GeoJSON, in which the longitude always comes first.
    pub fn from_geojson(json: &str, srid: u32, function: &str) -> SqlResult<Self> {
        Self::from_client_shape(geojson::parse_geojson(json), srid, AxisOrder::LongitudeFirst, function)
    }

    fn from_client_shape(
        shape: Option<Shape>,
        srid: u32,
        axes: AxisOrder,
        function: &str,
    ) -> SqlResult<Self> {
        let shape = shape.ok_or_else(|| invalid_gis_data_error(function))?;
        let geometry = Self { srid, shape };
        let swaps = geometry.reference_system()?.ellipsoid.is_some() && axes != AxisOrder::LongitudeFirst;
        let geometry = if swaps { geometry.swap_xy() } else { geometry };
        geometry.check_coordinates(function)?;
        Ok(geometry)
    }

    /// Checks that geographic coordinates are in range.
    ///
    /// # Errors
    ///
    /// Error 3548 for an unknown SRID, 3616 for an invalid longitude, 3617 for an invalid latitude.
    pub fn check_coordinates(&self, function: &str) -> SqlResult<()> {
        if self.reference_system()?.ellipsoid.is_none() {
            return Ok(());
        }
        self.shape.coords_iter().try_for_each(|at| srs::check_geographic_range(at, function))
    }

    /// Returns the geometry's spatial reference system.
    ///
    /// # Errors
    ///
    /// Error 3548 for an unknown SRID.
    pub fn reference_system(&self) -> SqlResult<SpatialReferenceSystem> {
        SpatialReferenceSystem::from_srid(self.srid)
    }

    pub fn is_geographic(&self) -> bool {
        self.srid != 0 && self.reference_system().is_ok_and(|system| system.ellipsoid.is_some())
    }

    pub fn swap_xy(&self) -> Self {
        let shape = self.shape.map_coords(|at| Coord { x: at.y, y: at.x });
        Self { shape, ..*self }
    }

    /// Returns the geometry in the axis order that the client requested.
    fn in_axis_order(&self, axes: AxisOrder) -> SqlResult<Self> {
        let swaps = self.reference_system()?.ellipsoid.is_some() && axes != AxisOrder::LongitudeFirst;
        Ok(if swaps { self.swap_xy() } else { self.clone() })
    }

    pub fn to_wkt(&self, axes: AxisOrder) -> SqlResult<String> {
        Ok(wkt::write_wkt(&self.in_axis_order(axes)?.shape))
    }

    pub fn to_wkb(&self, axes: AxisOrder) -> SqlResult<Vec<u8>> {
        let mut bytes = Vec::new();
        wkb::write_wkb(&self.in_axis_order(axes)?.shape, &mut bytes);
        Ok(bytes)
    }

    /// Formats the geometry as GeoJSON with `digits` decimals. `options` is a bit mask: 1 adds the bounding
    /// box, and 2 or 4 adds the spatial reference system.
    pub fn to_geojson(&self, digits: usize, options: i64) -> String {
        geojson::write_geojson(self, digits, options)
    }
}

pub fn invalid_gis_data_error(function: &str) -> SqlError {
    SqlError::new(ER_GIS_INVALID_DATA, format!("Invalid GIS data provided to function {function}."))
}

/// Builds a linestring. Returns `None` if there are fewer than two points.
fn build_linestring(coords: Vec<Coord>) -> Option<LineString> {
    (coords.len() > 1).then_some(LineString(coords))
}

/// Builds a polygon. Returns `None` if a ring is not closed or has fewer than four points.
fn build_polygon(rings: Vec<Vec<Coord>>) -> Option<Polygon> {
    let is_ring = |ring: &Vec<Coord>| ring.len() > 3 && ring.first() == ring.last();
    if rings.is_empty() || !rings.iter().all(is_ring) {
        return None;
    }
    let mut rings = rings.into_iter().map(LineString);
    Some(Polygon::new(rings.next()?, rings.collect()))
}

/// Builds a multi-geometry or collection. Returns `None` if a member has the wrong type.
fn build_collection(kind: GeometryKind, parts: Vec<Shape>) -> Option<Shape> {
    if parts.is_empty() && kind != GeometryKind::Collection {
        return None;
    }
    fn convert_all<T: TryFrom<Shape>>(parts: Vec<Shape>) -> Option<Vec<T>> {
        parts.into_iter().map(|part| T::try_from(part).ok()).collect()
    }
    Some(match kind {
        GeometryKind::MultiPoint => Shape::MultiPoint(geo::MultiPoint(convert_all(parts)?)),
        GeometryKind::MultiLineString => Shape::MultiLineString(geo::MultiLineString(convert_all(parts)?)),
        GeometryKind::MultiPolygon => Shape::MultiPolygon(geo::MultiPolygon(convert_all(parts)?)),
        _ => Shape::GeometryCollection(geo::GeometryCollection(parts)),
    })
}

/// Builds a geometry from components, as the LINESTRING, POLYGON and MULTIPOINT functions do.
pub fn build_from_parts(kind: GeometryKind, parts: Vec<Shape>) -> Option<Shape> {
    let points = |linestring: Shape| LineString::try_from(linestring).ok().map(|linestring| linestring.0);
    match kind {
        GeometryKind::LineString => {
            let point = |part: Shape| geo::Point::try_from(part).ok().map(Coord::from);
            build_linestring(parts.into_iter().map(point).collect::<Option<_>>()?).map(Shape::LineString)
        }
        GeometryKind::Polygon => {
            build_polygon(parts.into_iter().map(points).collect::<Option<_>>()?).map(Shape::Polygon)
        }
        _ => build_collection(kind, parts),
    }
}

/// Returns the members of a collection, or the shape itself if it is not one.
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
