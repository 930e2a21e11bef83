//! The authentication state machine. It consumes payloads and produces packets and steps, without IO or a
//! clock.
//!
//! ```text
//! (SSLRequest ▶) handshake response ─▶ verify ─▶ Authenticated or Refused
//!   no response, or another plugin ─▶ auth switch request ─▶ verify
//!   only a salted hash is stored   ─▶ plaintext password, over TLS or RSA ─▶ verify
//! ```
//! An account that uses token authentication is asked for its token instead of a challenge response, and only
//! over TLS.
//!
//! Until it is refused, an unknown user follows the same path as a user whose password digest is cached.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use node_error_codes::{
    ER_ACCESS_DENIED_ERROR, ER_HANDSHAKE_ERROR, ER_NOT_SUPPORTED_AUTH_MODE, ER_SECURE_TRANSPORT_REQUIRED,
    ER_UNKNOWN_ERROR,
};
use rustls::ServerConfig;

use crate::auth::{Account, AuthPlugin, CLEAR_PASSWORD_PLUGIN, Salt, new_salt};
use crate::error::MysqlError;
use crate::handler::Backend;
use crate::handshake::{HandshakeResponse, is_tls_request, write_auth_switch, write_greeting};
use crate::packet::PacketWriter;
use crate::rsa::RsaKeyPair;
use crate::server_context::{ServerContext, ServerOptions};

/// What the connection must do after handling a login packet from the client.
pub(crate) enum LoginStep {
    /// Send the written packets and wait for the next payload.
    Continue,
    /// Start TLS; the login restarts on the encrypted connection.
    StartTls(Arc<ServerConfig>),
    /// The client is authenticated.
    Authenticated(HandshakeResponse),
    /// Send the error and close the connection.
    Refused(MysqlError),
}

pub(crate) struct Login {
    salt: Salt,
    host: String,
    /// The server address that the client connected to.
    server_address: Option<SocketAddr>,
    /// Whether the client uses a Unix socket. MySQL treats that as a secure transport, but not as TLS.
    pub(crate) unix_socket: bool,
    pending: Option<(HandshakeResponse, AuthChallenge)>,
}

/// The credential that the server has requested from the client.
#[derive(Clone, Copy)]
enum AuthChallenge {
    /// The response to a challenge.
    Response(AuthPlugin),
    Password,
    Token,
}

/// Control messages of `caching_sha2_password`.
const REQUEST_PUBLIC_KEY: &[u8] = &[2];
const FAST_AUTH_SUCCESS: &[u8] = &[1, 3];
const PERFORM_FULL_AUTH: &[u8] = &[1, 4];

impl Login {
    /// Starts the login of a new connection and writes the greeting.
    pub(crate) fn start_with_greeting(
        config: &ServerOptions,
        connection: u32,
        (host, server_address): (String, Option<SocketAddr>),
        out: &mut PacketWriter,
    ) -> io::Result<Self> {
        let salt = new_salt()?;
        write_greeting(out, &config.server_version, connection, &salt, config.tls.is_some());
        Ok(Self { salt, host, server_address, unix_socket: false, pending: None })
    }

    /// Starts a login for COM_CHANGE_USER. The client's response belongs to an old challenge, so a new
    /// challenge is sent. Switching to an account with token authentication is impossible: clients accept
    /// only one auth switch request, and sending the new challenge uses it up.
    pub(crate) fn change_user(
        identity: HandshakeResponse,
        host: String,
        backend: &dyn Backend,
        out: &mut PacketWriter,
    ) -> io::Result<Self> {
        let account = backend.account(&identity.user, &host);
        let mut login =
            Self { salt: Salt::default(), host, server_address: None, unix_socket: false, pending: None };
        let preferred = identity.plugin.unwrap_or(AuthPlugin::Native);
        let plugin = [preferred, AuthPlugin::CachingSha2, AuthPlugin::Native]
            .into_iter()
            .find(|plugin| account.as_ref().is_none_or(|account| account.supports_plugin(*plugin)))
            .unwrap_or(preferred);
        login.request_auth_switch(identity, plugin, out)?;
        Ok(login)
    }

