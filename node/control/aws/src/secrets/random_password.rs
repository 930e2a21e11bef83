//! `GetRandomPassword`.

use serde_json::{Value, json};

use super::invalid_parameter;
use crate::call_context::ApiCall;
use crate::error::ApiError;

const DEFAULT_LENGTH: u32 = 32;
const MAX_LENGTH: u32 = 4_096;

/// The field that excludes a type of characters, and the test for that type.
type CharacterType = (&'static str, fn(&char) -> bool);

const CHARACTER_TYPES: [CharacterType; 4] = [
    ("ExcludeUppercase", char::is_ascii_uppercase),
    ("ExcludeLowercase", char::is_ascii_lowercase),
    ("ExcludeNumbers", char::is_ascii_digit),
    ("ExcludePunctuation", char::is_ascii_punctuation),
];

/// Returns a cryptographically random number below `limit`. With 64 random bits, the bias is negligible.
fn random_below(limit: usize) -> usize {
    (getrandom::u64().expect("the operating system provides random bytes") % limit as u64) as usize
}

pub(super) fn generate(call: &ApiCall<'_>) -> Result<Value, ApiError> {
    let fields = call.fields;
    let length = fields.number("PasswordLength", 1, MAX_LENGTH)?.unwrap_or(DEFAULT_LENGTH) as usize;
    let excluded = fields.get("ExcludeCharacters").unwrap_or_default();
    let allowed = (' '..='~').filter(|character| !excluded.contains(*character));
    let mut types: Vec<Vec<char>> = Vec::new();
    for (field, is_of_type) in CHARACTER_TYPES {
        if fields.flag(field)? != Some(true) {
            types.push(allowed.clone().filter(is_of_type).collect());
        }
    }
    types.retain(|characters| !characters.is_empty());
    let mut alphabet = types.concat();
    if fields.flag("IncludeSpace")? == Some(true) && !excluded.contains(' ') {
        alphabet.push(' ');
    }
    if alphabet.is_empty() {
        return Err(invalid_parameter("The request excludes all characters."));
    }
    if fields.flag("RequireEachIncludedType")? == Some(false) {
        types.clear();
    }
    let Some(free_count) = length.checked_sub(types.len()) else {
        let text =
            format!("PasswordLength must be at least {} to include each type of character.", types.len());
        return Err(invalid_parameter(text));
    };
    let pick = |characters: &[char]| characters[random_below(characters.len())];
    let mut password: Vec<char> = (0..free_count).map(|_| pick(&alphabet)).collect();
    for characters in &types {
        password.insert(random_below(password.len() + 1), pick(characters));
    }
    Ok(json!({"RandomPassword": String::from_iter(password)}))
}
