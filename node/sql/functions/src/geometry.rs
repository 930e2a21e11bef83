//! Argument handling and errors of the spatial SQL functions. The computations are in `node-sql-geometry`.

use node_error_codes::{
    ER_DATA_OUT_OF_RANGE, ER_ILLEGAL_VALUE_FOR_TYPE, ER_INCORRECT_TYPE,
    ER_ONLY_IMPLEMENTED_FOR_SRID_0_AND_4326,
};
use node_sql_catalog::context::SessionContext;
use node_sql_geometry::{
    AxisOrder, Geometry, Merge, Shape, SpatialRelation, build_from_parts, convex_hull, envelope,
    geometry_kind, invalid_gis_data_error, is_empty, metres_per_unit, parts, simplify, sphere_distance,
};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::spatial_reference::SpatialReferenceSystem;
use node_sql_types::types::{GeometryKind as Kind, Value};
use node_tables::encoding::Cell;

use super::signature::{BuiltinFunction, function};
use super::sqlite_binding::{Args, FunctionResult, NullOrError};

/// The spatial functions, under the names that MySQL uses in error messages.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("point(real, real) point?", |args, _| {
        shape_result(0, Shape::Point((args.double(0)?, args.double(1)?).into()))
    }),
    function("linestring(text, …) linestring?", construct_geometry),
    function("polygon(text, …) polygon?", construct_geometry),
    function("multipoint(text, …) multipoint?", construct_geometry),
    function("multilinestring(text, …) multilinestring?", construct_geometry),
    function("multipolygon(text, …) multipolygon?", construct_geometry),
    function("geometrycollection geomcollection([text, …]) geomcollection?", construct_geometry),
    function(
        "st_geomfromtext st_geometryfromtext st_pointfromtext st_linefromtext st_linestringfromtext st_polyfromtext \
     st_polygonfromtext st_mpointfromtext st_multipointfromtext st_mlinefromtext st_multilinestringfromtext \
     st_mpolyfromtext st_multipolygonfromtext st_geomcollfromtext st_geometrycollectionfromtext\
     (text[, text, text]) geometry?",
        |args, _| {
            let text = args.text(0)?;
            parse_geometry_arg(args, "WKT", |srid, axes| Geometry::from_wkt(&text, srid, axes, args.name()))
        },
    ),
    function(
        "st_geomfromwkb st_geometryfromwkb st_pointfromwkb st_linefromwkb st_linestringfromwkb st_polyfromwkb \
     st_polygonfromwkb(text[, text, text]) geometry?",
        |args, _| {
            let wkb = args.bytes(0)?;
            parse_geometry_arg(args, "WKB", |srid, axes| Geometry::from_wkb(&wkb, srid, axes, args.name()))
        },
    ),
    function("st_geomfromgeojson(text[, text, text]) geometry?", |args, _| {
        let (document, srid) = (args.text(0)?, if args.len() > 2 { srid(args, 2)? } else { 4326 });
        Ok(geometry_value(&Geometry::from_geojson(&document, srid, args.name())?))
    }),
    function("st_astext st_aswkt(text[, text]) text?", |args, _| {
        Ok(geometry_arg(args, 0)?.to_wkt(axis_order_arg(args, 1)?)?.into())
    }),
    function("st_asbinary st_aswkb(text[, text]) blob?", |args, _| {
        Ok(Value::Bytes(geometry_arg(args, 0)?.to_wkb(axis_order_arg(args, 1)?)?))
    }),
    function("st_asgeojson(text[, text, text]) json?", |args, _| {
        let geom = geometry_arg(args, 0)?;
        let digits = if args.len() > 1 { usize::try_from(args.int(1)?).unwrap_or(0) } else { usize::MAX };
        let options = if args.len() > 2 { args.int(2)? } else { 0 };
        Ok(geom.to_geojson(digits.min(20), options).into())
    }),
    function("st_x(text[, text]) coordinate?", |args, _| coordinate(args, false, false)),
    function("st_y(text[, text]) coordinate?", |args, _| coordinate(args, false, true)),
    function("st_latitude(text[, text]) coordinate?", |args, _| coordinate(args, true, false)),
    function("st_longitude(text[, text]) coordinate?", |args, _| coordinate(args, true, true)),
    function("st_srid(text[, text]) srid? 10", |args, _| {
        let geom = geometry_arg(args, 0)?;
        if args.len() < 2 {
            return Ok(Value::Int(geom.srid.into()));
        }
        let moved = Geometry { srid: srid(args, 1)?, ..geom };
        moved.check_coordinates(args.name())?;
        Ok(geometry_value(&moved))
    }),
    function("st_geohash(any, real[, whole]) text? 100", geohash),
    function("st_geometrytype(text) text? 15", |args, _| {
        Ok(geometry_kind(&geometry_arg(args, 0)?.shape).display_name().into())
    }),
    function("st_dimension(text) int? 10", |args, _| Ok(dimension(&geometry_arg(args, 0)?.shape).into())),
    function("st_numpoints(text) int? 10", |args, _| Ok((linestring_points(args)?.1.len() as i64).into())),
    function("st_startpoint(text) geometry?", |args, _| nth_part(linestring_points(args)?, 1)),
    function("st_endpoint(text) geometry?", |args, _| {
        let line = linestring_points(args)?;
        let last = line.1.len() as i64;
        nth_part(line, last)
    }),
    function("st_pointn(text, text) geometry?", |args, _| nth_part(linestring_points(args)?, args.int(1)?)),
    function("st_isclosed(text) int? 10", |args, _| {
        let (_, points) = linestring_points(args)?;
        Ok((points.first() == points.last()).into())
    }),
    function("st_numgeometries(text) int? 10", |args, _| {
        Ok((collection_members(args)?.1.len() as i64).into())
    }),
    function("st_geometryn(text, text) geometry?", |args, _| {
        nth_part(collection_members(args)?, args.int(1)?)
    }),
    function("st_numinteriorring st_numinteriorrings(text) int? 10", |args, _| {
        Ok((polygon_rings(args)?.1.len() as i64 - 1).into())
    }),
    function("st_exteriorring(text) geometry?", |args, _| nth_part(polygon_rings(args)?, 1)),
    function("st_interiorringn(text, text) geometry?", |args, _| match args.int(1)? {
        position @ 1.. => nth_part(polygon_rings(args)?, position + 1),
        _ => Err(NullOrError::Null),
    }),
    function("st_area(text) double?", |args, _| {
        let geom = geometry_arg(args, 0)?;
        match geom.shape {
            Shape::Polygon(_) | Shape::MultiPolygon(_) => Ok(geom.area()?.into()),
            shape => Err(unexpected_type_error("POLYGON/MULTIPOLYGON", &shape, args).into()),
        }
    }),
    function("st_length(text[, text]) double?", |args, _| {
        let geom = geometry_arg(args, 0)?;
        convert_length(args, 1, &geom, geom.length()?)
    }),
    function("st_distance(text, text[, text]) double?", |args, _| {
        let (one, other) = geometry_pair(args)?;
        convert_length(args, 2, &one, one.distance(&other, args.name())?)
    }),
    function("st_distance_sphere(text, text[, text]) double?", |args, _| {
        let (one, other) = geometry_pair(args)?;
        let radius = match SpatialReferenceSystem::from_srid(one.srid)?.ellipsoid {
            _ if args.len() > 2 => args.double(2)?,
            Some(globe) => globe.mean_radius(),
            None => 6_370_986.0,
        };
        if radius <= 0.0 {
            return Err(SqlError::nonpositive_radius(args.name()).into());
        }
        Ok(sphere_distance(&one, &other, radius, args.name())?.into())
    }),
    function("st_buffer(text, text) geometry?", |args, _| {
        Ok(geometry_value(&geometry_arg(args, 0)?.buffer(args.double(1)?, args.name())?))
    }),
    function("st_centroid(text) geometry?", |args, _| {
        geometry_arg(args, 0)?
            .centroid(args.name())?
            .map(|centre| geometry_value(&centre))
            .ok_or(NullOrError::Null)
    }),
    function("st_convexhull(text) geometry?", |args, _| map_shape(args, |shape| convex_hull(&shape))),
    function("st_envelope(text) geometry?", |args, _| map_shape(args, |it| envelope(&it).unwrap_or(it))),
    function("st_makeenvelope(text, text) geometry?", |args, _| {
        let (one, other) = geometry_pair(args)?;
        one.require_cartesian(args.name())?;
        let corners = build_from_parts(Kind::MultiPoint, vec![one.shape, other.shape])
            .ok_or_else(|| invalid_gis_data_error(args.name()))?;
        shape_result(one.srid, envelope(&corners).ok_or(NullOrError::Null)?)
    }),
    function("st_simplify(text, text) geometry?", |args, _| {
        let distance = args.double(1)?;
        if distance <= 0.0 {
            return Err(SqlError::wrong_arguments(args.name()).into());
        }
        map_shape(args, |shape| simplify(&shape, distance))
    }),
    function("st_swapxy(text) geometry?", |args, _| Ok(geometry_value(&geometry_arg(args, 0)?.swap_xy()))),
    function("st_union(text, text) geometry?", |args, _| set_operation(args, Merge::Union)),
    function("st_intersection(text, text) geometry?", |args, _| set_operation(args, Merge::Intersection)),
    function("st_difference(text, text) geometry?", |args, _| set_operation(args, Merge::Difference)),
    function("st_symdifference(text, text) geometry?", |args, _| set_operation(args, Merge::Xor)),
    function("st_isempty(text) int? 10", |args, _| Ok(is_empty(&geometry_arg(args, 0)?.shape).into())),
    function("st_isvalid(text) int? 10", |args, _| Ok(geometry_arg(args, 0)?.is_valid(args.name())?.into())),
    function("st_contains mbrcontains(text, text) int? 10", |args, _| {
        eval_spatial_relation_of_args(args, SpatialRelation::Contains)
    }),
    function("st_within mbrwithin(text, text) int? 10", |args, _| {
        eval_inverse_spatial_relation(args, SpatialRelation::Contains)
    }),
    function("st_intersects mbrintersects(text, text) int? 10", |args, _| {
        eval_spatial_relation_of_args(args, SpatialRelation::Intersects)
    }),
    function("st_disjoint mbrdisjoint(text, text) int? 10", |args, _| {
        eval_spatial_relation_of_args(args, SpatialRelation::Disjoint)
    }),
    function("st_equals mbrequals(text, text) int? 10", |args, _| {
        eval_spatial_relation_of_args(args, SpatialRelation::Equals)
    }),
    function("st_touches mbrtouches(text, text) int? 10", |args, _| {
        eval_spatial_relation_of_args(args, SpatialRelation::Touches)
    }),
    function("st_crosses(text, text) int? 10", |args, _| {
        let (one, other) = geometry_pair(args)?;
        // ST_Crosses is undefined if the first geometry is a polygon or the second is a point.
        match (dimension(&one.shape), dimension(&other.shape)) {
            (2, _) | (_, 0) => Err(NullOrError::Null),
            _ => eval_spatial_relation(args, SpatialRelation::Crosses, &one, &other),
        }
    }),
    function("st_overlaps mbroverlaps(text, text) int? 10", |args, _| {
        eval_spatial_relation_of_args(args, SpatialRelation::Overlaps)
    }),
    function("mbrcovers(text, text) int? 10", |args, _| {
        eval_spatial_relation_of_args(args, SpatialRelation::Covers)
    }),
    function("mbrcoveredby(text, text) int? 10", |args, _| {
        eval_inverse_spatial_relation(args, SpatialRelation::Covers)
    }),
];

