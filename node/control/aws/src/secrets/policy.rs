//! Resource policies. A policy is checked for its structure and stored. It grants and denies nothing.

use serde_json::{Value, json};

use super::{invalid_parameter, modify, requested_secret, response};
use crate::call_context::ApiCall;
use crate::error::ApiError;

const POLICY_CHARS_MAX: usize = 20_480;
const PUBLIC_POLICY_MESSAGE: &str = "The policy allows any principal to access the secret.";

/// A policy document that has the required structure.
struct ResourcePolicy {
    text: String,
    /// Whether a statement without conditions allows access to any principal.
    is_public: bool,
}

/// Returns the members of a list. The policy language also allows a single value in place of a list.
fn one_or_many(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

fn requested_policy(call: &ApiCall<'_>) -> Result<ResourcePolicy, ApiError> {
    let text = call.fields.required("ResourcePolicy")?;
    if text.chars().count() > POLICY_CHARS_MAX {
        return Err(invalid_parameter(format!(
            "ResourcePolicy cannot have more than {POLICY_CHARS_MAX} characters."
        )));
    }
    let malformed = |problem: &str| {
        ApiError::new(
            "MalformedPolicyDocumentException",
            format!("The resource policy is malformed: {problem}"),
        )
    };
    let document: Value = serde_json::from_str(text).map_err(|error| malformed(&error.to_string()))?;
    let statements = one_or_many(&document["Statement"]);
    let has_effect = |statement: &Value| statement["Effect"] == "Allow" || statement["Effect"] == "Deny";
    if statements.is_empty() || !statements.iter().all(has_effect) {
        return Err(malformed("it needs a Statement, and each statement needs the Effect Allow or Deny"));
    }
    let is_public = statements.iter().any(|statement| {
        let principal = &statement["Principal"];
        let is_any_principal = *principal == "*"
            || one_or_many(&principal["AWS"]).iter().any(|account| *account == "*")
            || !statement["NotPrincipal"].is_null();
        statement["Effect"] == "Allow" && is_any_principal && statement["Condition"].is_null()
    });
    Ok(ResourcePolicy { text: text.to_owned(), is_public })
}

pub(super) fn put(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let (name, policy) = (requested_secret(call)?, requested_policy(call)?);
    if call.fields.flag("BlockPublicPolicy")? == Some(true) && policy.is_public {
        return Err(ApiError::new("PublicPolicyException", PUBLIC_POLICY_MESSAGE));
    }
    modify(call, &name).policy = Some(policy.text);
    Ok(response(call, &name, json!({})))
}

pub(super) fn get(call: &ApiCall<'_>) -> Result<Value, ApiError> {
    let name = requested_secret(call)?;
    Ok(response(call, &name, json!({"ResourcePolicy": call.metadata.secrets[&name].policy})))
}

pub(super) fn delete(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = requested_secret(call)?;
    modify(call, &name).policy = None;
    Ok(response(call, &name, json!({})))
}

pub(super) fn validate(call: &ApiCall<'_>) -> Result<Value, ApiError> {
    if call.fields.get("SecretId").is_some() {
        requested_secret(call)?;
    }
    let is_public = requested_policy(call)?.is_public;
    let error = is_public
        .then(|| json!({"CheckName": "BlockPublicPolicyCheck", "ErrorMessage": PUBLIC_POLICY_MESSAGE}));
    Ok(json!({"PolicyValidationPassed": !is_public, "ValidationErrors": error.as_slice()}))
}
