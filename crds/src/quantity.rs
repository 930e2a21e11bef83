//! Parses Kubernetes resource quantities, such as `10Gi`.

/// Converts a quantity to base units, such as bytes, rounding up. Returns `None` if it is invalid or uses a
/// notation that is uncommon for memory and volumes.
pub fn parse_quantity(quantity: &str) -> Option<u128> {
    let split = quantity.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(quantity.len());
    let (number, unit) = quantity.split_at(split);
    let unit: u128 = match unit {
        "" => 1,
        "k" => 1000,
        "M" => 1000_u128.pow(2),
        "G" => 1000_u128.pow(3),
        "T" => 1000_u128.pow(4),
        "P" => 1000_u128.pow(5),
        "Ki" => 1 << 10,
        "Mi" => 1 << 20,
        "Gi" => 1 << 30,
        "Ti" => 1 << 40,
        "Pi" => 1 << 50,
        _ => return None,
    };
    let (integer, fraction) = number.split_once('.').unwrap_or((number, ""));
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let number: u128 = format!("{integer}{fraction}").parse().ok()?;
    Some(number.checked_mul(unit)?.div_ceil(scale))
}

#[cfg(test)]
mod tests {
    use super::parse_quantity;

    #[test]
    fn quantities_are_parsed_in_common_units() {
        let amounts = ["10Gi", "1.5Ki", "2G", "1073741824", "0.5", "x", "", "1e3"].map(parse_quantity);
        let gibibyte = Some(1 << 30);
        assert_eq!(
            amounts,
            [Some(10 << 30), Some(1536), Some(2_000_000_000), gibibyte, Some(1), None, None, None]
        );
    }
}
