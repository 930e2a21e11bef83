//! Lengths, areas, distances and derived geometries such as buffers and hulls.

use std::f64::consts::TAU;

use geo::{
    Area, BoundingRect, Buffer, Centroid, Closest, ConvexHull, Coord, CoordsIter, Distance, Euclidean,
    GeodesicArea, HasDimensions, HaversineClosestPoint, Length, LineString, Point, Polygon, Rect, Simplify,
};
use node_error_codes::{ER_NOT_IMPLEMENTED_FOR_CARTESIAN_SRS, ER_NOT_IMPLEMENTED_FOR_GEOGRAPHIC_SRS};
use node_sql_types::error::{SqlError, SqlResult};

use crate::srs::{Andoyer, check_geographic_range};
use crate::{Geometry, Shape, SpatialRelation, geometry_kind, parts};

/// Returns the error for a spatial operation that is not implemented: 3618 in a geographic reference system,
/// and 3704 in a Cartesian one.
fn not_implemented_error(function: &str, shapes: &[&Shape], geographic: bool) -> SqlError {
    let kinds: Vec<&str> = shapes.iter().map(|shape| geometry_kind(shape).display_name()).collect();
    let (code, which) = if geographic {
        (ER_NOT_IMPLEMENTED_FOR_GEOGRAPHIC_SRS, "geographic")
    } else {
        (ER_NOT_IMPLEMENTED_FOR_CARTESIAN_SRS, "Cartesian")
    };
    let call = format!("{function}({})", kinds.join(", "));
    SqlError::new(code, format!("{call} has not been implemented for {which} spatial reference systems."))
}

/// Returns the points of a point or multipoint, and `None` for any other shape.
fn as_points(shape: &Shape) -> Option<Vec<Point>> {
    matches!(shape, Shape::Point(_) | Shape::MultiPoint(_))
        .then(|| shape.coords_iter().map(Point::from).collect())
}

/// Returns the minimum distance between two sets of points.
fn min_distance(one: &[Point], other: &[Point], distance: impl Fn(Point, Point) -> f64) -> f64 {
    let all = one.iter().flat_map(|a| other.iter().map(|b| distance(*a, *b)));
    all.fold(f64::INFINITY, f64::min)
}

impl Geometry {
    /// Returns the distance to another geometry, or `None` if either is empty.
    ///
    /// # Errors
    ///
    /// Error 3618 in a geographic SRS if the geometries are disjoint and neither consists of points.
    pub fn distance(&self, other: &Self, function: &str) -> SqlResult<Option<f64>> {
        if self.shape.is_empty() || other.shape.is_empty() {
            return Ok(None);
        }
        let Some(ellipsoid) = self.reference_system()?.ellipsoid.map(Andoyer) else {
            return Ok(Some(Euclidean.distance(&self.shape, &other.shape)));
        };
        if let (Some(one), Some(other)) = (as_points(&self.shape), as_points(&other.shape)) {
            return Ok(Some(min_distance(&one, &other, |a, b| ellipsoid.distance(a, b))));
        }
        if self.has_relation(SpatialRelation::Intersects, other, function)? == Some(true) {
            return Ok(Some(0.0));
        }
        let (from, to) = match (as_points(&self.shape), as_points(&other.shape)) {
            (Some(from), _) => (from, &other.shape),
            (_, Some(from)) => (from, &self.shape),
            _ => return Err(not_implemented_error(function, &[&self.shape, &other.shape], true)),
        };
        let nearest = |from: &Point| match to.haversine_closest_point(from) {
            Closest::Intersection(at) | Closest::SinglePoint(at) => Some(ellipsoid.distance(*from, at)),
            Closest::Indeterminate => None,
        };
        Ok(from.iter().filter_map(nearest).reduce(f64::min))
    }

    /// Returns the length of a linestring or multilinestring, and `None` for any other shape.
    pub fn length(&self) -> SqlResult<Option<f64>> {
        let ellipsoid = self.reference_system()?.ellipsoid;
        let length = |line: &LineString| {
            ellipsoid.map_or_else(|| Euclidean.length(line), |ellipsoid| Andoyer(ellipsoid).length(line))
        };
        Ok(match &self.shape {
            Shape::LineString(line) => Some(length(line)),
            Shape::MultiLineString(all) => Some(all.0.iter().map(length).sum()),
            _ => None,
        })
    }

    pub fn area(&self) -> SqlResult<f64> {
        Ok(match self.reference_system()?.ellipsoid {
            None => self.shape.unsigned_area(),
            Some(_) => self.shape.geodesic_area_signed().abs(),
        })
    }

    /// Fails with error 3618 in a geographic SRS.
    pub fn require_cartesian(&self, function: &str) -> SqlResult<()> {
        match self.reference_system()?.ellipsoid {
            Some(_) => Err(not_implemented_error(function, &[&self.shape], true)),
            None => Ok(()),
        }
    }

