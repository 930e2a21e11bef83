//! What months and days are called in the locales of `lc_time_names`.

use std::sync::LazyLock;

/// From January and from Monday.
pub struct Names {
    locales: Vec<&'static str>,
    pub months: Vec<&'static str>,
    pub short_months: Vec<&'static str>,
    pub days: Vec<&'static str>,
    pub short_days: Vec<&'static str>,
}

/// A line for each: its locales and the four lists, `en_US` first.
static ALL: LazyLock<Vec<Names>> = LazyLock::new(|| {
    let names = |line: &'static str| {
        let mut parts = line.split('|');
        let locales = parts.next().unwrap_or("").split(' ').collect();
        let mut list = || parts.next().unwrap_or("").split(',').collect();
        Names { locales, months: list(), short_months: list(), days: list(), short_days: list() }
    };
    include_str!("locales.txt").lines().map(names).collect()
});

/// A locale by its name in any case, as it is written.
pub fn locale(name: &str) -> Option<(&'static str, &'static Names)> {
    ALL.iter().find_map(|names| {
        let found = names.locales.iter().find(|one| one.eq_ignore_ascii_case(name))?;
        Some((*found, names))
    })
}

/// The names of a locale; those of the first where there is none of that name.
pub fn names(name: &str) -> &'static Names {
    locale(name).map_or(&ALL[0], |(_, names)| names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_locale_has_all_names() {
        for names in ALL.iter() {
            let counts = [&names.months, &names.short_months, &names.days, &names.short_days].map(Vec::len);
            assert_eq!(counts, [12, 12, 7, 7], "{:?}", names.locales);
        }
        assert_eq!(locale("de_de").map(|(name, names)| (name, names.months[2])), Some(("de_DE", "März")));
        assert!(locale("xx").is_none());
    }
}
