//! The HTTP layer: form requests and XML responses for RDS, JSON for Secrets Manager and the Data API.

use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::actions::SECRETS;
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
    body: Bytes,
) -> Response {
    let acted = tokio::task::spawn_blocking(move || state.dispatch(uri.path(), &headers, &body)).await;
    let ApiResponse { status, text, is_json: json, error_code: fault } = acted.unwrap_or_else(|_| {
        xml_error_response(
            &ApiError::new(
                "InternalFailure",
                "The request failed because of an internal error. See the server log.",
            ),
            "none",
        )
    });
    let status = StatusCode::from_u16(status).expect("API errors use valid HTTP status codes");
    let kind = if json { "application/json" } else { "text/xml" };
    let mut response = (status, [(header::CONTENT_TYPE, kind)], text).into_response();
    if let Some(fault) = fault {
        response.headers_mut().insert("x-amzn-errortype", HeaderValue::from_static(fault));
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
        let (service, region) = match signing_scope(headers) {
            Ok(signing_scope) => signing_scope,
            Err(fault) => return xml_error_response(&fault, &random::uuid()),
        };
        let checked = self
            .service
            .keys
            .as_ref()
            .map(|keys| keys.verify_signature(path, headers, body, Timestamp::now()));
        match (service.as_str(), checked.unwrap_or(Ok(()))) {
            ("rds-data" | "secretsmanager", Err(fault)) => json_response(Err(fault)),
            (_, Err(fault)) => xml_error_response(&fault, &random::uuid()),
            ("rds-data", Ok(())) => json_response(self.data.handle_request(&region, path, body)),
            ("secretsmanager", Ok(())) => self.handle_secrets_manager(&region, headers, body),
            (_, Ok(())) => self.handle_query(&service, &region, headers, body),
        }
    }

    fn handle_query(&self, service: &str, region: &str, headers: &HeaderMap, body: &[u8]) -> ApiResponse {
        let (request, fields) = (random::uuid(), RequestFields::from_form(body));
        let found = match RdsService::find_query_action(service, &fields) {
            Ok(found) => found,
            Err(fault) => return xml_error_response(&fault, &request),
        };
        let host = headers.get(header::HOST).and_then(|value| value.to_str().ok()).unwrap_or_default();
        // Strip the port. An IPv6 address is enclosed in brackets.
        let host =
            host.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(host, |(host, _)| host);
        self.run_idempotently(headers, found.action.is_read_only(), || {
            match self.service.execute(found.action, (region, host), &fields) {
                Ok(result) => xml_response(found.action.name, found.namespace, &result, &request),
                Err(fault) => xml_error_response(&fault, &request),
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
            Ok((RdsService::find_action(SECRETS, "secretsmanager", name, &fields)?, fields))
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
        Ok(value) => ApiResponse { status: 200, text: value.to_string(), is_json: true, error_code: None },
        Err(ApiError { code, status, message }) => {
            let text = json!({"__type": code, "message": message}).to_string();
            ApiResponse { status, text, is_json: true, error_code: Some(code) }
        }
    }
}

fn xml_response(action: &str, namespace: &str, result: &Xml, request: &str) -> ApiResponse {
    let metadata = Xml::default().text_element("RequestId", request);
    let mut inner = Xml::default();
    if *result != Xml::default() {
        inner = inner.element(&format!("{action}Result"), result);
    }
    let inner = inner.element("ResponseMetadata", &metadata);
    let inner = inner.as_str();
    let text = format!("<{action}Response xmlns=\"{namespace}\">{inner}</{action}Response>");
    ApiResponse { status: 200, text, is_json: false, error_code: None }
}

fn xml_error_response(fault: &ApiError, request: &str) -> ApiResponse {
    let kind = if fault.status < 500 { "Sender" } else { "Receiver" };
    let error = Xml::default()
        .text_element("Type", kind)
        .text_element("Code", fault.code)
        .text_element("Message", &fault.message);
    let xml = Xml::default().element("Error", &error).text_element("RequestId", request);
    let xml = Xml::default().element("ErrorResponse", &xml);
    ApiResponse { status: fault.status, text: xml.as_str().to_owned(), is_json: false, error_code: None }
}