/// Implements `ST_GeoHash(longitude, latitude, length)` and `ST_GeoHash(point, length)`.
fn geohash(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    const DIGITS: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
    let position = if args.len() == 2 { geohash_point(args)? } else { [args.double(0)?, args.double(1)?] };
    let length = args.int(args.len() - 1)?;
    let mut cell = [(-180.0, 180.0), (-90.0, 90.0)];
    let is_inside = |axis: usize| (cell[axis].0..=cell[axis].1).contains(&position[axis]);
    let checks = [
        ("longitude", is_inside(0)),
        ("latitude", is_inside(1)),
        ("max geohash length", (1..=100).contains(&length)),
    ];
    if let Some((name, _)) = checks.iter().find(|(_, is_valid)| !is_valid) {
        return Err(SqlError::new(
            ER_DATA_OUT_OF_RANGE,
            format!("{name} value is out of range in 'st_geohash'"),
        )
        .into());
    }
    let middle = |(low, high): (f64, f64)| f64::midpoint(low, high);
    let mut hash = String::new();
    for first_bit in (0..length as usize).map(|digit| digit * 5) {
        let mut digit = 0;
        // Each bit halves the cell, alternately in longitude and latitude.
        for axis in (first_bit..first_bit + 5).map(|bit| bit % 2) {
            let (half, (low, high)) = (middle(cell[axis]), cell[axis]);
            let is_upper = position[axis] >= half;
            cell[axis] = if is_upper { (half, high) } else { (low, half) };
            digit = digit * 2 + usize::from(is_upper);
        }
        hash.push(DIGITS[digit].into());
        // A shorter hash suffices if it decodes to the exact position.
        if cell.map(middle) == position {
            break;
        }
    }
    Ok(hash.into())
}

