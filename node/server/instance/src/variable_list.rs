//! Lists the server variables without starting an instance, for `mysqld --verbose --help` in the container.

use std::collections::BTreeMap;

use node_sql_catalog::variables::{GlobalVariables, InstanceInfo};

/// Returns the value that each global variable has with these parameters.
///
/// # Errors
///
/// The error message, if a parameter is unknown or invalid.
pub fn list_variables(parameters: &BTreeMap<String, String>) -> Result<BTreeMap<String, String>, String> {
    let parameters = parameters.clone().into_iter().collect();
    let variables = GlobalVariables::new(&InstanceInfo { parameters, ..InstanceInfo::default() });
    let variables = variables.map_err(|error| error.to_string())?;
    Ok(variables.list().into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}
