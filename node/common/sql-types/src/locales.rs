//! Month and day names for the locales of `lc_time_names`.

use std::sync::LazyLock;

/// A locale's month names, starting with January, and day names, starting with Monday.
pub struct LocaleNames {
    locales: Vec<&'static str>,
    pub months: Vec<&'static str>,
    pub short_months: Vec<&'static str>,
    pub days: Vec<&'static str>,
    pub short_days: Vec<&'static str>,
}

/// Parsed from `locales.txt`, where each line has locale codes and the four name lists. `en_US` comes first.
static LOCALES: LazyLock<Vec<LocaleNames>> = LazyLock::new(|| {
    let names = |line: &'static str| {
        let mut parts = line.split('|');
        let locales = parts.next().unwrap_or("").split(' ').collect();
        let mut list = || parts.next().unwrap_or("").split(',').collect();
        LocaleNames { locales, months: list(), short_months: list(), days: list(), short_days: list() }
    };
    include_str!("locales.txt").lines().map(names).collect()
});

/// Looks up a locale case-insensitively, and returns its canonical spelling and names.
pub fn find_locale(name: &str) -> Option<(&'static str, &'static LocaleNames)> {
    LOCALES.iter().find_map(|names| {
        let found = names.locales.iter().find(|one| one.eq_ignore_ascii_case(name))?;
        Some((*found, names))
    })
}

/// Returns a locale's names, falling back to `en_US`.
pub fn locale_names(name: &str) -> &'static LocaleNames {
    find_locale(name).map_or(&LOCALES[0], |(_, names)| names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_locale_has_all_month_and_day_names() {
        for names in LOCALES.iter() {
            let counts = [&names.months, &names.short_months, &names.days, &names.short_days].map(Vec::len);
            assert_eq!(counts, [12, 12, 7, 7], "{:?}", names.locales);
        }
        assert_eq!(
            find_locale("de_de").map(|(name, names)| (name, names.months[2])),
            Some(("de_DE", "März"))
        );
        assert!(find_locale("xx").is_none());
    }
}
