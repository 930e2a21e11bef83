//! Opens the TCP connection for a URL: directly, through a proxy's `CONNECT` tunnel for HTTPS, or to a proxy
//! that forwards plain HTTP requests. Proxies commonly refuse tunnels to ports other than 443.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use http::Uri;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tower::{BoxError, Service, ServiceExt};

use super::proxy::{Proxy, ProxySettings, is_https};
use crate::RootCause;

const TCP_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub(super) struct TransportConnector(pub(super) Arc<ProxySettings>);

impl Service<Uri> for TransportConnector {
    type Response = TokioIo<Transport>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, url: Uri) -> Self::Future {
        let proxy = self.0.select(&url).map(Option::<&Proxy>::cloned);
        Box::pin(async move { connect(url, proxy?).await.map(TokioIo::new) })
    }
}

async fn connect(url: Uri, proxy: Option<Proxy>) -> Result<Transport, BoxError> {
    // Unit tests use only their own servers, whatever the code under test selects.
    #[cfg(test)]
    assert_eq!(proxy.as_ref().map_or(&url, |proxy| &proxy.url).host(), Some("127.0.0.1"));
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(TCP_CONNECT_TIMEOUT));
    let Some(proxy) = proxy else {
        return Ok(Transport { stream: tcp.oneshot(url).await?.into_inner(), is_forwarded: false });
    };
    let is_forwarded = !is_https(&url);
    let stream = if is_forwarded {
        tcp.oneshot(proxy.url.clone()).await.map_err(|error| RootCause::of(&error))
    } else {
        let mut tunnel = Tunnel::new(proxy.url.clone(), tcp);
        if let Some(authorization) = proxy.authorization {
            tunnel = tunnel.with_auth(authorization);
        }
        tunnel.oneshot(url).await.map_err(|error| RootCause::of(&error))
    };
    // The cause becomes part of the text, because messages show only the innermost error.
    let stream =
        stream.map_err(|cause| format!("cannot connect through the proxy {}: {cause}", proxy.url))?;
    Ok(Transport { stream: stream.into_inner(), is_forwarded })
}

pub(super) struct Transport {
    stream: TcpStream,
    /// Whether the peer is a proxy that needs the whole URL in each request.
    is_forwarded: bool,
}

impl Connection for Transport {
    fn connected(&self) -> Connected {
        self.stream.connected().proxy(self.is_forwarded)
    }
}

impl AsyncRead for Transport {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Transport {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
