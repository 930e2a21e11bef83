//! Errors of the RDS API. Clients act on the error code, and some also match on the message.

use std::fmt::Display;

use crate::platform::PlatformError;

/// An error response: AWS error code, HTTP status and message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {message}")]
pub(crate) struct ApiError {
    pub(crate) code: &'static str,
    /// HTTP status code.
    pub(crate) status: u16,
    pub(crate) message: String,
}

impl ApiError {
    pub(crate) fn new(code: &'static str, message: impl Display) -> ApiError {
        let status = match code {
            "DBClusterNotFoundFault"
            | "BlueGreenDeploymentNotFoundFault"
            | "DBInstanceNotFound"
            | "DBSubnetGroupNotFoundFault"
            | "DBParameterGroupNotFound"
            | "DBClusterParameterGroupNotFound"
            | "DBClusterSnapshotNotFoundFault"
            | "DBClusterBacktrackNotFoundFault"
            | "DBClusterRoleNotFound"
            | "GlobalClusterNotFoundFault"
            | "ResourceNotFoundFault" => 404,
            "DatabaseNotFoundException" | "NotFoundException" | "TransactionNotFoundException" => 404,
            "DryRunOperation" => 412,
            "DatabaseUnavailableException" => 504,
            "MissingAuthenticationToken" | "IncompleteSignature" | "DBClusterQuotaExceededFault" => 403,
            "InvalidClientTokenId" | "SignatureDoesNotMatch" => 403,
            "InternalFailure" | "InternalServerErrorException" | "InternalServiceError" => 500,
            _ => 400,
        };
        ApiError { code, status, message: message.to_string() }
    }

    pub(crate) fn invalid_value(message: impl Display) -> ApiError {
        ApiError::new("InvalidParameterValue", message)
    }

    pub(crate) fn invalid_combination(message: impl Display) -> ApiError {
        ApiError::new("InvalidParameterCombination", message)
    }

    /// Converts the platform's failure to change a cluster's settings into an API error.
    pub(crate) fn not_applied(error: PlatformError) -> ApiError {
        match error {
            PlatformError::InvalidValue(_) => ApiError::invalid_value(error),
            PlatformError::Unsupported(_) => ApiError::invalid_combination(error),
            _ => ApiError::invalid_cluster_state(error),
        }
    }

    pub(crate) fn cluster_not_found(name: &str) -> ApiError {
        ApiError::new("DBClusterNotFoundFault", format!("DBCluster {name} not found."))
    }

    pub(crate) fn instance_not_found(name: &str) -> ApiError {
        ApiError::new("DBInstanceNotFound", format!("DBInstance {name} not found."))
    }

    pub(crate) fn invalid_cluster_state(message: impl Display) -> ApiError {
        ApiError::new("InvalidDBClusterStateFault", message)
    }
}
