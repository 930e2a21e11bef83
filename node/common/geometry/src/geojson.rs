//! Parses and writes GeoJSON.

use geo::{BoundingRect, Coord};
use node_sql_types::types::{GeometryKind, format_double};
use serde_json::Value;

use crate::{
    Geometry, MAX_NESTING_DEPTH, Shape, build_collection, build_linestring, build_polygon, geometry_kind,
    parts,
};

/// GeoJSON's name for each geometry type.
const GEOJSON_TYPES: [(&str, GeometryKind); 7] = [
    ("Point", GeometryKind::Point),
    ("LineString", GeometryKind::LineString),
    ("Polygon", GeometryKind::Polygon),
    ("MultiPoint", GeometryKind::MultiPoint),
    ("MultiLineString", GeometryKind::MultiLineString),
    ("MultiPolygon", GeometryKind::MultiPolygon),
    ("GeometryCollection", GeometryKind::Collection),
];

pub(crate) fn parse_geojson(document: &str) -> Option<Shape> {
    parse_shape(&serde_json::from_str(document).ok()?, 0)
}

fn parse_shape(document: &Value, depth: usize) -> Option<Shape> {
    if depth > MAX_NESTING_DEPTH {
        return None;
    }
    let name = document.get("type")?.as_str()?;
    let all = |key: &str| -> Option<Vec<Shape>> {
        document.get(key)?.as_array()?.iter().map(|part| parse_shape(part, depth + 1)).collect()
    };
    match name {
        "Feature" => return parse_shape(document.get("geometry")?, depth + 1),
        "FeatureCollection" => return build_collection(GeometryKind::Collection, all("features")?),
        "GeometryCollection" => return build_collection(GeometryKind::Collection, all("geometries")?),
        _ => {}
    }
    let (_, kind) = GEOJSON_TYPES.iter().find(|(known, _)| *known == name)?;
    parse_coordinates(*kind, document.get("coordinates")?)
}

fn parse_coordinates(kind: GeometryKind, coordinates: &Value) -> Option<Shape> {
    fn point(value: &Value) -> Option<Coord> {
        let [x, y] = value.as_array()?.get(..2)? else { return None };
        Some(Coord { x: x.as_f64()?, y: y.as_f64()? })
    }
    fn points(value: &Value) -> Option<Vec<Coord>> {
        value.as_array()?.iter().map(point).collect()
    }
    let part = match kind {
        GeometryKind::Point => return Some(Shape::Point(point(coordinates)?.into())),
        GeometryKind::LineString => return build_linestring(points(coordinates)?).map(Shape::LineString),
        GeometryKind::Polygon => {
            let rings = coordinates.as_array()?.iter().map(points).collect::<Option<_>>()?;
            return build_polygon(rings).map(Shape::Polygon);
        }
        GeometryKind::MultiPoint => GeometryKind::Point,
        GeometryKind::MultiLineString => GeometryKind::LineString,
        GeometryKind::MultiPolygon => GeometryKind::Polygon,
        GeometryKind::Collection | GeometryKind::Any => return None,
    };
    build_collection(
        kind,
        coordinates.as_array()?.iter().map(|one| parse_coordinates(part, one)).collect::<Option<_>>()?,
    )
}

pub(crate) fn write_geojson(geometry: &Geometry, digits: usize, options: i64) -> String {
    let number = |number: f64| {
        let rounded: f64 = format!("{number:.digits$}").parse().unwrap_or(number);
        let text = format_double(rounded + 0.0);
        if text.contains(['.', 'e']) { text } else { text + ".0" }
    };
    let (mut front, Geometry { srid, shape }) = (String::new(), geometry);
    if options & 6 != 0 && *srid != 0 {
        let name = if options & 4 != 0 { "urn:ogc:def:crs:EPSG::" } else { "EPSG:" };
        front = format!(r#""crs": {{"type": "name", "properties": {{"name": "{name}{srid}"}}}}, "#);
    }
    if let Some(bounds) = shape.bounding_rect().filter(|_| options & 1 != 0) {
        let sides = [bounds.min().x, bounds.min().y, bounds.max().x, bounds.max().y];
        front += &format!(r#""bbox": [{}], "#, sides.map(number).join(", "));
    }
    format!("{{{front}{}}}", format_members(shape, &number))
}

fn format_members(shape: &Shape, number: &impl Fn(f64) -> String) -> String {
    let kind = geometry_kind(shape);
    let name = GEOJSON_TYPES.iter().find(|(_, known)| *known == kind).map_or("", |(name, _)| name);
    if let Shape::GeometryCollection(all) = shape {
        let inner: Vec<String> =
            all.0.iter().map(|one| format!("{{{}}}", format_members(one, number))).collect();
        return format!(r#""type": "{name}", "geometries": [{}]"#, inner.join(", "));
    }
    format!(r#""type": "{name}", "coordinates": {}"#, format_coordinates(shape, number))
}

fn format_coordinates(shape: &Shape, number: &impl Fn(f64) -> String) -> String {
    let point = |at: &Coord| format!("[{}, {}]", number(at.x), number(at.y));
    let list = |all: Vec<String>| format!("[{}]", all.join(", "));
    let points = |line: &geo::LineString| list(line.0.iter().map(point).collect());
    match shape {
        Shape::Point(at) => point(&at.0),
        Shape::LineString(line) => points(line),
        Shape::Polygon(polygon) => {
            list(std::iter::once(polygon.exterior()).chain(polygon.interiors()).map(points).collect())
        }
        collection => {
            list(parts(collection.clone()).iter().map(|part| format_coordinates(part, number)).collect())
        }
    }
}
