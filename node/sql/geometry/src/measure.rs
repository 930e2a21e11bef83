//! Lengths, areas, distances, and geometries that are made of one.

use std::f64::consts::TAU;

use geo::{
    Area, BoundingRect, Buffer, Centroid, Closest, ConvexHull, Coord, CoordsIter, Distance, Euclidean,
    GeodesicArea, HasDimensions, HaversineClosestPoint, Intersects, Length, LineString, Point, Polygon, Rect,
    Simplify,
};
use node_sql_types::error::{SqlError, SqlResult};

use crate::systems::check_degrees;
use crate::{Geometry, Shape, kind_of, parts};

/// 3618 and 3704 for what is there on a plane only, or on a globe only.
fn missing(function: &str, shapes: &[&Shape], on_globe: bool) -> SqlError {
    let kinds: Vec<&str> = shapes.iter().map(|shape| kind_of(shape).shown()).collect();
    let (code, which) = if on_globe { (3618, "geographic") } else { (3704, "Cartesian") };
    let call = format!("{function}({})", kinds.join(", "));
    SqlError::new(code, format!("{call} has not been implemented for {which} spatial reference systems."))
}

/// The points that a geometry is, if it is no more than that.
fn points(shape: &Shape) -> Option<Vec<Point>> {
    matches!(shape, Shape::Point(_) | Shape::MultiPoint(_))
        .then(|| shape.coords_iter().map(Point::from).collect())
}

/// The shortest way between two sets of points.
fn shortest(one: &[Point], other: &[Point], distance: impl Fn(Point, Point) -> f64) -> f64 {
    let all = one.iter().flat_map(|a| other.iter().map(|b| distance(*a, *b)));
    all.fold(f64::INFINITY, f64::min)
}

impl Geometry {
    /// `None`: one of the two is empty.
    ///
    /// # Errors
    ///
    /// 3618: on a globe one of them has to be a point.
    pub fn distance(&self, other: &Self, function: &str) -> SqlResult<Option<f64>> {
        if self.shape.is_empty() || other.shape.is_empty() {
            return Ok(None);
        }
        let Some(globe) = self.system()?.globe else {
            return Ok(Some(Euclidean.distance(&self.shape, &other.shape)));
        };
        if let (Some(one), Some(other)) = (points(&self.shape), points(&other.shape)) {
            return Ok(Some(shortest(&one, &other, |a, b| globe.distance(a, b))));
        }
        if self.shape.intersects(&other.shape) {
            return Ok(Some(0.0));
        }
        let (from, to) = match (points(&self.shape), points(&other.shape)) {
            (Some(from), _) => (from, &other.shape),
            (_, Some(from)) => (from, &self.shape),
            _ => return Err(missing(function, &[&self.shape, &other.shape], true)),
        };
        let nearest = |from: &Point| match to.haversine_closest_point(from) {
            Closest::Intersection(at) | Closest::SinglePoint(at) => Some(globe.distance(*from, at)),
            Closest::Indeterminate => None,
        };
        Ok(from.iter().filter_map(nearest).reduce(f64::min))
    }

    /// Of a line; `None` for anything else.
    pub fn length(&self) -> SqlResult<Option<f64>> {
        let globe = self.system()?.globe;
        let length =
            |line: &LineString| globe.map_or_else(|| Euclidean.length(line), |globe| globe.length(line));
        Ok(match &self.shape {
            Shape::LineString(line) => Some(length(line)),
            Shape::MultiLineString(all) => Some(all.0.iter().map(length).sum()),
            _ => None,
        })
    }

    pub fn area(&self) -> SqlResult<f64> {
        Ok(match self.system()?.globe {
            None => self.shape.unsigned_area(),
            Some(_) => self.shape.geodesic_area_signed().abs(),
        })
    }

    /// All that is at most so far from it.
    ///
    /// # Errors
    ///
    /// 3618.
    pub fn buffer(&self, distance: f64, function: &str) -> SqlResult<Self> {
        if self.system()?.globe.is_some() {
            return Err(missing(function, &[&self.shape], true));
        }
        let shape = match &self.shape {
            shape if distance == 0.0 => shape.clone(),
            Shape::Point(centre) => circle(centre.0, distance),
            shape => one_or_several(shape.buffer(distance)),
        };
        Ok(Self { shape, ..*self })
    }

