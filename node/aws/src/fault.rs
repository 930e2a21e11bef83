//! What goes wrong, in the words of the RDS API. Clients act on the code, and some on words of the message.

use crate::platform::Refused;

/// An answer that is an error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {message}")]
pub(crate) struct Fault {
    pub(crate) code: &'static str,
    /// Of HTTP.
    pub(crate) status: u16,
    pub(crate) message: String,
}

impl From<Refused> for Fault {
    fn from(refused: Refused) -> Fault {
        match refused {
            Refused::Now(why) => Fault::cluster_state(why),
            Refused::Ever(why) => Fault::value(why),
        }
    }
}

impl Fault {
    pub(crate) fn new(code: &'static str, message: impl Into<String>) -> Fault {
        let status = match code {
            "DBClusterNotFoundFault"
            | "DBInstanceNotFound"
            | "DBSubnetGroupNotFoundFault"
            | "DBParameterGroupNotFound"
            | "DBClusterParameterGroupNotFound"
            | "DBClusterSnapshotNotFoundFault"
            | "DBClusterBacktrackNotFoundFault"
            | "GlobalClusterNotFoundFault"
            | "ResourceNotFoundFault" => 404,
            "DatabaseNotFoundException" | "NotFoundException" | "TransactionNotFoundException" => 404,
            "DatabaseUnavailableException" => 504,
            "MissingAuthenticationToken" | "IncompleteSignature" | "DBClusterQuotaExceededFault" => 403,
            "InvalidClientTokenId" | "SignatureDoesNotMatch" => 403,
            "InternalFailure" => 500,
            _ => 400,
        };
        Fault { code, status, message: message.into() }
    }

    pub(crate) fn value(message: impl Into<String>) -> Fault {
        Fault::new("InvalidParameterValue", message)
    }

    pub(crate) fn combination(message: impl Into<String>) -> Fault {
        Fault::new("InvalidParameterCombination", message)
    }

    pub(crate) fn no_cluster(name: &str) -> Fault {
        Fault::new("DBClusterNotFoundFault", format!("DBCluster {name} not found."))
    }

    pub(crate) fn no_instance(name: &str) -> Fault {
        Fault::new("DBInstanceNotFound", format!("DBInstance {name} not found."))
    }

    pub(crate) fn cluster_state(message: impl Into<String>) -> Fault {
        Fault::new("InvalidDBClusterStateFault", message)
    }
}
