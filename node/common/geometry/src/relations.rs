//! Spatial relations and set operations between two geometries.

use geo::{BooleanOps, Contains, HasDimensions, Intersects, MultiPolygon, Relate, Validation};

use crate::Shape;
use crate::measure::collapse_multipolygon;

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

/// Returns whether the shape is geometrically valid, for example has no crossing rings.
pub fn is_valid(shape: &Shape) -> bool {
    shape.is_valid()
}

/// Tests a spatial relation. Returns `None` if either shape is empty.
pub fn relation_holds(relation: SpatialRelation, one: &Shape, other: &Shape) -> Option<bool> {
    if one.is_empty() || other.is_empty() {
        return None;
    }
    Some(match relation {
        // These three predicates can be tested without computing the full DE-9IM intersection matrix.
        SpatialRelation::Contains => one.contains(other),
        SpatialRelation::Intersects => one.intersects(other),
        SpatialRelation::Disjoint => !one.intersects(other),
        SpatialRelation::Covers => one.relate(other).is_covers(),
        SpatialRelation::Crosses => one.relate(other).is_crosses(),
        SpatialRelation::Equals => one.relate(other).is_equal_topo(),
        SpatialRelation::Overlaps => one.relate(other).is_overlaps(),
        SpatialRelation::Touches => one.relate(other).is_touches(),
    })
}

fn as_multipolygon(shape: &Shape) -> Option<MultiPolygon> {
    match shape {
        Shape::Polygon(one) => Some(MultiPolygon(vec![one.clone()])),
        Shape::MultiPolygon(all) => Some(all.clone()),
        _ => None,
    }
}

/// Applies a set operation to two polygons or multipolygons. Returns `None` for other shapes.
pub fn apply_set_operation(operation: Merge, one: &Shape, other: &Shape) -> Option<Shape> {
    Some(collapse_multipolygon(as_multipolygon(one)?.boolean_op(&as_multipolygon(other)?, operation)))
}
