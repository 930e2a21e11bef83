//! The server that `--serve` starts.

use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, ToSocketAddrs};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::NamedTempFile;

use crate::observation::run::Exit;
use crate::process::{Process, quote_output};
use crate::run::Context;
use crate::{Address, Cluster, TestError};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn url_of(mut address: SocketAddr) -> String {
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    format!("http://{address}")
}

pub(super) fn free_address() -> io::Result<Address> {
    let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
    Ok(Address { host: Ipv4Addr::LOCALHOST.to_string(), port })
}

pub(super) fn is_listening(address: &Address) -> bool {
    let mut sockets = (address.host.as_str(), address.port).to_socket_addrs().into_iter().flatten();
    sockets.any(|socket| TcpStream::connect_timeout(&socket, CONNECT_TIMEOUT).is_ok())
}

pub(super) struct ServerProcess {
    script: String,
    address: Address,
    /// The values of `$SERVER_URL` and `$SERVER_COPY`.
    url: String,
    copy: usize,
    output: NamedTempFile,
    /// The part of the output that no run has taken yet.
    unread: File,
    process: Option<Process>,
}

impl ServerProcess {
    pub(super) fn new(script: &str, address: Address, url: String, copy: usize) -> Result<Self, TestError> {
        if is_listening(&address) {
            return Err(TestError::Untestable(format!(
                "another server already listens on {address}. Stop it, or remove --serve"
            )));
        }
        let output = NamedTempFile::with_prefix("borealis-test-server-")?;
        Ok(Self {
            script: script.to_owned(),
            address,
            url,
            copy,
            unread: output.reopen()?,
            output,
            process: None,
        })
    }

    /// Ends any earlier process, and waits until the new one accepts connections.
    pub(super) fn start(
        &mut self,
        context: &Context<'_>,
        cluster: &dyn Cluster,
        timeout: Duration,
    ) -> Result<(), TestError> {
        let deadline = Instant::now() + timeout;
        if self.process.take().is_some() {
            cluster.end_daemons();
            context.interruption.wait_for(|| {
                Ok((!is_listening(&self.address) || Instant::now() >= deadline).then_some(()))
            })?;
        }
        let mut command = Command::new("sh");
        command.args(["-c", &self.script]).stdin(Stdio::null());
        command.env("PORT", self.address.port.to_string()).env("SERVER_URL", &self.url);
        command.env("SERVER_COPY", self.copy.to_string());
        cluster.endpoints().set_environment(&mut command, 0, false);
        self.process =
            Some(Process::spawn(cluster, command, File::options().append(true).open(self.output.path())?)?);
        let problem = context.interruption.wait_for(|| {
            Ok(match self.exit(context, Duration::ZERO)? {
                Some(exit) => Some(Some(format!("{exit}. It must stay in the foreground"))),
                None if is_listening(&self.address) => Some(None),
                None if Instant::now() < deadline => None,
                None => Some(Some(format!(
                    "does not listen on {}. It must use $PORT, or --server must name its address",
                    self.address
                ))),
            })
        })?;
        let Some(problem) = problem else { return Ok(()) };
        Err(TestError::Untestable(format!("the server {problem}{}", self.quote_output())))
    }

    pub(super) fn quote_output(&self) -> String {
        quote_output(&self.output)
    }

    /// Returns how the process has ended, if it does so within `time`.
    pub(super) fn exit(&mut self, context: &Context<'_>, time: Duration) -> Result<Option<Exit>, TestError> {
        let began = Instant::now();
        context.interruption.wait_for(|| {
            let exit = self.process.as_mut().map_or(Ok(None), Process::exit)?;
            Ok((exit.is_some() || began.elapsed() >= time).then_some(exit))
        })
    }

    pub(super) fn move_output(&mut self, target: &mut impl io::Write) -> io::Result<()> {
        io::copy(&mut self.unread, target).map(drop)
    }
}