/// Returns the longitude and latitude of the point that is the first argument.
fn geohash_point(args: &Args<'_>) -> FunctionResult<[f64; 2]> {
    let wrong_type = || {
        SqlError::new(ER_INCORRECT_TYPE, "Incorrect type for argument point in function st_geohash.").into()
    };
    if !matches!(args.get(0), Cell::Null | Cell::Bytes(_)) {
        return Err(wrong_type());
    }
    let Geometry { srid, shape: Shape::Point(point) } = geometry_arg(args, 0)? else {
        return Err(wrong_type());
    };
    match srid {
        0 | 4326 => Ok([point.0.x, point.0.y]),
        _ => Err(SqlError::new(
            ER_ONLY_IMPLEMENTED_FOR_SRID_0_AND_4326,
            "Function st_geohash is only defined for SRID 0 and SRID 4326.",
        )
        .into()),
    }
}

fn geometry_value(geom: &Geometry) -> Value {
    Value::Bytes(geom.to_bytes())
}

fn shape_result(srid: u32, shape: Shape) -> FunctionResult {
    Ok(geometry_value(&Geometry { srid, shape }))
}

fn geometry_arg(args: &Args<'_>, at: usize) -> FunctionResult<Geometry> {
    let found = match args.get(at) {
        Cell::Null => return Err(NullOrError::Null),
        Cell::Bytes(data) => Geometry::from_bytes(data),
        _ => None,
    };
    Ok(found.ok_or_else(|| invalid_gis_data_error(args.name()))?)
}

