//! The HTTP layer: form requests and XML responses for RDS, EC2 and STS, JSON for Secrets Manager and the Data API.

use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::rejection::BytesRejection;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::actions::{self, EC2, RDS, SECRETS, STS};
use crate::data_api::DataApi;
use crate::error::ApiError;
use crate::query_fields::RequestFields;
use crate::random;
use crate::service::{RdsService, ResponseCache};
use crate::signature::ALGORITHM;
use crate::xml::Xml;

/// Maximum size of a request body.
const REQUEST_BYTES_MAX: usize = 4 << 20;
/// Interval between checks for expired Data API transactions.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(crate) struct ApiState {
    service: Arc<RdsService>,
    data: Arc<DataApi>,
    cached_responses: Arc<ResponseCache<ApiResponse>>,
}

#[derive(Clone, Debug)]
pub(crate) struct ApiResponse {
    pub(crate) status: u16,
    pub(crate) text: String,
    /// Whether the body is JSON rather than XML.
    pub(crate) is_json: bool,
    /// Error code for the `x-amzn-errortype` header.
    pub(crate) error_code: Option<&'static str>,
    request_id: String,
}

/// Serves the API until the future is dropped.
///
/// # Errors
///
/// Fails if the listener fails.
pub async fn serve(listener: TcpListener, service: Arc<RdsService>) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    let state = ApiState::new(service);
    let data = state.data.clone();
    let router = Router::new()
        .route("/", post(handle_http_request))
        .route("/{operation}", post(handle_http_request))
        .layer(DefaultBodyLimit::max(REQUEST_BYTES_MAX))
        .with_state(state);
    let expiring = async {
        loop {
            tokio::time::sleep(EXPIRY_CHECK_INTERVAL).await;
            data.expire_transactions(Timestamp::now());
        }
    };
    tokio::select! {
        state = axum::serve(tokio::net::TcpListener::from_std(listener)?, router) => state,
        () = expiring => Ok(()),
    }
}

/// Returns the service and region from the request's signature.
fn signing_scope(headers: &HeaderMap) -> Result<(String, String), ApiError> {
    let text = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let Some(signed) = text.strip_prefix(ALGORITHM) else {
        return Err(ApiError::new("MissingAuthenticationToken", "Request is missing Authentication Token"));
    };
    let credential = signed.split(',').find_map(|part| part.trim().strip_prefix("Credential="));
    let parts: Vec<&str> = credential.unwrap_or_default().rsplitn(5, '/').collect();
    match parts[..] {
        ["aws4_request", service, region, _, _] => Ok((service.to_owned(), region.to_owned())),
        _ => Err(ApiError::new(
            "IncompleteSignature",
            "The credential scope must include a region and a service",
        )),
    }
}

async fn handle_http_request(
    State(state): State<ApiState>,
    uri: Uri,
    headers: HeaderMap,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    let protocol = Protocol::of_request(&headers);
    let response = match body {
        Ok(body) => tokio::task::spawn_blocking(move || state.dispatch(uri.path(), &headers, &body))
            .await
            .unwrap_or_else(|_| protocol.internal_error()),
        Err(rejection) => protocol.unreadable_body(rejection.status()),
    };
    let ApiResponse { status, text, is_json, error_code, request_id } = response;
    let status = StatusCode::from_u16(status).expect("API errors use valid HTTP status codes");
    let kind = if is_json { "application/json" } else { "text/xml" };
    let headers = [("content-type", kind), ("x-amzn-requestid", request_id.as_str())];
    let mut response = (status, headers, text).into_response();
    if let Some(code) = error_code {
        response.headers_mut().insert("x-amzn-errortype", HeaderValue::from_static(code));
    }
    response
}

impl ApiState {
    pub(crate) fn new(service: Arc<RdsService>) -> ApiState {
        let data = Arc::new(DataApi::new(service.clone()));
        ApiState { service, data, cached_responses: Arc::default() }
    }

    /// Routes a request to its service. Only the Data API uses URL paths; the other services use `/`.
    pub(crate) fn dispatch(&self, path: &str, headers: &HeaderMap, body: &[u8]) -> ApiResponse {
        let protocol = Protocol::of_request(headers);
        let verified = signing_scope(headers).and_then(|scope| match &self.service.keys {
            Some(keys) => keys.verify_signature(path, headers, body, Timestamp::now()).map(|()| scope),
            None => Ok(scope),
        });
        let (service, region) = match verified {
            Ok(scope) => scope,
            Err(fault) => return protocol.error(&fault),
        };
        let (actions, namespace) = match service.as_str() {
            "rds-data" => return json_response(self.data.handle_request(&region, path, body)),
            "secretsmanager" => return self.handle_secrets_manager(&region, headers, body),
            "rds" => (RDS, "http://rds.amazonaws.com/doc/2014-10-31/"),
            "ec2" => (EC2, "http://ec2.amazonaws.com/doc/2016-11-15/"),
            "sts" => (STS, "https://sts.amazonaws.com/doc/2011-06-15/"),
            other => {
                let text = format!("The service {other} is not supported.");
                return protocol.error(&ApiError::new("InvalidAction", text));
            }
        };
        let fields = RequestFields::from_form(body);
        let action =
            match actions::resolve(actions, &service, fields.get("Action").unwrap_or_default(), &fields) {
                Ok(action) => action,
                Err(fault) => return protocol.error(&fault),
            };
        let host = headers.get(header::HOST).and_then(|value| value.to_str().ok()).unwrap_or_default();
        // Strip the port. An IPv6 address is enclosed in brackets.
        let host =
            host.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(host, |(host, _)| host);
        self.run_idempotently(headers, action.is_read_only(), || {
            match self.service.execute(action, (&region, host), &fields) {
                Ok(result) => protocol.xml_result(action.name, namespace, &result),
                Err(fault) => protocol.error(&fault),
            }
        })
    }

