//! Spatial reference systems. Only a few are supported: the Cartesian plane, common ellipsoids, and
//! projections in metres.

use geo::{Coord, Distance, Point};
use node_sql_types::error::{SqlError, SqlResult};

/// The ellipsoid of a geographic SRS, whose coordinates are in degrees.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Ellipsoid {
    /// The equatorial radius in metres.
    semi_major_axis: f64,
    flattening: f64,
}

impl Ellipsoid {
    /// Returns the mean of the three semi-axes in metres, used as the radius of the approximating sphere.
    #[must_use]
    pub fn mean_radius(&self) -> f64 {
        self.semi_major_axis * (1.0 - self.flattening / 3.0)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct SpatialReferenceSystem {
    pub srid: u32,
    pub name: String,
    pub ellipsoid: Option<Ellipsoid>,
}

const GRS80: Ellipsoid = Ellipsoid { semi_major_axis: 6_378_137.0, flattening: 1.0 / 298.257_222_101 };
const WGS84: Ellipsoid = Ellipsoid { semi_major_axis: 6_378_137.0, flattening: 1.0 / 298.257_223_563 };

/// The supported spatial reference systems by SRID, except for the UTM zones, which are computed from their
/// SRID.
const NAMED_SYSTEMS: &[(u32, &str, Option<Ellipsoid>)] = &[
    (0, "", None),
    (2056, "CH1903+ / LV95", None),
    (2154, "RGF93 / Lambert-93", None),
    (3035, "ETRS89-extended / LAEA Europe", None),
    (3395, "WGS 84 / World Mercator", None),
    (3857, "WGS 84 / Pseudo-Mercator", None),
    (4258, "ETRS89", Some(GRS80)),
    (4269, "NAD83", Some(GRS80)),
    (4326, "WGS 84", Some(WGS84)),
    (21781, "CH1903 / LV03", None),
    (27700, "OSGB 1936 / British National Grid", None),
    (28992, "Amersfoort / RD New", None),
    (31370, "Belge 1972 / Belgian Lambert 72", None),
];

impl SpatialReferenceSystem {
    /// Looks up a spatial reference system by SRID.
    ///
    /// # Errors
    ///
    /// Error 3548 for an unknown SRID.
    pub fn from_srid(srid: u32) -> SqlResult<Self> {
        let zone = |system: &str, first: u32, side: &str| {
            Some((format!("{system} / UTM zone {}{side}", srid - first), None))
        };
        let named = || NAMED_SYSTEMS.iter().find(|(known, ..)| *known == srid);
        let found = match srid {
            25828..=25838 => zone("ETRS89", 25800, "N"),
            32601..=32660 => zone("WGS 84", 32600, "N"),
            32701..=32760 => zone("WGS 84", 32700, "S"),
            _ => named().map(|(_, name, ellipsoid)| ((*name).to_owned(), *ellipsoid)),
        };
        let missing =
            || SqlError::new(3548, format!("There's no spatial reference system with SRID {srid}."));
        found.map(|(name, ellipsoid)| Self { srid, name, ellipsoid }).ok_or_else(missing)
    }

    /// Returns all supported spatial reference systems except the UTM zones.
    pub fn all() -> impl Iterator<Item = Self> {
        NAMED_SYSTEMS.iter().map(|(srid, name, ellipsoid)| Self {
            srid: *srid,
            name: (*name).to_owned(),
            ellipsoid: *ellipsoid,
        })
    }
}

/// Fails if the latitude or longitude is out of range.
pub(crate) fn check_geographic_range(at: Coord, function: &str) -> SqlResult<()> {
    if !(-90.0..=90.0).contains(&at.y) {
        let text = format!(
            "Latitude {:.6} is out of range in function {function}. It must be within [-90.000000, 90.000000].",
            at.y
        );
        return Err(SqlError::new(3617, text));
    }
    if !(at.x > -180.0 && at.x <= 180.0) {
        let text = format!(
            "Longitude {:.6} is out of range in function {function}. It must be within (-180.000000, 180.000000].",
            at.x
        );
        return Err(SqlError::new(3616, text));
    }
    Ok(())
}

impl Distance<f64, Point, Point> for Ellipsoid {
    /// Returns the distance between two points on the ellipsoid, using Andoyer's formula as MySQL does.
    fn distance(&self, one: Point, other: Point) -> f64 {
        let [(x1, y1), (x2, y2)] = [one, other].map(|at| (at.x().to_radians(), at.y().to_radians()));
        let ((sin1, cos1), (sin2, cos2)) = (y1.sin_cos(), y2.sin_cos());
        let cos = (sin1 * sin2 + cos1 * cos2 * (x1 - x2).cos()).clamp(-1.0, 1.0);
        let angle = cos.acos();
        let three_sines = 3.0 * angle.sin();
        let part = |above: f64, below: f64| if below == 0.0 { 0.0 } else { above / below };
        let apart = part(angle + three_sines, 1.0 - cos) * (sin1 - sin2).powi(2);
        let along = part(angle - three_sines, 1.0 + cos) * (sin1 + sin2).powi(2);
        self.semi_major_axis * (angle - self.flattening / 4.0 * (apart + along))
    }
}

/// Returns the length of a named unit in metres.
///
/// # Errors
///
/// Error 3902 for an unknown unit.
pub fn metres_per_unit(name: &str) -> SqlResult<f64> {
    const UNITS: [(&str, f64); 9] = [
        ("metre", 1.0),
        ("millimetre", 0.001),
        ("centimetre", 0.01),
        ("kilometre", 1000.0),
        ("foot", 0.3048),
        ("yard", 0.9144),
        ("US survey foot", 0.304_800_609_601_219_2),
        ("Statute mile", 1609.344),
        ("nautical mile", 1852.0),
    ];
    let found = UNITS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    let missing = || SqlError::new(3902, format!("There's no unit of measure named '{name}'."));
    found.map(|(_, length)| *length).ok_or_else(missing)
}
