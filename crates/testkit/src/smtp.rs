//! An SMTP server that requires TLS and a password. A test can make it refuse mail.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::Result;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use crate::tls::Files;

/// The password of the user `team`.
pub const PASSWORD: &str = "secret-of-mail";
/// User and password, as AUTH PLAIN sends them.
const PLAIN: &str = "AUTH PLAIN AHRlYW0Ac2VjcmV0LW9mLW1haWw=";

/// The server. It listens until the test ends.
#[derive(Clone)]
pub struct Smtp {
    /// The server's host and port.
    pub address: String,
    state: Arc<Mutex<State>>,
}

/// The mock server's state, which a test can set and read.
#[derive(Default)]
pub struct State {
    /// The replies to the next RCPT commands, the last one first. An empty one cuts the connection.
    pub refusals: Vec<&'static str>,
    /// The RCPT commands and the data of each mail.
    pub mails: Vec<String>,
}

impl Smtp {
    /// Starts the server. With `implicit`, TLS begins at once instead of after STARTTLS.
    pub async fn start(files: &Files, implicit: bool) -> Result<Self> {
        let (listener, tls) = (TcpListener::bind("127.0.0.1:0").await?, files.acceptor()?);
        let smtp = Smtp {
            address: listener.local_addr()?.to_string(),
            state: Arc::default(),
        };
        let server = smtp.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(server.clone().serve(stream, tls.clone(), implicit));
            }
        });
        Ok(smtp)
    }

    /// Locks and returns the server's planned refusals and received mails.
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn serve(
        self,
        mut stream: tokio::net::TcpStream,
        tls: TlsAcceptor,
        implicit: bool,
    ) -> Result<()> {
        if !implicit {
            self.talk(&mut stream, true, false).await?;
        }
        self.talk(tls.accept(stream).await?, implicit, true).await
    }

    async fn talk(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        greets: bool,
        secure: bool,
    ) -> Result<()> {
        let (mut lines, mut mail, mut known) =
            (BufReader::new(stream).lines(), String::new(), false);
        if greets {
            lines
                .get_mut()
                .write_all(b"220 mail.example.com ESMTP\r\n")
                .await?;
        }
        while let Some(line) = lines.next_line().await? {
            known |= line == PLAIN;
            let reply = match line.split(' ').next().unwrap_or_default() {
                "EHLO" if secure => "250-mail.example.com\r\n250 AUTH PLAIN",
                "EHLO" => "250-mail.example.com\r\n250 STARTTLS",
                "STARTTLS" => "220 2.0.0 Ready to start TLS",
                "QUIT" => "221 2.0.0 Bye",
                "AUTH" if known => "235 2.7.0 Accepted",
                "AUTH" => "535 5.7.8 Username and Password not accepted",
                _ if !secure || !known => "530 5.7.0 Authentication required",
                "RCPT" => {
                    mail += &format!("{line}\n");
                    self.state().refusals.pop().unwrap_or("250 2.1.5 OK")
                }
                "DATA" => {
                    lines.get_mut().write_all(b"354 Go ahead\r\n").await?;
                    while let Some(line) = lines.next_line().await?.filter(|line| line != ".") {
                        mail += &format!("{line}\n");
                    }
                    self.state().mails.push(std::mem::take(&mut mail));
                    "250 2.0.0 Queued"
                }
                _ => "250 2.1.0 OK",
            };
            anyhow::ensure!(!reply.is_empty(), "the connection is cut");
            lines
                .get_mut()
                .write_all(format!("{reply}\r\n").as_bytes())
                .await?;
            if reply.starts_with("22") {
                break;
            }
        }
        Ok(())
    }
}
