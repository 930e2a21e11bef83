//! Flattens geographic shapes, so that planar algorithms find the relations that hold on the ellipsoid.
//!
//! An edge is a geodesic: the shortest path between its ends. Two of them cross at most once between two meridians, and
//! do so if their order from south to north changes. Straight edges cross in the same cases, if each edge has a vertex
//! at every longitude where any shape has one. Shapes that reach or enclose a pole are refused.

use geo::{
    Bearing, BoundingRect, Coord, CoordsIter, Destination, Distance, Geodesic, Line, LineString, MapCoords,
    MultiLineString, Point, Polygon, Rect,
};
use node_sql_types::error::{SqlError, SqlResult};

use crate::Shape;

/// The largest number of vertices that flattening adds to a shape.
const ADDED_VERTICES_MAX: usize = 1_000_000;
/// The precision of a point on a geodesic, about a micrometre.
const PRECISION_DEGREES: f64 = 1e-11;
const ITERATIONS_MAX: usize = 100;

/// A range of longitudes from west to east. It ends above 180 if it crosses the antimeridian.
type LongitudeRange = (f64, f64);

fn unsupported(function: &str, what: &str) -> SqlError {
    SqlError::unsupported(format!("{function} of geographic shapes {what}"))
}

/// Returns a shape's edges, and its points as edges of no length.
fn edges(shape: &Shape) -> Vec<Line> {
    let of_polygon = |area: &Polygon| -> Vec<Line> {
        area.interiors().iter().chain([area.exterior()]).flat_map(LineString::lines).collect()
    };
    match shape {
        Shape::LineString(line) => line.lines().collect(),
        Shape::MultiLineString(all) => all.iter().flat_map(LineString::lines).collect(),
        Shape::Polygon(area) => of_polygon(area),
        Shape::MultiPolygon(all) => all.iter().flat_map(of_polygon).collect(),
        Shape::GeometryCollection(all) => all.iter().flat_map(edges).collect(),
        points => points.coords_iter().map(|at| Line::new(at, at)).collect(),
    }
}

fn longitude_ranges(shape: &Shape, function: &str) -> SqlResult<Vec<LongitudeRange>> {
    let range = |Line { start, end }: Line| {
        let (west, east) = (start.x.min(end.x), start.x.max(end.x));
        if start != end && (east - west == 180.0 || start.y.abs().max(end.y.abs()) == 90.0) {
            return Err(unsupported(function, "with an edge through a pole"));
        }
        Ok(if east - west > 180.0 { (east, west + 360.0) } else { (west, east) })
    };
    edges(shape).into_iter().map(range).collect()
}

/// Returns the narrowest range that includes all `ranges`.
fn enclosing_range(mut ranges: Vec<LongitudeRange>, function: &str) -> SqlResult<LongitudeRange> {
    ranges.sort_by(|one, other| one.0.total_cmp(&other.0));
    let last = ranges.iter().map(|range| range.1).fold(-180.0, f64::max);
    let (mut reached, mut widest_gap, mut enclosing) = (last - 360.0, 0.0, None);
    for (west, east) in ranges {
        if west - reached > widest_gap {
            widest_gap = west - reached;
            enclosing = Some((west, if reached == last - 360.0 { last } else { reached + 360.0 }));
        }
        reached = reached.max(east);
    }
    enclosing.ok_or_else(|| unsupported(function, "that reach around the globe"))
}

/// Moves the coordinates that lie west of a meridian one turn to the east.
fn shift_east_of(shape: &Shape, west: f64) -> Shape {
    shape.map_coords(|at| if at.x < west { Coord { x: at.x + 360.0, ..at } } else { at })
}

/// Shifts the longitudes of two shapes so that none of their `ranges` crosses the antimeridian.
fn unwrap_longitudes(
    shapes: [&Shape; 2],
    ranges: Vec<LongitudeRange>,
    function: &str,
) -> SqlResult<[Shape; 2]> {
    let crosses = ranges.iter().any(|range| range.1 > 180.0);
    let west = if crosses { enclosing_range(ranges, function)?.0 } else { -180.0 };
    Ok(shapes.map(|shape| shift_east_of(shape, west)))
}

/// A geodesic from west to east.
struct GeodesicEdge {
    west: Coord,
    east: Coord,
    bearing: f64,
    metres: f64,
}

impl GeodesicEdge {
    fn new(Line { start, end }: Line) -> Self {
        let (west, east) = if start.x < end.x { (start, end) } else { (end, start) };
        let (from, to) = (Point::new(0.0, west.y), Point::new(east.x - west.x, east.y));
        Self { west, east, bearing: Geodesic.bearing(from, to), metres: Geodesic.distance(from, to) }
    }

    fn point_at(&self, metres: f64) -> Coord {
        let at = Geodesic.destination(Point::new(0.0, self.west.y), self.bearing, metres);
        Coord { x: self.west.x + at.x(), y: at.y() }
    }

    /// Finds the point at a longitude between the ends, by the false position method with the Illinois rule.
    fn point_on_meridian(&self, x: f64) -> Coord {
        let (mut kept, mut last) = ((0.0, self.west.x - x), (self.metres, self.east.x - x));
        let mut y = self.west.y;
        for _ in 0..ITERATIONS_MAX {
            let metres = (kept.0 * last.1 - last.0 * kept.1) / (last.1 - kept.1);
            let at = self.point_at(metres);
            let error = at.x - x;
            y = at.y;
            if error.abs() < PRECISION_DEGREES * (self.east.x - self.west.x).clamp(0.01, 1.0) {
                break;
            }
            kept = if error * last.1 < 0.0 { last } else { (kept.0, kept.1 / 2.0) };
            last = (metres, error);
        }
        // The equator is a geodesic, on which a point must stay exactly.
        Coord { x, y: if self.west.y == 0.0 && self.east.y == 0.0 { 0.0 } else { y } }
    }