/// Returns the first two arguments, which must have the same SRID.
fn geometry_pair(args: &Args<'_>) -> FunctionResult<(Geometry, Geometry)> {
    let (one, other) = (geometry_arg(args, 0)?, geometry_arg(args, 1)?);
    if one.srid != other.srid {
        return Err(SqlError::gis_different_srids(args.name(), one.srid, other.srid).into());
    }
    Ok((one, other))
}

fn unexpected_type_error(expected: &str, shape: &Shape, args: &Args<'_>) -> SqlError {
    SqlError::unexpected_geometry_type(expected, geometry_kind(shape).display_name(), args.name())
}

fn srid(args: &Args<'_>, index: usize) -> FunctionResult<u32> {
    let out_of_range =
        || SqlError::new(ER_DATA_OUT_OF_RANGE, format!("SRID value is out of range in '{}'", args.name()));
    Ok(u32::try_from(args.int(index)?).map_err(|_| out_of_range())?)
}

fn axis_order_arg(args: &Args<'_>, at: usize) -> FunctionResult<AxisOrder> {
    if args.len() > at {
        Ok(AxisOrder::parse_options(&args.text(at)?, args.name())?)
    } else {
        Ok(AxisOrder::default())
    }
}

/// Implements constructors such as LINESTRING() and POLYGON(), which build a geometry of that type from their
/// arguments.
fn construct_geometry(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    args.check_memory_limit(args.string_lengths().sum())?;
    let mut all = Vec::new();
    for at in 0..args.len() {
        let (Cell::Null | Cell::Bytes(_)) = args.get(at) else {
            let text = format!("Illegal non geometric '{}' value found during parsing", args.text(at)?);
            return Err(SqlError::new(ER_ILLEGAL_VALUE_FOR_TYPE, text).into());
        };
        all.push(geometry_arg(args, at)?.shape);
    }
    let kind = Kind::from_name(args.name()).unwrap_or(Kind::Any);
    shape_result(0, build_from_parts(kind, all).ok_or_else(|| invalid_gis_data_error(args.name()))?)
}

