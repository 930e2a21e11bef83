//! Reads a profile from AWS's shared credentials file and config file. Only the settings that select an
//! identity are used.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::{AccessKey, CredentialSource, CredentialsError, web_identity};
use crate::environment::Environment;

const ACCESS_KEY_SETTINGS: [&str; 3] = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];
/// The settings that select an unsupported kind of identity, each with the name of that kind.
const UNSUPPORTED_SETTINGS: [(&str, &str); 8] = [
    ("source_profile", "role chaining"),
    ("credential_source", "role chaining"),
    ("sso_session", "IAM Identity Center"),
    ("sso_start_url", "IAM Identity Center"),
    ("sso_account_id", "IAM Identity Center"),
    ("sso_role_name", "IAM Identity Center"),
    ("login_session", "a console sign-in"),
    ("credential_process", "an external program"),
];

type Settings = BTreeMap<String, String>;

/// Returns the identity of the selected profile, or `None` if the profile has no identity.
pub(super) fn select(
    environment: &Environment,
    region: &str,
) -> Result<Option<CredentialSource>, CredentialsError> {
    let name = environment.get("AWS_PROFILE").unwrap_or("default");
    let Some(settings) = load(environment, name)? else {
        return if name == "default" {
            Ok(None)
        } else {
            Err(CredentialsError::UnknownProfile(name.to_owned()))
        };
    };
    let get = |setting: &str| settings.get(setting).map(String::as_str);
    if let Some((setting, kind)) =
        UNSUPPORTED_SETTINGS.into_iter().find(|(setting, _)| get(setting).is_some())
    {
        return Err(CredentialsError::UnsupportedProfile { profile: name.to_owned(), kind, setting });
    }
    let origin = format!("the AWS profile {name:?}");
    let names = ["role_arn", "web_identity_token_file"];
    match names.map(get) {
        [Some(role), Some(token_file)] => {
            web_identity(role, token_file, get("role_session_name"), environment, region).map(Some)
        }
        [None, None] if has_access_key(&settings) => {
            let key =
                AccessKey::read(&origin, ACCESS_KEY_SETTINGS, |setting| settings.get(setting).cloned())?;
            Ok(Some(CredentialSource::Static(key)))
        }
        [None, None] => Ok(None),
        _ => Err(CredentialsError::Incomplete { origin, names }),
    }
}

fn has_access_key(settings: &Settings) -> bool {
    ACCESS_KEY_SETTINGS.iter().any(|setting| settings.contains_key(*setting))
}

/// Merges a profile's settings from both files. The credentials file takes precedence.
fn load(environment: &Environment, name: &str) -> Result<Option<Settings>, CredentialsError> {
    let read = |variable: &str, default: &str, is_profile: &dyn Fn(&str) -> bool| {
        let Some(path) = locate(environment, variable, default) else { return Ok(None) };
        let text = fs::read_to_string(&path).map_err(|error| CredentialsError::Read(path.clone(), error))?;
        parse(&text, is_profile).map_err(|line| CredentialsError::Syntax { path, line })
    };
    let config = read("AWS_CONFIG_FILE", ".aws/config", &|section| match section.split_once([' ', '\t']) {
        Some((kind, profile)) => kind == "profile" && profile.trim().trim_matches(['"', '\'']) == name,
        None => section == "default" && name == "default",
    })?;
    let credentials = read("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials", &|section| section == name)?;
    let Some(credentials) = credentials else { return Ok(config) };
    let mut settings = config.unwrap_or_default();
    if has_access_key(&credentials) {
        // A session token from one file does not belong to a key from the other.
        settings.retain(|setting, _| !ACCESS_KEY_SETTINGS.contains(&setting.as_str()));
    }
    settings.extend(credentials);
    Ok(Some(settings))
}

/// Returns the path in `variable`, or else the file `default` in the home directory if that file exists.
fn locate(environment: &Environment, variable: &str, default: &str) -> Option<PathBuf> {
    let in_home = |path: &str| environment.get("HOME").map(|home| Path::new(home).join(path));
    match environment.get(variable) {
        Some(path) => Some(path.strip_prefix("~/").and_then(in_home).unwrap_or_else(|| path.into())),
        None => in_home(default).filter(|path| path.exists()),
    }
}

/// Returns the non-empty settings of the matching sections, if any section matches. An error is a line number.
fn parse(text: &str, is_profile: &dyn Fn(&str) -> bool) -> Result<Option<Settings>, usize> {
    let mut profile: Option<Settings> = None;
    let mut in_profile = false;
    let mut setting_indent = None;
    for (number, line) in (1_usize..).zip(text.trim_start_matches('\u{feff}').lines()) {
        let (indent, line) = (line.len() - line.trim_start().len(), line.trim());
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some(header) = line.strip_prefix('[') {
            let (section, _) = header.split_once(']').ok_or(number)?;
            (in_profile, setting_indent) = (is_profile(section.trim()), None);
            if in_profile {
                profile.get_or_insert_default();
            }
        } else if setting_indent.is_none_or(|previous| indent <= previous) {
            // A line with a deeper indent belongs to the previous setting, such as `s3 =`.
            let (name, value) = line.split_once(['=', ':']).ok_or(number)?;
            setting_indent = Some(indent);
            let comment = [" #", " ;", "\t#", "\t;"].into_iter().filter_map(|start| value.find(start)).min();
            let value = value[..comment.unwrap_or(value.len())].trim();
            if in_profile && !value.is_empty() {
                profile.get_or_insert_default().insert(name.trim().to_ascii_lowercase(), value.to_owned());
            }
        }
    }
    Ok(profile)
}
