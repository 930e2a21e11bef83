//! Coordinate ranges, distances and units in spatial reference systems.

use geo::{Coord, Distance, Point};
use node_error_codes::{ER_LATITUDE_OUT_OF_RANGE, ER_LONGITUDE_OUT_OF_RANGE, ER_UNIT_NOT_FOUND};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::spatial_reference::Ellipsoid;

/// Fails if the latitude or longitude is out of range.
pub(crate) fn check_geographic_range(at: Coord, function: &str) -> SqlResult<()> {
    if !(-90.0..=90.0).contains(&at.y) {
        let text = format!(
            "Latitude {:.6} is out of range in function {function}. It must be within [-90.000000, 90.000000].",
            at.y
        );
        return Err(SqlError::new(ER_LATITUDE_OUT_OF_RANGE, text));
    }
    if !(at.x > -180.0 && at.x <= 180.0) {
        let text = format!(
            "Longitude {:.6} is out of range in function {function}. It must be within (-180.000000, 180.000000].",
            at.x
        );
        return Err(SqlError::new(ER_LONGITUDE_OUT_OF_RANGE, text));
    }
    Ok(())
}

/// Measures distances on an ellipsoid.
pub(crate) struct Andoyer(pub(crate) Ellipsoid);

impl Distance<f64, Point, Point> for Andoyer {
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
        self.0.semi_major_axis * (angle - self.0.flattening / 4.0 * (apart + along))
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
    let missing = || SqlError::new(ER_UNIT_NOT_FOUND, format!("There's no unit of measure named '{name}'."));
    found.map(|(_, length)| *length).ok_or_else(missing)
}
