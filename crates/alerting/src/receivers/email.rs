//! E-mail, through one SMTP server.

use bonghwa_promconfig::tls::Files;
use bonghwa_promconfig::{TlsOptions, TlsVersion};
use bonghwa_seam as seam;
use lettre::Message;
use lettre::address::Envelope;
use lettre::message::header::{HeaderName, HeaderValue};
use lettre::message::{Mailbox, Mailboxes, MultiPart, SinglePart};
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{
    self, AsyncSmtpConnection, Certificate, CertificateStore, Identity, TlsParameters,
};
use lettre::transport::smtp::extension::ClientId;
use lettre::transport::smtp::{self};
use serde_json::Value;

use super::{Failure, Fields, Kind, TIMEOUT, Transport, text};
use crate::clip;
use crate::error::{AlertingError, Result};
use crate::message::Markup;

/// The port on which TLS begins at once.
const IMPLICIT_TLS: u16 = 465;

pub(super) const KIND: Kind = Kind {
    name: "email",
    defaults: r#"{ send_resolved: false, to: '', from: '', hello: localhost, smarthost: '', auth_username: '',
        auth_password: '', auth_password_file: '', auth_identity: '', require_tls: true, force_implicit_tls: '',
        headers: {}, subject: '{{ template "email.default.subject" . }}',
        html: '{{ template "email.default.html" . }}', text: '{{ template "email.default.text" . }}' }"#,
    required: &["to", "from", "smarthost"],
    global: "smtp_",
    formatted: (&["html"], Markup::HTML),
    transport: Transport::Email,
};

/// Finds the configuration errors that can be detected without an alert.
pub(super) fn check(fields: &Fields) -> Result<()> {
    for key in ["to", "from"]
        .into_iter()
        .filter(|key| !fields.text(key).contains("{{"))
    {
        mailboxes(key, fields.text(key))?;
    }
    if !["", fields.text("auth_username")].contains(&fields.text("auth_identity")) {
        return Err(AlertingError::key(
            "auth_identity",
            "differs from `auth_username`, which is not supported",
            "leave it out",
        ));
    }
    smarthost(fields).map(drop)
}

fn smarthost(fields: &Fields) -> Result<(&str, u16)> {
    let parts = fields
        .text("smarthost")
        .rsplit_once(':')
        .filter(|(host, _)| !host.contains('/'));
    let parts =
        parts.and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse().ok()?)));
    parts.ok_or_else(|| {
        AlertingError::key(
            "smarthost",
            "is no host with a port",
            "write it like smtp.example.com:587",
        )
    })
}

fn mailboxes(key: &str, list: &str) -> Result<Vec<Mailbox>> {
    let parsed = list
        .trim()
        .trim_end_matches(',')
        .parse::<Mailboxes>()
        .map(Vec::from)
        .unwrap_or_default();
    match parsed.is_empty() {
        true => Err(AlertingError::key(
            key,
            format!("is {:?}", clip(list, 80)),
            "write addresses like a@example.com, with commas between",
        )),
        false => Ok(parsed),
    }
}

/// Builds the mail from the rendered settings. As in Alertmanager, only `to` decides who receives
/// it.
fn message(keys: &Value) -> Result<Message> {
    let (from, to) = (
        mailboxes("from", text(&keys["from"]))?.remove(0),
        mailboxes("to", text(&keys["to"]))?,
    );
    let envelope = Envelope::new(
        Some(from.email.clone()),
        to.iter().map(|to| to.email.clone()).collect(),
    );
    let one_line = |value: &Value| clip(text(value).replace(char::is_control, " ").trim(), 900);
    let mut mail = Message::builder()
        .envelope(envelope?)
        .message_id(Some(format!(
            "<{:x}.{:x}@{}>",
            seam::unix_nanos(),
            seam::random(),
            from.email.domain()
        )))
        .subject(one_line(&keys["subject"]))
        .from(from);
    mail = to.into_iter().fold(mail, |mail, to| mail.to(to));
    for (name, value) in keys["headers"].as_object().into_iter().flatten() {
        let valid = HeaderName::new_from_ascii(name.clone())
            .ok()
            .filter(|_| !name.contains(char::is_control));
        let name = valid.ok_or_else(|| {
            AlertingError::key(
                "headers",
                format!("has {name:?}"),
                "use letters, digits and dashes",
            )
        })?;
        mail = mail.raw_header(HeaderValue::new(name, one_line(value)));
    }
    let mail = match [&keys["text"], &keys["html"]].map(|body| text(body).to_owned()) {
        [plain, html] if html.is_empty() => mail.singlepart(SinglePart::plain(plain)),
        [plain, html] if plain.is_empty() => mail.singlepart(SinglePart::html(html)),
        [plain, html] => mail.multipart(MultiPart::alternative_plain_html(plain, html)),
    };
    Ok(mail?)
}