    /// # Errors
    ///
    /// 3618.
    pub fn centre(&self, function: &str) -> SqlResult<Option<Self>> {
        if self.system()?.globe.is_some() {
            return Err(missing(function, &[&self.shape], true));
        }
        Ok(self.shape.centroid().map(|centre| Self { shape: Shape::Point(centre), ..*self }))
    }
}

/// Sides of a circle.
const SIDES: u32 = 32;

fn circle(centre: Coord, radius: f64) -> Shape {
    let mut angle = 0.0_f64;
    let mut ring = Vec::new();
    for _ in 0..SIDES {
        ring.push(Coord { x: centre.x + radius * angle.cos(), y: centre.y + radius * angle.sin() });
        angle -= TAU / f64::from(SIDES);
    }
    ring.push(ring[0]);
    ring.reverse();
    Shape::Polygon(Polygon::new(LineString(ring), Vec::new()))
}

/// Of several areas the only one, if there is no other.
pub(crate) fn one_or_several(mut areas: geo::MultiPolygon) -> Shape {
    match areas.0.len() {
        0 => Shape::GeometryCollection(geo::GeometryCollection::default()),
        1 => Shape::Polygon(areas.0.remove(0)),
        _ => Shape::MultiPolygon(areas),
    }
}

pub fn hull(shape: &Shape) -> Shape {
    let hull = shape.convex_hull();
    match hull.exterior().0.as_slice() {
        [one, others @ ..] if others.iter().all(|at| at == one) => Shape::Point((*one).into()),
        [one, other, _] => Shape::LineString(LineString(vec![*one, *other])),
        _ => Shape::Polygon(hull),
    }
}

/// The smallest rectangle around a geometry: a line or a point if it is no wider.
pub fn envelope(shape: &Shape) -> Option<Shape> {
    shape.bounding_rect().map(rectangle)
}

fn rectangle(bounds: Rect) -> Shape {
    let (least, most) = (bounds.min(), bounds.max());
    match (least.x == most.x, least.y == most.y) {
        (true, true) => Shape::Point(least.into()),
        (false, false) => {
            let (right, left) = (Coord { x: most.x, y: least.y }, Coord { x: least.x, y: most.y });
            Shape::Polygon(Polygon::new(LineString(vec![least, right, most, left, least]), Vec::new()))
        }
        _ => Shape::LineString(LineString(vec![least, most])),
    }
}

/// Without the points that matter less than `distance`.
pub fn simplified(shape: &Shape, distance: f64) -> Shape {
    match shape {
        Shape::LineString(line) => Shape::LineString(line.simplify(distance)),
        Shape::MultiLineString(lines) => Shape::MultiLineString(lines.simplify(distance)),
        Shape::Polygon(area) => Shape::Polygon(area.simplify(distance)),
        Shape::MultiPolygon(areas) => Shape::MultiPolygon(areas.simplify(distance)),
        Shape::GeometryCollection(_) => {
            let all = parts(shape.clone()).iter().map(|part| simplified(part, distance)).collect();
            Shape::GeometryCollection(geo::GeometryCollection(all))
        }
        other => other.clone(),
    }
}

/// Between points, on a ball of that radius.
///
/// # Errors
///
/// 3616, 3617, 3618, 3704.
pub fn sphere_distance(one: &Geometry, other: &Geometry, radius: f64, function: &str) -> SqlResult<f64> {
    let (Some(from), Some(to)) = (points(&one.shape), points(&other.shape)) else {
        let on_globe = one.system()?.globe.is_some();
        return Err(missing(function, &[&one.shape, &other.shape], on_globe));
    };
    from.iter().chain(&to).try_for_each(|at| check_degrees(at.0, function))?;
    let half = |angle: f64| (angle / 2.0).sin().powi(2);
    Ok(shortest(&from, &to, |a, b| {
        let [(x1, y1), (x2, y2)] = [a, b].map(|at| (at.x().to_radians(), at.y().to_radians()));
        2.0 * (half(y2 - y1) + y1.cos() * y2.cos() * half(x2 - x1)).sqrt().asin() * radius
    }))
}