    /// Handles the client's next payload.
    pub(crate) fn handle_payload(
        &mut self,
        payload: &[u8],
        encrypted: bool,
        shared: &ServerContext,
        out: &mut PacketWriter,
    ) -> io::Result<LoginStep> {
        let backend = shared.backend.as_ref();
        match self.pending.take() {
            Some((identity, AuthChallenge::Response(plugin))) => {
                return Ok(self.check_response(identity, plugin, payload, encrypted, backend, out));
            }
            Some((identity, AuthChallenge::Password)) => {
                return Ok(self.check_password(identity, payload, encrypted, shared, out));
            }
            Some((identity, AuthChallenge::Token)) => {
                return Ok(self.check_token(identity, payload, encrypted, backend));
            }
            None => {}
        }
        if let Some(config) = shared.config.tls.as_ref().filter(|_| !encrypted && is_tls_request(payload)) {
            return Ok(LoginStep::StartTls(Arc::clone(config)));
        }
        let mut identity = match HandshakeResponse::parse(payload) {
            Ok(Some(identity)) => identity,
            Ok(None) => {
                let text = "Client does not support authentication protocol requested by server; \
                            consider upgrading MySQL client";
                return Ok(LoginStep::Refused(MysqlError::new(ER_NOT_SUPPORTED_AUTH_MODE, text)));
            }
            Err(_) => return Ok(LoginStep::Refused(MysqlError::new(ER_HANDSHAKE_ERROR, "Bad handshake"))),
        };
        let response = std::mem::take(&mut identity.response);
        let account = backend.account(&identity.user, &self.host);
        if encrypted && account.as_ref().is_some_and(|account| account.uses_token) {
            write_auth_switch(out, CLEAR_PASSWORD_PLUGIN, &self.salt);
            self.pending = Some((identity, AuthChallenge::Token));
            return Ok(LoginStep::Continue);
        }
        let supports = |plugin| account.as_ref().is_none_or(|account| account.supports_plugin(plugin));
        // A client that lacks the announced plugin may omit the response and name its own plugin.
        let unanswered = identity.plugin == Some(AuthPlugin::CachingSha2)
            && response.is_empty()
            && account.as_ref().is_none_or(|account| account.has_password());
        match identity.plugin {
            Some(plugin) if !unanswered && supports(plugin) => {
                Ok(self.check_response(identity, plugin, &response, encrypted, backend, out))
            }
            _ => {
                let plugin = if supports(AuthPlugin::CachingSha2) {
                    AuthPlugin::CachingSha2
                } else {
                    AuthPlugin::Native
                };
                self.request_auth_switch(identity, plugin, out)?;
                Ok(LoginStep::Continue)
            }
        }
    }

    fn request_auth_switch(
        &mut self,
        identity: HandshakeResponse,
        plugin: AuthPlugin,
        out: &mut PacketWriter,
    ) -> io::Result<()> {
        self.salt = new_salt()?;
        write_auth_switch(out, plugin.name(), &self.salt);
        self.pending = Some((identity, AuthChallenge::Response(plugin)));
        Ok(())
    }