/// Sends the mail, and returns the server's answer.
pub(super) async fn send(
    fields: &Fields,
    tls: &TlsOptions,
    keys: &Value,
) -> Result<String, Failure> {
    let mail = message(keys).map_err(Failure::lasting)?;
    let sending = async {
        let mut connection = connect(fields, tls).await?;
        let answer = connection
            .send(mail.envelope(), &mail.formatted())
            .await
            .map_err(failed(fields, "`from` and `to`"))?;
        Ok((
            connection,
            fields.shown(format!(
                "{} {}",
                answer.code(),
                answer.first_line().unwrap_or_default()
            )),
        ))
    };
    let silent = |_| {
        Err(Failure::passing(
            "the server gave no answer in time: check `smarthost` and its port".into(),
        ))
    };
    let sent = seam::timeout(TIMEOUT * 3, sending)
        .await
        .unwrap_or_else(silent);
    let (mut connection, answer) = sent?;
    // The server has the mail, whatever happens now.
    let _ = seam::timeout(TIMEOUT / 10, connection.quit()).await;
    Ok(answer)
}

/// Opens an SMTP connection that is ready to send a mail.
async fn connect(fields: &Fields, options: &TlsOptions) -> Result<AsyncSmtpConnection, Failure> {
    let ((host, port), hello) = (
        smarthost(fields).map_err(Failure::lasting)?,
        ClientId::Domain(fields.text("hello").into()),
    );
    let tls = || seam::in_place(|| tls(fields, host, options));
    let implicit = fields.flag("force_implicit_tls")
        || fields.text("force_implicit_tls").is_empty() && port == IMPLICIT_TLS;
    let connecting = AsyncSmtpConnection::connect_tokio1(
        (host, port),
        Some(TIMEOUT),
        &hello,
        implicit.then(tls).transpose()?,
        None,
    );
    let mut connection = connecting
        .await
        .map_err(failed(fields, "`smarthost` and `tls_config`"))?;
    if fields.flag("require_tls") && !implicit {
        connection
            .starttls(tls()?, &hello)
            .await
            .map_err(failed(fields, "`require_tls` and `tls_config`"))?;
    }
    if !fields.text("auth_username").is_empty() {
        if !connection.is_encrypted() && !matches!(host, "localhost" | "127.0.0.1" | "::1") {
            return Err(Failure::lasting(
                "the password would travel unencrypted: set `require_tls: true`",
            ));
        }
        let credentials = Credentials::new(
            fields.text("auth_username").into(),
            fields.text("auth_password").into(),
        );
        connection
            .auth(DEFAULT_MECHANISMS, &credentials)
            .await
            .map_err(failed(fields, "`auth_username` and `auth_password`"))?;
    }
    Ok(connection)
}

fn tls(fields: &Fields, host: &str, options: &TlsOptions) -> Result<TlsParameters, Failure> {
    let (Files { ca, cert, key }, wrong) = (
        Files::read(options).map_err(Failure::passing)?,
        failed(fields, "`tls_config`"),
    );
    let mut tls = TlsParameters::builder(options.server_name.as_deref().unwrap_or(host).into())
        .dangerous_accept_invalid_certs(options.insecure_skip_verify)
        .dangerous_accept_invalid_hostnames(options.insecure_skip_verify);
    if let Some(ca) = ca {
        tls = tls
            .certificate_store(CertificateStore::None)
            .add_root_certificate(Certificate::from_pem(&ca).map_err(&wrong)?);
    }
    if let Some((cert, key)) = cert.zip(key) {
        tls = tls.identify_with(Identity::from_pem(&cert, &key).map_err(&wrong)?);
    }
    if options.min_version == Some(TlsVersion::TLS13) {
        tls = tls.set_min_tls_version(client::TlsVersion::Tlsv13);
    }
    tls.build().map_err(wrong)
}

/// SMTP replies 4xx are temporary failures, and 5xx are permanent.
fn failed(fields: &Fields, keys: &'static str) -> impl Fn(smtp::Error) -> Failure {
    move |error| Failure {
        message: format!("{}: check {keys}", fields.shown(error.to_string())),
        retry: !error.is_permanent(),
    }
}