    fn handle_secrets_manager(&self, region: &str, headers: &HeaderMap, body: &[u8]) -> ApiResponse {
        let target = headers.get("x-amz-target").and_then(|value| value.to_str().ok()).unwrap_or_default();
        let name = target.rsplit('.').next().unwrap_or_default();
        let json = serde_json::from_slice(body)
            .map_err(|error| ApiError::new("SerializationException", error.to_string()));
        let found = json.and_then(|json| {
            let fields = RequestFields::from_json(&json);
            Ok((actions::resolve(SECRETS, "secretsmanager", name, &fields)?, fields))
        });
        match found {
            Ok((action, fields)) => self.run_idempotently(headers, action.is_read_only(), || {
                json_response(self.service.execute(action, (region, ""), &fields))
            }),
            Err(fault) => json_response(Err(fault)),
        }
    }

    /// Runs an action once per SDK invocation ID. A retried request gets the cached response.
    fn run_idempotently(
        &self,
        headers: &HeaderMap,
        is_read_only: bool,
        act: impl FnOnce() -> ApiResponse,
    ) -> ApiResponse {
        let call = headers.get("amz-sdk-invocation-id").and_then(|value| value.to_str().ok());
        let Some(call) = call.filter(|_| !is_read_only) else { return act() };
        self.cached_responses.run_once(call, act, |response| response.status == 200)
    }
}

/// Builds a response for the services that use JSON.
fn json_response(result: Result<Value, ApiError>) -> ApiResponse {
    match result {
        Ok(value) => Protocol::Json.success(value.to_string(), random::uuid()),
        Err(fault) => Protocol::Json.error(&fault),
    }
}

/// The form of a service's responses. A client shows the message of an error only if it has the expected form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protocol {
    Query,
    /// EC2's variant of the Query protocol.
    Ec2,
    Json,
}

impl Protocol {
    fn of_request(headers: &HeaderMap) -> Protocol {
        match signing_scope(headers).unwrap_or_default().0.as_str() {
            "ec2" => Protocol::Ec2,
            "rds-data" | "secretsmanager" => Protocol::Json,
            _ if headers.contains_key("x-amz-target") => Protocol::Json,
            _ => Protocol::Query,
        }
    }

    fn success(self, text: String, request_id: String) -> ApiResponse {
        ApiResponse { status: 200, text, is_json: self == Protocol::Json, error_code: None, request_id }
    }

    fn xml_result(self, action: &str, namespace: &str, result: &Xml) -> ApiResponse {
        let (request_id, mut inner) = (random::uuid(), Xml::default());
        if self == Protocol::Ec2 {
            inner = inner.text_element("requestId", &request_id).append(result);
        } else {
            if *result != Xml::default() {
                inner = inner.element(&format!("{action}Result"), result);
            }
            inner = inner.nested_element("ResponseMetadata/RequestId", &request_id);
        }
        let text = format!("<{action}Response xmlns=\"{namespace}\">{}</{action}Response>", inner.as_str());
        self.success(text, request_id)
    }

    fn error(self, fault: &ApiError) -> ApiResponse {
        let request_id = random::uuid();
        let details = Xml::default().text_element("Code", fault.code).text_element("Message", &fault.message);
        let text = match self {
            Protocol::Json => json!({"__type": fault.code, "message": fault.message}).to_string(),
            Protocol::Ec2 => {
                let inner =
                    Xml::default().list("Errors", "Error", [details]).text_element("RequestID", &request_id);
                Xml::default().element("Response", &inner).as_str().to_owned()
            }
            Protocol::Query => {
                let kind = if fault.status < 500 { "Sender" } else { "Receiver" };
                let error = Xml::default().text_element("Type", kind).append(&details);
                let inner = Xml::default().element("Error", &error).text_element("RequestId", &request_id);
                Xml::default().element("ErrorResponse", &inner).as_str().to_owned()
            }
        };
        let error_code = (self == Protocol::Json).then_some(fault.code);
        ApiResponse { status: fault.status, error_code, ..self.success(text, request_id) }
    }

    fn internal_error(self) -> ApiResponse {
        let code = if self == Protocol::Json { "InternalServerErrorException" } else { "InternalFailure" };
        self.error(&ApiError::new(
            code,
            "The request failed because of an internal error. See the server log.",
        ))
    }

    fn unreadable_body(self, status: StatusCode) -> ApiResponse {
        let code = if self == Protocol::Json { "BadRequestException" } else { "InvalidRequest" };
        let message = match status {
            StatusCode::PAYLOAD_TOO_LARGE => {
                format!("The request is larger than {} MiB.", REQUEST_BYTES_MAX >> 20)
            }
            _ => "The request body could not be read.".to_owned(),
        };
        self.error(&ApiError { code, status: status.as_u16(), message })
    }
}
