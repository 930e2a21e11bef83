//! Functions that write numbers as text: FORMAT, CONV and their relatives.

use node_sql_catalog::context::SessionContext;
use node_sql_types::types::shortest_decimal;

use super::number::{NumericValue, big_decimal_arg, number, round_double};
use super::sqlite_binding::{Args, FunctionResult, NullOrError};

/// Formats a double with a fixed number of decimals, padding its shortest representation with zeros.
pub(super) fn format_fixed(value: f64, decimals: usize) -> String {
    let shortest = shortest_decimal(value);
    let own = shortest.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    match own <= decimals {
        true if decimals == 0 => shortest,
        true => format!("{shortest}{}{:0<2$}", if own == 0 { "." } else { "" }, "", decimals - own),
        false => format!("{value:.decimals$}"),
    }
}

/// Converts a number between bases. A negative base means that the number is signed.
pub(super) fn convert_base(text: &str, from: i64, to: i64, ctx: &SessionContext) -> FunctionResult {
    if text.is_empty() || ![from, to].iter().all(|base| (2..=36).contains(&base.abs())) {
        return Err(NullOrError::Null);
    }
    let text = text.trim();
    let (negative, digits) = (text.starts_with('-'), text.strip_prefix(['-', '+']).unwrap_or(text));
    let base = from.unsigned_abs() as u32;
    if !digits.starts_with(|c: char| c.is_digit(base)) {
        super::warn_truncated(ctx, "DECIMAL", text);
    }
    let magnitude = digits
        .chars()
        .map_while(|c| c.to_digit(base))
        .try_fold(0u64, |n, d| n.checked_mul(u64::from(base))?.checked_add(u64::from(d)))
        .unwrap_or(if negative && from > 0 { 0 } else { u64::MAX });
    let magnitude = if from < 0 { magnitude.min(i64::MAX as u64 + u64::from(negative)) } else { magnitude };
    let value = if negative { (magnitude as i64).wrapping_neg() as u64 } else { magnitude };
    let signed = to < 0 && (value as i64) < 0;
    let mut rest = if signed { (value as i64).unsigned_abs() } else { value };
    // Digits are generated least significant first.
    let mut digits = Vec::new();
    while rest > 0 || digits.is_empty() {
        let digit = char::from_digit((rest % to.unsigned_abs()) as u32, 36).unwrap_or('0');
        digits.push(digit.to_ascii_uppercase());
        rest /= to.unsigned_abs();
    }
    digits.extend(signed.then_some('-'));
    Ok(digits.iter().rev().collect::<String>().into())
}

/// `FORMAT(x, digits[, locale])`: formats a number with thousands separators.
pub(super) fn format_number(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (number, digits) = (number(args, 0)?, args.int(1)?.clamp(0, 30) as u32);
    let text = match number {
        NumericValue::Real(value) => {
            format_fixed(round_double(value, digits as i32, f64::round_ties_even), digits as usize)
        }
        _ => big_decimal_arg(args, 0)?.rounded(digits).to_value()?.text().into_owned(),
    };
    let locale = args.get(2).text().unwrap_or_default();
    let style = LOCALE_NUMBER_FORMATS
        .iter()
        .find(|(.., of)| of.split(' ').any(|one| one.eq_ignore_ascii_case(&locale)));
    let (point, separator, groups, _) = style.copied().unwrap_or(('.', ",", 3, ""));
    let (integer, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let (sign, integer) = integer.split_at(usize::from(integer.starts_with('-')));
    let mut grouped = sign.to_owned();
    for (n, c) in integer.char_indices() {
        let left = integer.len() - n;
        let begins = left == 3 || left > 3 && (left - 3).is_multiple_of(groups);
        grouped.push_str(if n > 0 && begins { separator } else { "" });
        grouped.push(c);
    }
    if !fraction.is_empty() {
        grouped.push(point);
        grouped.push_str(fraction);
    }
    Ok(grouped.into())
}

/// Number formats by locale. Each entry has the decimal point, the group separator, the size of each digit
/// group to the left of the last three digits, and the locales that use the format.
const LOCALE_NUMBER_FORMATS: &[(char, &str, usize, &str)] = &[
    ('.', ",", 2, "en_IN ta_IN te_IN"),
    ('.', "", 3, "ar_SA sr_RS sr_YU"),
    ('.', "'", 3, "de_CH"),
    (',', "'", 3, "it_CH rm_CH"),
    (',', "\u{a0}", 3, "bg_BG"),
    (',', " ", 3, "cs_CZ es_CR et_EE fi_FI lv_LV mk_MK ru_RU sk_SK sv_FI sv_SE"),
    (',', "", 3, "ca_ES de_AT el_GR eu_ES fr_BE fr_CA fr_CH fr_FR fr_LU gl_ES hr_HR it_IT nl_BE nl_NL"),
    (',', "", 3, "pl_PL pt_BR pt_PT sl_SI"),
    (',', ".", 3, "be_BY da_DK de_BE de_DE de_LU es_AR es_BO es_CL es_CO es_EC es_ES es_PY es_UY"),
    (',', ".", 3, "es_VE fo_FO hu_HU id_ID is_IS lt_LT mn_MN nb_NO no_NO ro_RO ru_UA sq_AL"),
    (',', ".", 3, "tr_TR uk_UA vi_VN"),
];
