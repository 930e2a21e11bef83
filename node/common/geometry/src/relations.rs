//! Spatial relations and set operations between two geometries.

use geo::{
    BooleanOps, BoundingRect, Contains, CoordsIter, HasDimensions, Intersects, MultiPolygon, Relate,
    Validation,
};
use node_sql_types::error::{SqlError, SqlResult};

use crate::geographic::{bounding_boxes, flatten};
use crate::measure::{collapse_multipolygon, rectangle};
use crate::{Geometry, Shape};

pub use geo::OpType as Merge;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpatialRelation {
    Contains,
    /// Like `Contains`, but includes the boundary.
    Covers,
    Crosses,
    Disjoint,
    Equals,
    Intersects,
    Overlaps,
    Touches,
}

pub fn is_empty(shape: &Shape) -> bool {
    shape.is_empty()
}

/// How far a set operation's rounding can move a vertex.
const ROUNDING_DEGREES: f64 = 1e-6;

impl Geometry {
    /// Returns whether the geometry is valid, for example has no crossing rings.
    pub fn is_valid(&self, function: &str) -> SqlResult<bool> {
        if !self.is_geographic() || self.shape.is_empty() {
            return Ok(self.shape.is_valid());
        }
        let nothing = Shape::GeometryCollection(geo::GeometryCollection::default());
        Ok(flatten([&self.shape, &nothing], function)?[0].is_valid())
    }

    /// Tests a spatial relation. Returns `None` if either geometry is empty.
    pub fn has_relation(
        &self,
        relation: SpatialRelation,
        other: &Self,
        function: &str,
    ) -> SqlResult<Option<bool>> {
        if self.shape.is_empty() || other.shape.is_empty() {
            return Ok(None);
        }
        if !self.is_geographic() {
            return Ok(Some(relation_holds(relation, &self.shape, &other.shape)));
        }
        let [one, other] = flatten([&self.shape, &other.shape], function)?;
        Ok(Some(relation_holds(relation, &one, &other)))
    }

    /// Like [`Self::has_relation`], for the bounding rectangles.
    pub fn has_box_relation(
        &self,
        relation: SpatialRelation,
        other: &Self,
        function: &str,
    ) -> SqlResult<Option<bool>> {
        let Some(mut boxes) = self.shape.bounding_rect().zip(other.shape.bounding_rect()).map(<[_; 2]>::from)
        else {
            return Ok(None);
        };
        if self.is_geographic() {
            boxes = bounding_boxes([&self.shape, &other.shape], function)?;
        }
        let [one, other] = boxes.map(rectangle);
        Ok(Some(relation_holds(relation, &one, &other)))
    }

    /// Applies a set operation to two polygons or multipolygons.
    ///
    /// # Errors
    ///
    /// Error 1235 for other shapes, and for geographic ones whose result depends on the curvature of their edges.
    pub fn apply_set_operation(&self, operation: Merge, other: &Self, function: &str) -> SqlResult<Shape> {
        let areas = as_multipolygon(&self.shape).zip(as_multipolygon(&other.shape));
        let (left, right) =
            areas.ok_or_else(|| SqlError::unsupported(format!("{function} of anything but areas")))?;
        let result = left.boolean_op(&right, operation);
        if self.is_geographic() {
            let [one, other] = flatten([&self.shape, &other.shape], function)?;
            let vertices = || left.coords_iter().chain(right.coords_iter());
            let is_new = |at: geo::Coord| {
                vertices().all(|known| (at - known).x.hypot((at - known).y) > ROUNDING_DEGREES)
            };
            let is_shifted = one.coords_iter().chain(other.coords_iter()).any(|at| at.x > 180.0);
            if is_shifted || one.relate(&other) != left.relate(&right) || result.coords_iter().any(is_new) {
                return Err(SqlError::unsupported(format!(
                    "{function} of geographic areas whose edges cross"
                )));
            }
        }
        Ok(collapse_multipolygon(result))
    }
}

fn relation_holds(relation: SpatialRelation, one: &Shape, other: &Shape) -> bool {
    match relation {
        // These three predicates can be tested without computing the full DE-9IM intersection matrix.
        SpatialRelation::Contains => one.contains(other),
        SpatialRelation::Intersects => one.intersects(other),
        SpatialRelation::Disjoint => !one.intersects(other),
        SpatialRelation::Covers => one.relate(other).is_covers(),
        SpatialRelation::Crosses => one.relate(other).is_crosses(),
        SpatialRelation::Equals => one.relate(other).is_equal_topo(),
        SpatialRelation::Overlaps => one.relate(other).is_overlaps(),
        SpatialRelation::Touches => one.relate(other).is_touches(),
    }
}

fn as_multipolygon(shape: &Shape) -> Option<MultiPolygon> {
    match shape {
        Shape::Polygon(one) => Some(MultiPolygon(vec![one.clone()])),
        Shape::MultiPolygon(all) => Some(all.clone()),
        _ => None,
    }
}
