use super::*;

fn geometry(text: &str, srid: u32) -> Geometry {
    Geometry::from_wkt(text, srid, AxisOrder::default(), "f").expect("well formed")
}

#[test]
fn wkt_and_wkb_round_trip() {
    for text in [
        "POINT(1.5 -2)",
        "LINESTRING(0 0,1e20 1)",
        "POLYGON((0 0,10 0,10 10,0 0),(1 1,2 1,2 2,1 1))",
        "MULTIPOINT((1 1),(2 2))",
        "MULTILINESTRING((0 0,1 1),(2 2,3 3))",
        "MULTIPOLYGON(((0 0,10 0,10 10,0 0)))",
        "GEOMETRYCOLLECTION(POINT(1 1),GEOMETRYCOLLECTION EMPTY)",
    ] {
        for srid in [0, 4326] {
            if srid == 4326 && text.contains("1e20") {
                continue;
            }
            let one = geometry(text, srid);
            assert_eq!(one.to_wkt(AxisOrder::default()).expect("a known system"), text);
            assert_eq!(Geometry::from_bytes(&one.to_bytes()), Some(one.clone()));
            assert_eq!(one.swap_xy().swap_xy(), one);
        }
    }
    assert_eq!(geometry("multipoint(1 1, 2 2)", 0), geometry("MULTIPOINT((1 1),(2 2))", 0));
}

#[test]
fn malformed_geometry_is_rejected_without_panicking() {
    for text in ["", "POINT", "POINT(1)", "POINT(1 2", "POINT(1 2) x", "LINESTRING(0 0)", "POINT(1 nan)"] {
        assert!(Geometry::from_wkt(text, 0, AxisOrder::default(), "f").is_err(), "{text}");
    }
    assert!(Geometry::from_wkt("POLYGON((0 0,1 0,1 1,0 1))", 0, AxisOrder::default(), "f").is_err());
    let whole = geometry("GEOMETRYCOLLECTION(POLYGON((0 0,1 0,1 1,0 0)),POINT(1 2))", 0).to_bytes();
    for end in 0..whole.len() {
        assert_eq!(Geometry::from_bytes(&whole[..end]), None, "{end}");
    }
    for bit in 0..whole.len() * 8 {
        let mut flipped = whole.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        // Corrupt bytes may decode to another geometry or fail, but must not panic.
        let _ = Geometry::from_bytes(&flipped);
    }
    let deep = "GEOMETRYCOLLECTION(".repeat(100_000);
    assert!(Geometry::from_wkt(&deep, 0, AxisOrder::default(), "f").is_err());
}
