//! Mail through a server that demands TLS and a password.

use bonghwa_testkit::smtp::{PASSWORD, Smtp};
use bonghwa_testkit::tls::Authority;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_mail_outlasts_refusals_and_mistakes_name_their_key() -> Result<()> {
    let (world, authority) = (World::new().await?, Authority::new("mail")?);
    let files = authority.issue(world.dir.path(), &authority)?;
    let (smtp, implicit) = (
        Smtp::start(&files, false).await?,
        Smtp::start(&files, true).await?,
    );
    world.file("password", PASSWORD)?;
    let config = |mut own: Value| {
        own["to"] = own
            .get("to")
            .cloned()
            .unwrap_or("a@example.com, 김 <b@example.com>".into());
        let global = json!({
            "smtp_smarthost": smtp.address, "smtp_from": "Bonghwa <alarm@example.com>", "smtp_auth_username": "team",
            "smtp_auth_password_file": "password", "smtp_tls_config": { "ca_file": files.ca },
        });
        let (route, receiver) = (
            json!({ "receiver": "team", "group_wait": "0s" }),
            json!({ "name": "team", "email_configs": [own] }),
        );
        world.file(
            "am.yml",
            &json!({ "global": global, "route": route, "receivers": [receiver] }).to_string(),
        )
    };

    config(json!({ "headers": { "subject": "{{ .CommonLabels.service }} fails" } }))?;
    smtp.state().refusals = vec!["", "451 4.7.1 Greylisted"];
    let mut server = world
        .server("ruler: { alertmanager_config: '@DIR@/am.yml' }")
        .await?;
    error(
        &server.url(""),
        "default",
        "cart\r\nBcc: c@example.com",
        "<i>no price</i>",
    )
    .await?;
    let taken = || std::future::ready(smtp.state().mails.pop().ok_or(String::new()));
    let mail = wait::until("a mail", Duration::from_secs(60), taken).await?;
    has(
        &mail,
        &[
            "RCPT TO:<a@example.com>\nRCPT TO:<b@example.com>\n",
            "ubject: cart Bcc: c@example.com fails\n",
        ],
    )?;
    has(
        &mail.replace("=\n", ""),
        &[
            "text/plain",
            "<i>no price</i>",
            "text/html",
            "&lt;i&gt;no price",
        ],
    )?;
    ensure!(
        smtp.state().refusals.is_empty() && mail.matches("ubject:").count() == 1,
        "{mail}"
    );
    server.stop().await?;

    smtp.state().refusals = vec!["550 5.1.1 No such user"];
    for (own, told) in [
        (json!({}), ["Err(", "No such user", "`to`"]),
        (
            json!({ "smarthost": implicit.address, "force_implicit_tls": true }),
            ["Ok(", "250", "Queued"],
        ),
        (
            json!({ "tls_config": { "insecure_skip_verify": true } }),
            ["Ok(", "250", "Queued"],
        ),
        (
            json!({ "tls_config": {} }),
            ["Err(", "certificate", "`tls_config`"],
        ),
        (
            json!({ "auth_password": "wr{{ong" }),
            ["Err(", "535", "`auth_password`"],
        ),
        (
            json!({ "smarthost": "localhost" }),
            ["Err(", "am.yml", "`smarthost` is no host with a port"],
        ),
        (
            json!({ "to": "a@example.com; b@example.com" }),
            ["Err(", "`to`", "commas"],
        ),
    ] {
        has(
            &format!(
                "{:?}",
                bonghwa(&[
                    "alert",
                    "test",
                    "team",
                    "--alertmanager-config",
                    &config(own)?
                ])
                .await
            ),
            &told,
        )?;
    }
    Ok(())
}