    fn check_response(
        &mut self,
        identity: HandshakeResponse,
        plugin: AuthPlugin,
        response: &[u8],
        encrypted: bool,
        backend: &dyn Backend,
        out: &mut PacketWriter,
    ) -> LoginStep {
        // An empty password is sent as an empty response or as a single NUL byte.
        let response = if response == [0] { &[][..] } else { response };
        let account = backend.account(&identity.user, &self.host);
        let is_valid = |account: &Account| account.verify_response(plugin, response, &self.salt);
        let by_sha2 = plugin == AuthPlugin::CachingSha2 && !response.is_empty();
        if by_sha2 && account.as_ref().is_some_and(|account| account.has_salted_hash && !is_valid(account)) {
            out.packet(|payload| payload.extend_from_slice(PERFORM_FULL_AUTH));
            self.pending = Some((identity, AuthChallenge::Password));
            return LoginStep::Continue;
        }
        let step =
            self.finish_login(identity, account.filter(is_valid), !response.is_empty(), encrypted, backend);
        if by_sha2 && matches!(step, LoginStep::Authenticated(_)) {
            out.packet(|payload| payload.extend_from_slice(FAST_AUTH_SUCCESS));
        }
        step
    }

    /// Verifies a plaintext password, protected by TLS or by the instance's RSA key. The client may request
    /// the public key first.
    fn check_password(
        &mut self,
        identity: HandshakeResponse,
        payload: &[u8],
        encrypted: bool,
        shared: &ServerContext,
        out: &mut PacketWriter,
    ) -> LoginStep {
        let backend = shared.backend.as_ref();
        let password = if encrypted || (self.unix_socket && payload != REQUEST_PUBLIC_KEY) {
            Some(payload.to_vec())
        } else {
            let Ok(key) = shared.rsa_key.get_or_init(RsaKeyPair::generate) else {
                return LoginStep::Refused(MysqlError::new(
                    ER_UNKNOWN_ERROR,
                    "Cannot generate an RSA key to encrypt the password; connect with TLS instead",
                ));
            };
            if payload == REQUEST_PUBLIC_KEY {
                out.packet(|payload| {
                    payload.push(1);
                    payload.extend_from_slice(key.public_key_pem().as_bytes());
                });
                self.pending = Some((identity, AuthChallenge::Password));
                return LoginStep::Continue;
            }
            key.decrypt_password(payload, &self.salt)
        };
        let proven = password.is_some_and(|password| {
            let password = password.strip_suffix(&[0]).unwrap_or(&password);
            backend.verify_password(&identity.user, &self.host, password)
        });
        let account = if proven { backend.account(&identity.user, &self.host) } else { None };
        self.finish_login(identity, account, true, encrypted, backend)
    }

    fn check_token(
        &self,
        identity: HandshakeResponse,
        payload: &[u8],
        encrypted: bool,
        backend: &dyn Backend,
    ) -> LoginStep {
        let token = payload.strip_suffix(&[0]).unwrap_or(payload);
        let proven = encrypted && backend.verify_token(&identity.user, self.server_address, token);
        let account = if proven { backend.account(&identity.user, &self.host) } else { None };
        self.finish_login(identity, account.filter(|account| account.uses_token), true, encrypted, backend)
    }

    /// Completes the login. `account` is `None` if authentication failed.
    fn finish_login(
        &self,
        identity: HandshakeResponse,
        account: Option<Account>,
        password: bool,
        encrypted: bool,
        backend: &dyn Backend,
    ) -> LoginStep {
        if account.is_none() {
            backend.record_failed_login(&identity.user, &self.host);
        }
        let Some(account) = account.filter(|account| encrypted || !account.requires_tls) else {
            let (user, host, using_password) =
                (&identity.user, &self.host, if password { "YES" } else { "NO" });
            let text = format!("Access denied for user '{user}'@'{host}' (using password: {using_password})");
            return LoginStep::Refused(MysqlError::new(ER_ACCESS_DENIED_ERROR, text));
        };
        if let Some(error) = account.login_error {
            return LoginStep::Refused(error);
        }
        if !encrypted && !self.unix_socket && !account.is_cluster_peer && backend.requires_tls() {
            let text =
                "Connections using insecure transport are prohibited while --require_secure_transport=ON.";
            return LoginStep::Refused(MysqlError::new(ER_SECURE_TRANSPORT_REQUIRED, text));
        }
        LoginStep::Authenticated(identity)
    }
}