/// Parses a WKT or WKB argument and checks that it has the type that the function expects.
fn parse_geometry_arg(
    args: &Args<'_>,
    expected: &str,
    read: impl FnOnce(u32, AxisOrder) -> SqlResult<Geometry>,
) -> FunctionResult {
    let srid = if args.len() > 1 { srid(args, 1)? } else { 0 };
    let found = read(srid, axis_order_arg(args, 2)?)?;
    let kind = match args.name().trim_start_matches("st_").split("from").next().unwrap_or_default() {
        "line" => Kind::LineString,
        "poly" => Kind::Polygon,
        "mpoint" => Kind::MultiPoint,
        "mline" => Kind::MultiLineString,
        "mpoly" => Kind::MultiPolygon,
        "geomcoll" => Kind::Collection,
        kind => Kind::from_name(kind).unwrap_or(Kind::Any),
    };
    match kind == Kind::Any || geometry_kind(&found.shape) == kind {
        true => Ok(geometry_value(&found)),
        false => Err(unexpected_type_error(expected, &found.shape, args).into()),
    }
}

/// Gets or sets a point's coordinate. If `degrees` is set, the spatial reference system must be geographic.
/// `second` selects that system's second axis instead of its first.
fn coordinate(args: &Args<'_>, degrees: bool, second: bool) -> FunctionResult {
    let mut geom = geometry_arg(args, 0)?;
    let globe = geom.reference_system()?.ellipsoid.is_some();
    if degrees && !globe {
        return Err(SqlError::srs_not_geographic(args.name(), geom.srid).into());
    }
    let Shape::Point(point) = &mut geom.shape else {
        return Err(unexpected_type_error("POINT", &geom.shape, args).into());
    };
    // In a geographic spatial reference system, the first axis is latitude, which is stored as y.
    let coordinate = if globe == second { &mut point.0.x } else { &mut point.0.y };
    if args.len() < 2 {
        return Ok((*coordinate).into());
    }
    *coordinate = args.double(1)?;
    geom.check_coordinates(args.name())?;
    Ok(geometry_value(&geom))
}

fn dimension(shape: &Shape) -> i64 {
    match geometry_kind(shape) {
        Kind::Point | Kind::MultiPoint | Kind::Any => 0,
        Kind::LineString | Kind::MultiLineString => 1,
        Kind::Polygon | Kind::MultiPolygon => 2,
        Kind::Collection => parts(shape.clone()).iter().map(dimension).max().unwrap_or(0),
    }
}