    /// Returns the area within `distance` of the geometry.
    ///
    /// # Errors
    ///
    /// Error 3618 in a geographic SRS.
    pub fn buffer(&self, distance: f64, function: &str) -> SqlResult<Self> {
        self.require_cartesian(function)?;
        let shape = match &self.shape {
            shape if distance == 0.0 => shape.clone(),
            Shape::Point(centre) => circle(centre.0, distance),
            shape => collapse_multipolygon(shape.buffer(distance)),
        };
        Ok(Self { shape, ..*self })
    }

    /// Returns the centroid, or `None` for an empty geometry.
    ///
    /// # Errors
    ///
    /// Error 3618 in a geographic SRS.
    pub fn centroid(&self, function: &str) -> SqlResult<Option<Self>> {
        self.require_cartesian(function)?;
        Ok(self.shape.centroid().map(|centre| Self { shape: Shape::Point(centre), ..*self }))
    }
}

/// The number of segments that approximate a circle.
const CIRCLE_SEGMENTS: u32 = 32;

fn circle(centre: Coord, radius: f64) -> Shape {
    let mut angle = 0.0_f64;
    let mut ring = Vec::new();
    for _ in 0..CIRCLE_SEGMENTS {
        ring.push(Coord { x: centre.x + radius * angle.cos(), y: centre.y + radius * angle.sin() });
        angle -= TAU / f64::from(CIRCLE_SEGMENTS);
    }
    ring.push(ring[0]);
    ring.reverse();
    Shape::Polygon(Polygon::new(LineString(ring), Vec::new()))
}

/// Converts a multipolygon with one member to a polygon, and one with none to an empty collection.
pub(crate) fn collapse_multipolygon(mut areas: geo::MultiPolygon) -> Shape {
    match areas.0.len() {
        0 => Shape::GeometryCollection(geo::GeometryCollection::default()),
        1 => Shape::Polygon(areas.0.remove(0)),
        _ => Shape::MultiPolygon(areas),
    }
}

pub fn convex_hull(shape: &Shape) -> Shape {
    let polygon = shape.convex_hull();
    match polygon.exterior().0.as_slice() {
        [one, others @ ..] if others.iter().all(|at| at == one) => Shape::Point((*one).into()),
        [one, other, _] => Shape::LineString(LineString(vec![*one, *other])),
        _ => Shape::Polygon(polygon),
    }
}

/// Returns the minimum bounding rectangle, which may degenerate to a line or a point.
pub fn envelope(shape: &Shape) -> Option<Shape> {
    shape.bounding_rect().map(rectangle)
}

pub(crate) fn rectangle(bounds: Rect) -> Shape {
    let (min, max) = (bounds.min(), bounds.max());
    match (min.x == max.x, min.y == max.y) {
        (true, true) => Shape::Point(min.into()),
        (false, false) => {
            let (right, left) = (Coord { x: max.x, y: min.y }, Coord { x: min.x, y: max.y });
            Shape::Polygon(Polygon::new(LineString(vec![min, right, max, left, min]), Vec::new()))
        }
        _ => Shape::LineString(LineString(vec![min, max])),
    }
}

/// Removes the points that deviate from the shape by less than `distance`.
pub fn simplify(shape: &Shape, distance: f64) -> Shape {
    match shape {
        Shape::LineString(line) => Shape::LineString(line.simplify(distance)),
        Shape::MultiLineString(lines) => Shape::MultiLineString(lines.simplify(distance)),
        Shape::Polygon(area) => Shape::Polygon(area.simplify(distance)),
        Shape::MultiPolygon(areas) => Shape::MultiPolygon(areas.simplify(distance)),
        Shape::GeometryCollection(_) => {
            let all = parts(shape.clone()).iter().map(|part| simplify(part, distance)).collect();
            Shape::GeometryCollection(geo::GeometryCollection(all))
        }
        other => other.clone(),
    }
}

/// Returns the distance between points on a sphere of the given radius.
///
/// # Errors
///
/// Error 3616 or 3617 for coordinates out of range; 3618 or 3704 if a geometry does not consist of points.
pub fn sphere_distance(one: &Geometry, other: &Geometry, radius: f64, function: &str) -> SqlResult<f64> {
    let (Some(from), Some(to)) = (as_points(&one.shape), as_points(&other.shape)) else {
        let geographic = one.reference_system()?.ellipsoid.is_some();
        return Err(not_implemented_error(function, &[&one.shape, &other.shape], geographic));
    };
    from.iter().chain(&to).try_for_each(|at| check_geographic_range(at.0, function))?;
    let half = |angle: f64| (angle / 2.0).sin().powi(2);
    Ok(min_distance(&from, &to, |a, b| {
        let [(x1, y1), (x2, y2)] = [a, b].map(|at| (at.x().to_radians(), at.y().to_radians()));
        2.0 * (half(y2 - y1) + y1.cos() * y2.cos() * half(x2 - x1)).sqrt().asin() * radius
    }))
}
