//! Spatial reference systems. Only a few are supported: the Cartesian plane, common ellipsoids, and
//! projections in metres.

use crate::error::{SqlError, SqlResult};

/// The ellipsoid of a geographic SRS, whose coordinates are in degrees.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Ellipsoid {
    /// The equatorial radius in metres.
    pub semi_major_axis: f64,
    pub flattening: f64,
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