/// A geometry's SRID and its components.
type GeometryParts = (u32, Vec<Shape>);

/// Returns the points of a linestring argument, or NULL for any other type.
fn linestring_points(args: &Args<'_>) -> FunctionResult<GeometryParts> {
    let Geometry { srid, shape: Shape::LineString(line) } = geometry_arg(args, 0)? else {
        return Err(NullOrError::Null);
    };
    Ok((srid, line.into_points().into_iter().map(Shape::Point).collect()))
}

/// Returns the rings of a polygon argument, exterior first, or NULL for any other type.
fn polygon_rings(args: &Args<'_>) -> FunctionResult<GeometryParts> {
    let Geometry { srid, shape: Shape::Polygon(area) } = geometry_arg(args, 0)? else {
        return Err(NullOrError::Null);
    };
    let (outer, inner) = area.into_inner();
    Ok((srid, std::iter::once(outer).chain(inner).map(Shape::LineString).collect()))
}

/// Returns the members of a collection argument, or NULL for any other type.
fn collection_members(args: &Args<'_>) -> FunctionResult<GeometryParts> {
    let geom = geometry_arg(args, 0)?;
    match geometry_kind(&geom.shape) {
        Kind::Point | Kind::LineString | Kind::Polygon => Err(NullOrError::Null),
        _ => Ok((geom.srid, parts(geom.shape))),
    }
}

/// Returns the component of a geometry (a point, ring or member) at a 1-based position.
fn nth_part((srid, mut parts): GeometryParts, position: i64) -> FunctionResult {
    match usize::try_from(position) {
        Ok(position) if (1..=parts.len()).contains(&position) => {
            shape_result(srid, parts.swap_remove(position - 1))
        }
        _ => Err(NullOrError::Null),
    }
}

fn map_shape(args: &Args<'_>, change: impl FnOnce(Shape) -> Shape) -> FunctionResult {
    let geom = geometry_arg(args, 0)?;
    geom.require_cartesian(args.name())?;
    shape_result(geom.srid, change(geom.shape))
}

/// Converts a length in metres to the unit named by an optional argument.
fn convert_length(args: &Args<'_>, at: usize, geom: &Geometry, length: Option<f64>) -> FunctionResult {
    let length = length.ok_or(NullOrError::Null)?;
    if args.len() <= at {
        return Ok(length.into());
    }
    let unit = args.text(at)?;
    if geom.srid == 0 {
        return Err(SqlError::geometry_in_unknown_length_unit(args.name(), &unit).into());
    }
    Ok((length / metres_per_unit(&unit)?).into())
}

fn set_operation(args: &Args<'_>, how: Merge) -> FunctionResult {
    let (one, other) = geometry_pair(args)?;
    shape_result(one.srid, one.apply_set_operation(how, &other, args.name())?)
}

/// Tests a spatial relation between two geometries or, for `mbr…` functions, between their bounding
/// rectangles.
fn eval_spatial_relation_of_args(args: &Args<'_>, relation: SpatialRelation) -> FunctionResult {
    let (one, other) = geometry_pair(args)?;
    eval_spatial_relation(args, relation, &one, &other)
}

/// Tests a spatial relation between two geometries, with the two arguments swapped.
fn eval_inverse_spatial_relation(args: &Args<'_>, relation: SpatialRelation) -> FunctionResult {
    let (one, other) = geometry_pair(args)?;
    eval_spatial_relation(args, relation, &other, &one)
}

fn eval_spatial_relation(
    args: &Args<'_>,
    relation: SpatialRelation,
    one: &Geometry,
    other: &Geometry,
) -> FunctionResult {
    let found = match args.name().starts_with("mbr") {
        true => one.has_box_relation(relation, other, args.name())?,
        false => one.has_relation(relation, other, args.name())?,
    };
    Ok(found.ok_or(NullOrError::Null)?.into())
}