    /// Returns the latitude of the point nearest to a pole, unless that is one of the ends.
    fn extreme_latitude(&self) -> Option<f64> {
        let back = Geodesic
            .bearing(Point::new(self.east.x - self.west.x, self.east.y), Point::new(0.0, self.west.y));
        let (north, north_back) = (self.bearing.to_radians().cos(), back.to_radians().cos());
        if north * north_back <= 0.0 || self.west.y == 0.0 && self.east.y == 0.0 {
            return None;
        }
        // By Clairaut's relation, the product of the bearing's sine and the reduced latitude's cosine is constant.
        let reduced = (WGS84_AXIS_RATIO * self.west.y.to_radians().tan()).atan();
        let (sine, cosine) =
            (reduced.sin().hypot(north * reduced.cos()), self.bearing.to_radians().sin() * reduced.cos());
        Some(sine.atan2(cosine * WGS84_AXIS_RATIO).to_degrees().copysign(north))
    }
}

/// The polar radius divided by the equatorial one. The other supported ellipsoid differs by 0.1 mm.
const WGS84_AXIS_RATIO: f64 = 1.0 - 1.0 / 298.257_223_563;

/// Returns those of the sorted `meridians` that lie strictly between an edge's ends.
fn meridians_within(edge: Line, meridians: &[f64]) -> &[f64] {
    let (west, east) = (edge.start.x.min(edge.end.x), edge.start.x.max(edge.end.x));
    let after = &meridians[meridians.partition_point(|x| *x <= west)..];
    &after[..after.partition_point(|x| *x < east)]
}

fn split_line(line: &LineString, meridians: &[f64]) -> LineString {
    let mut points: Vec<Coord> = line.0.first().copied().into_iter().collect();
    for edge in line.lines() {
        let (within, start) = (meridians_within(edge, meridians), points.len());
        if !within.is_empty() {
            let geodesic = GeodesicEdge::new(edge);
            points.extend(within.iter().map(|x| geodesic.point_on_meridian(*x)));
        }
        if edge.start.x > edge.end.x {
            points[start..].reverse();
        }
        points.push(edge.end);
    }
    LineString(points)
}

/// Adds a vertex wherever an edge crosses one of the meridians.
fn split_edges(shape: &Shape, meridians: &[f64]) -> Shape {
    let line = |line: &LineString| split_line(line, meridians);
    let polygon =
        |area: &Polygon| Polygon::new(line(area.exterior()), area.interiors().iter().map(line).collect());
    match shape {
        Shape::LineString(one) => Shape::LineString(line(one)),
        Shape::MultiLineString(all) => {
            Shape::MultiLineString(MultiLineString(all.iter().map(line).collect()))
        }
        Shape::Polygon(area) => Shape::Polygon(polygon(area)),
        Shape::MultiPolygon(all) => Shape::MultiPolygon(all.iter().map(polygon).collect()),
        Shape::GeometryCollection(all) => {
            Shape::GeometryCollection(all.iter().map(|part| split_edges(part, meridians)).collect())
        }
        points => points.clone(),
    }
}

/// Returns two planar shapes that have the same relations as the geographic ones.
pub(crate) fn flatten(shapes: [&Shape; 2], function: &str) -> SqlResult<[Shape; 2]> {
    let ranges = [longitude_ranges(shapes[0], function)?, longitude_ranges(shapes[1], function)?].concat();
    let shapes = unwrap_longitudes(shapes, ranges, function)?;
    // Only the edges' latitudes at its own longitude matter to a point.
    let has_points = |shape: &&Shape| matches!(shape, Shape::Point(_) | Shape::MultiPoint(_));
    let mut meridians: Vec<f64> = match shapes.iter().find(has_points) {
        Some(points) => points.coords_iter().map(|at| at.x).collect(),
        None => shapes.iter().flat_map(CoordsIter::coords_iter).map(|at| at.x).collect(),
    };
    meridians.sort_by(f64::total_cmp);
    meridians.dedup();
    let added: usize =
        shapes.iter().flat_map(edges).map(|edge| meridians_within(edge, &meridians).len()).sum();
    if added > ADDED_VERTICES_MAX {
        return Err(unsupported(function, "with this many vertices"));
    }
    Ok(shapes.map(|shape| split_edges(&shape, &meridians)))
}

/// Returns the bounding boxes of two shapes that are not empty, in one plane.
pub(crate) fn bounding_boxes(shapes: [&Shape; 2], function: &str) -> SqlResult<[Rect; 2]> {
    let range = |shape| enclosing_range(longitude_ranges(shape, function)?, function);
    let ranges = vec![range(shapes[0])?, range(shapes[1])?];
    Ok(unwrap_longitudes(shapes, ranges, function)?.map(|shape| {
        let sloping = edges(&shape).into_iter().filter(|edge| edge.dx() != 0.0);
        let extremes = sloping
            .filter_map(|edge| Some(Coord { y: GeodesicEdge::new(edge).extreme_latitude()?, ..edge.start }));
        let points: LineString = shape.coords_iter().chain(extremes).collect();
        points.bounding_rect().expect("the shape is not empty")
    }))
}
