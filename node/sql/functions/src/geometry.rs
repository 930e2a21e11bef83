//! Functions of points, lines and areas: their arguments and errors. What they compute is in `node-sql-geometry`.

use node_sql_catalog::context::Context;
use node_sql_catalog::encoding::Cell;
use node_sql_geometry::{
    Axes, Geometry, Merge, Relation, Shape, System, envelope, holds, hull, invalid, is_empty, is_valid,
    kind_of, made_of, merged, parts, simplified, sphere_distance, unit_length,
};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{GeometryKind as Kind, Value};

use super::raw::{Args, Outcome, Stop};
use super::signature::{Function, function};

/// What MySQL has, by the names that it shows in errors.
pub(super) const FUNCTIONS: &[Function] = &[
    function("point(text, text) point?", |args, _| {
        shown(0, Shape::Point((args.double(0)?, args.double(1)?).into()))
    }),
    function("linestring(text, …) linestring?", made),
    function("polygon(text, …) polygon?", made),
    function("multipoint(text, …) multipoint?", made),
    function("multilinestring(text, …) multilinestring?", made),
    function("multipolygon(text, …) multipolygon?", made),
    function("geometrycollection geomcollection([text, …]) geomcollection?", made),
    function(
        "st_geomfromtext st_geometryfromtext st_pointfromtext st_linefromtext st_linestringfromtext st_polyfromtext \
     st_polygonfromtext st_mpointfromtext st_multipointfromtext st_mlinefromtext st_multilinestringfromtext \
     st_mpolyfromtext st_multipolygonfromtext st_geomcollfromtext st_geometrycollectionfromtext\
     (text[, text, text]) geometry?",
        |args, _| {
            let text = args.text(0)?;
            given(args, "WKT", |srid, axes| Geometry::of_text(&text, srid, axes, args.name()))
        },
    ),
    function(
        "st_geomfromwkb st_geometryfromwkb st_pointfromwkb st_linefromwkb st_linestringfromwkb st_polyfromwkb \
     st_polygonfromwkb(text[, text, text]) geometry?",
        |args, _| {
            let wkb = args.bytes(0)?;
            given(args, "WKB", |srid, axes| Geometry::of_binary(&wkb, srid, axes, args.name()))
        },
    ),
    function("st_geomfromgeojson(text[, text, text]) geometry?", |args, _| {
        let (document, srid) = (args.text(0)?, if args.len() > 2 { srid(args, 2)? } else { 4326 });
        Ok(bytes(&Geometry::of_document(&document, srid, args.name())?))
    }),
    function("st_astext st_aswkt(text[, text]) text?", |args, _| {
        Ok(geometry(args, 0)?.text(axes(args, 1)?)?.into())
    }),
    function("st_asbinary st_aswkb(text[, text]) blob?", |args, _| {
        Ok(Value::Bytes(geometry(args, 0)?.binary(axes(args, 1)?)?))
    }),
    function("st_asgeojson(text[, text, text]) json?", |args, _| {
        let of = geometry(args, 0)?;
        let digits = if args.len() > 1 { usize::try_from(args.int(1)?).unwrap_or(0) } else { usize::MAX };
        let options = if args.len() > 2 { args.int(2)? } else { 0 };
        Ok(of.document(digits.min(20), options).into())
    }),
    function("st_x(text[, text]) coordinate?", |args, _| coordinate(args, false, false)),
    function("st_y(text[, text]) coordinate?", |args, _| coordinate(args, false, true)),
    function("st_latitude(text[, text]) coordinate?", |args, _| coordinate(args, true, false)),
    function("st_longitude(text[, text]) coordinate?", |args, _| coordinate(args, true, true)),
    function("st_srid(text[, text]) srid? 10", |args, _| {
        let of = geometry(args, 0)?;
        if args.len() < 2 {
            return Ok(Value::Int(of.srid.into()));
        }
        let moved = Geometry { srid: srid(args, 1)?, ..of };
        moved.check(args.name())?;
        Ok(bytes(&moved))
    }),
    function("st_geometrytype(text) text? 15", |args, _| {
        Ok(kind_of(&geometry(args, 0)?.shape).shown().into())
    }),
    function("st_dimension(text) int? 10", |args, _| Ok(dimension(&geometry(args, 0)?.shape).into())),
    function("st_numpoints(text) int? 10", |args, _| Ok((line(args)?.1.len() as i64).into())),
    function("st_startpoint(text) geometry?", |args, _| nth(line(args)?, 1)),
    function("st_endpoint(text) geometry?", |args, _| {
        let line = line(args)?;
        let last = line.1.len() as i64;
        nth(line, last)
    }),
    function("st_pointn(text, text) geometry?", |args, _| nth(line(args)?, args.int(1)?)),
    function("st_isclosed(text) int? 10", |args, _| {
        let (_, points) = line(args)?;
        Ok((points.first() == points.last()).into())
    }),
    function("st_numgeometries(text) int? 10", |args, _| Ok((collection(args)?.1.len() as i64).into())),
    function("st_geometryn(text, text) geometry?", |args, _| nth(collection(args)?, args.int(1)?)),
    function("st_numinteriorring st_numinteriorrings(text) int? 10", |args, _| {
        Ok((rings(args)?.1.len() as i64 - 1).into())
    }),
    function("st_exteriorring(text) geometry?", |args, _| nth(rings(args)?, 1)),
    function("st_interiorringn(text, text) geometry?", |args, _| match args.int(1)? {
        place @ 1.. => nth(rings(args)?, place + 1),
        _ => Err(Stop::Null),
    }),
    function("st_area(text) double?", |args, _| {
        let of = geometry(args, 0)?;
        match of.shape {
            Shape::Polygon(_) | Shape::MultiPolygon(_) => Ok(of.area()?.into()),
            shape => Err(unexpected("POLYGON/MULTIPOLYGON", &shape, args).into()),
        }
    }),
    function("st_length(text[, text]) double?", |args, _| {
        let of = geometry(args, 0)?;
        in_unit(args, 1, &of, of.length()?)
    }),
    function("st_distance(text, text[, text]) double?", |args, _| {
        let (one, other) = both(args)?;
        in_unit(args, 2, &one, one.distance(&other, args.name())?)
    }),
    function("st_distance_sphere(text, text[, text]) double?", |args, _| {
        let (one, other) = both(args)?;
        let radius = match System::of(one.srid)?.globe {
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
        Ok(bytes(&geometry(args, 0)?.buffer(args.double(1)?, args.name())?))
    }),
    function("st_centroid(text) geometry?", |args, _| {
        geometry(args, 0)?.centre(args.name())?.map(|centre| bytes(&centre)).ok_or(Stop::Null)
    }),
    function("st_convexhull(text) geometry?", |args, _| changed(args, |shape| hull(&shape))),
    function("st_envelope(text) geometry?", |args, _| changed(args, |it| envelope(&it).unwrap_or(it))),
    function("st_makeenvelope(text, text) geometry?", |args, _| {
        let (one, other) = both(args)?;
        let corners =
            made_of(Kind::MultiPoint, vec![one.shape, other.shape]).ok_or_else(|| invalid(args.name()))?;
        shown(one.srid, envelope(&corners).ok_or(Stop::Null)?)
    }),
    function("st_simplify(text, text) geometry?", |args, _| {
        let distance = args.double(1)?;
        if distance <= 0.0 {
            return Err(SqlError::wrong_arguments(args.name()).into());
        }
        changed(args, |shape| simplified(&shape, distance))
    }),
    function("st_swapxy(text) geometry?", |args, _| Ok(bytes(&geometry(args, 0)?.swapped()))),
    function("st_union(text, text) geometry?", |args, _| merge(args, Merge::Union)),
    function("st_intersection(text, text) geometry?", |args, _| merge(args, Merge::Intersection)),
    function("st_difference(text, text) geometry?", |args, _| merge(args, Merge::Difference)),
    function("st_symdifference(text, text) geometry?", |args, _| merge(args, Merge::Xor)),
    function("st_isempty(text) int? 10", |args, _| Ok(is_empty(&geometry(args, 0)?.shape).into())),
    function("st_isvalid(text) int? 10", |args, _| Ok(is_valid(&geometry(args, 0)?.shape).into())),
    function("st_contains mbrcontains(text, text) int? 10", |args, _| relation(args, Relation::Contains)),
    function("st_within mbrwithin(text, text) int? 10", |args, _| turned(args, Relation::Contains)),
    function("st_intersects mbrintersects(text, text) int? 10", |args, _| {
        relation(args, Relation::Intersects)
    }),
    function("st_disjoint mbrdisjoint(text, text) int? 10", |args, _| relation(args, Relation::Disjoint)),
    function("st_equals mbrequals(text, text) int? 10", |args, _| relation(args, Relation::Equals)),
    function("st_touches mbrtouches(text, text) int? 10", |args, _| relation(args, Relation::Touches)),
    function("st_crosses(text, text) int? 10", |args, _| {
        let (one, other) = both(args)?;
        // Nothing crosses an area but what leaves it, and a point crosses nothing.
        match (dimension(&one.shape), dimension(&other.shape)) {
            (2, _) | (_, 0) => Err(Stop::Null),
            _ => lie(args, Relation::Crosses, one.shape, other.shape),
        }
    }),
    function("st_overlaps mbroverlaps(text, text) int? 10", |args, _| relation(args, Relation::Overlaps)),
    function("mbrcovers(text, text) int? 10", |args, _| relation(args, Relation::Covers)),
    function("mbrcoveredby(text, text) int? 10", |args, _| turned(args, Relation::Covers)),
];

fn bytes(geometry: &Geometry) -> Value {
    Value::Bytes(geometry.bytes())
}

fn shown(srid: u32, shape: Shape) -> Outcome {
    Ok(bytes(&Geometry { srid, shape }))
}

fn geometry(args: &Args<'_>, at: usize) -> Outcome<Geometry> {
    let found = match args.get(at) {
        Cell::Null => return Err(Stop::Null),
        Cell::Bytes(bytes) => Geometry::of_bytes(bytes),
        _ => None,
    };
    Ok(found.ok_or_else(|| invalid(args.name()))?)
}

/// The first two arguments, of one reference system.
fn both(args: &Args<'_>) -> Outcome<(Geometry, Geometry)> {
    let (one, other) = (geometry(args, 0)?, geometry(args, 1)?);
    if one.srid != other.srid {
        return Err(SqlError::gis_different_srids(args.name(), one.srid, other.srid).into());
    }
    Ok((one, other))
}

fn unexpected(what: &str, shape: &Shape, args: &Args<'_>) -> SqlError {
    SqlError::unexpected_geometry_type(what, kind_of(shape).shown(), args.name())
}

fn srid(args: &Args<'_>, at: usize) -> Outcome<u32> {
    let out_of_range = || SqlError::new(1690, format!("SRID value is out of range in '{}'", args.name()));
    Ok(u32::try_from(args.int(at)?).map_err(|_| out_of_range())?)
}

fn axes(args: &Args<'_>, at: usize) -> Outcome<Axes> {
    if args.len() > at { Ok(Axes::of_options(&args.text(at)?, args.name())?) } else { Ok(Axes::default()) }
}

/// The geometry that the function is called after, made of the arguments.
fn made(args: &Args<'_>, _: &Context) -> Outcome {
    args.fits_in_memory(args.lengths().sum())?;
    let mut all = Vec::new();
    for at in 0..args.len() {
        let (Cell::Null | Cell::Bytes(_)) = args.get(at) else {
            let text = format!("Illegal non geometric '{}' value found during parsing", args.text(at)?);
            return Err(SqlError::new(1367, text).into());
        };
        all.push(geometry(args, at)?.shape);
    }
    let kind = Kind::named(args.name()).unwrap_or(Kind::Any);
    shown(0, made_of(kind, all).ok_or_else(|| invalid(args.name()))?)
}

/// What a client's text or WKB says, if it is of the kind that the function is for.
fn given(args: &Args<'_>, what: &str, read: impl FnOnce(u32, Axes) -> SqlResult<Geometry>) -> Outcome {
    let srid = if args.len() > 1 { srid(args, 1)? } else { 0 };
    let found = read(srid, axes(args, 2)?)?;
    let kind = match args.name().trim_start_matches("st_").split("from").next().unwrap_or_default() {
        "line" => Kind::LineString,
        "poly" => Kind::Polygon,
        "mpoint" => Kind::MultiPoint,
        "mline" => Kind::MultiLineString,
        "mpoly" => Kind::MultiPolygon,
        "geomcoll" => Kind::Collection,
        kind => Kind::named(kind).unwrap_or(Kind::Any),
    };
    match kind == Kind::Any || kind_of(&found.shape) == kind {
        true => Ok(bytes(&found)),
        false => Err(unexpected(what, &found.shape, args).into()),
    }
}

/// A coordinate of a point, or the point with another one; `degrees`: on a globe only; `second`: in the order of its system.
fn coordinate(args: &Args<'_>, degrees: bool, second: bool) -> Outcome {
    let mut of = geometry(args, 0)?;
    let globe = of.system()?.globe.is_some();
    if degrees && !globe {
        return Err(SqlError::srs_not_geographic(args.name(), of.srid).into());
    }
    let Shape::Point(point) = &mut of.shape else { return Err(unexpected("POINT", &of.shape, args).into()) };
    // The latitude comes first, and is y.
    let coordinate = if globe == second { &mut point.0.x } else { &mut point.0.y };
    if args.len() < 2 {
        return Ok((*coordinate).into());
    }
    *coordinate = args.double(1)?;
    of.check(args.name())?;
    Ok(bytes(&of))
}

fn dimension(shape: &Shape) -> i64 {
    match kind_of(shape) {
        Kind::Point | Kind::MultiPoint | Kind::Any => 0,
        Kind::LineString | Kind::MultiLineString => 1,
        Kind::Polygon | Kind::MultiPolygon => 2,
        Kind::Collection => parts(shape.clone()).iter().map(dimension).max().unwrap_or(0),
    }
}

/// Parts of a geometry, with its SRID.
type Parts = (u32, Vec<Shape>);

/// The points of a line; NULL for anything else.
fn line(args: &Args<'_>) -> Outcome<Parts> {
    let Geometry { srid, shape: Shape::LineString(line) } = geometry(args, 0)? else {
        return Err(Stop::Null);
    };
    Ok((srid, line.into_points().into_iter().map(Shape::Point).collect()))
}

/// The borders of an area, the outer one first; NULL for anything else.
fn rings(args: &Args<'_>) -> Outcome<Parts> {
    let Geometry { srid, shape: Shape::Polygon(area) } = geometry(args, 0)? else { return Err(Stop::Null) };
    let (outer, inner) = area.into_inner();
    Ok((srid, std::iter::once(outer).chain(inner).map(Shape::LineString).collect()))
}

/// The members of a collection; NULL for what is none.
fn collection(args: &Args<'_>) -> Outcome<Parts> {
    let of = geometry(args, 0)?;
    match kind_of(&of.shape) {
        Kind::Point | Kind::LineString | Kind::Polygon => Err(Stop::Null),
        _ => Ok((of.srid, parts(of.shape))),
    }
}

/// One of them, counted from 1.
fn nth((srid, mut parts): Parts, place: i64) -> Outcome {
    match usize::try_from(place) {
        Ok(place) if (1..=parts.len()).contains(&place) => shown(srid, parts.swap_remove(place - 1)),
        _ => Err(Stop::Null),
    }
}

fn changed(args: &Args<'_>, change: impl FnOnce(Shape) -> Shape) -> Outcome {
    let of = geometry(args, 0)?;
    shown(of.srid, change(of.shape))
}

/// Metres in the unit that an argument names.
fn in_unit(args: &Args<'_>, at: usize, of: &Geometry, length: Option<f64>) -> Outcome {
    let length = length.ok_or(Stop::Null)?;
    if args.len() <= at {
        return Ok(length.into());
    }
    let unit = args.text(at)?;
    if of.srid == 0 {
        return Err(SqlError::geometry_in_unknown_length_unit(args.name(), &unit).into());
    }
    Ok((length / unit_length(&unit)?).into())
}

fn merge(args: &Args<'_>, how: Merge) -> Outcome {
    let (one, other) = both(args)?;
    let missing = || SqlError::unsupported(format!("{} of anything but areas", args.name()));
    shown(one.srid, merged(how, &one.shape, &other.shape).ok_or_else(missing)?)
}

/// Whether two geometries, or with `mbr…` the rectangles around them, lie so to each other.
fn relation(args: &Args<'_>, relation: Relation) -> Outcome {
    let (one, other) = both(args)?;
    lie(args, relation, one.shape, other.shape)
}

/// The same of the second and the first.
fn turned(args: &Args<'_>, relation: Relation) -> Outcome {
    let (one, other) = both(args)?;
    lie(args, relation, other.shape, one.shape)
}

fn lie(args: &Args<'_>, relation: Relation, one: Shape, other: Shape) -> Outcome {
    let found = match args.name().starts_with("mbr") {
        true => envelope(&one).zip(envelope(&other)).and_then(|(one, other)| holds(relation, &one, &other)),
        false => holds(relation, &one, &other),
    };
    Ok(found.ok_or(Stop::Null)?.into())
}
