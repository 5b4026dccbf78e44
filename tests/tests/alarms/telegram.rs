//! Tests Telegram's limits and error responses, and the pages that the buttons of a message open.

use bonghwa_testkit::Program;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn text_stays_text_and_a_link_opens_one_alert() -> Result<()> {
    let (world, pages) = (World::new().await?, Program::address()?);
    let ruler = format!("ruler: {{ {GROUP}, language: ko, time_zone: Asia/Seoul }}");
    let mut server = world
        .server(&format!(
            "{ruler}\npages_listen: '{pages}'\nexternal_url: https://alarms.example.com/"
        ))
        .await?;
    let odd = "<script>&amp; *a* _b_ `c` 'd' \\ 🔥 결제";
    error(
        &server.url(""),
        "shop",
        odd,
        &format!("line {odd} {}", "가".repeat(10_000)),
    )
    .await?;
    let message = world
        .chat
        .shows(&[
            "🔴 발생 · 심각 — 오류 로그 · shop",
            &format!("\n{odd} · "),
            &format!("line {odd}"),
            "KST",
        ])
        .await?;
    ensure!(message.body["parse_mode"] == "HTML", "{message:?}");

    let button = |at: usize| {
        message.body["reply_markup"]["inline_keyboard"][0][at]["url"]
            .as_str()
            .unwrap_or_default()
    };
    let [alert, runbook, silence] = [0, 1, 2]
        .map(|at| button(at).replace("https://alarms.example.com", &format!("http://{pages}")));
    let page = answers(
        &alert,
        &["line &lt;script&gt;&amp;amp;", "<rect", "런북: 오류 로그"],
    )
    .await?;
    ensure!(!page.contains("<script"), "{page}");
    answers(&runbook, &["런북: 오류 로그"]).await?;
    for closed in [
        "/",
        "/api/v1/sql",
        "/api/v2/alerts",
        "/alerts/0",
        "/alerts/shop",
    ] {
        ensure!(
            client()
                .get(format!("http://{pages}{closed}"))
                .send()
                .await?
                .status()
                == 404,
            "{closed}"
        );
    }

    let of_shop = |path: &str| {
        send(
            client()
                .get(server.url(path))
                .header("x-scope-orgid", "shop"),
        )
    };
    answers(&silence, &["<form"]).await?;
    ensure!(
        of_shop("/api/v2/silences").await? == "[]",
        "a GET made a silence"
    );
    has(
        &send(client().post(&silence).form(&[("hours", 4)])).await?,
        &["🔕"],
    )?;
    has(&of_shop("/api/v2/alerts").await?, &["suppressed"])?;
    ensure!(
        send(client().get(server.url("/api/v2/alerts"))).await? == "[]",
        "another tenant sees the alert"
    );
    let list: Value = serde_json::from_str(&of_shop("/api/v2/silences").await?)?;
    let end = format!("silences/{}", list[0]["id"].as_str().context("no silence")?);
    send(
        client()
            .post(server.url(&format!("/{end}")))
            .header("x-scope-orgid", "shop"),
    )
    .await?;
    has(&of_shop("/api/v2/alerts").await?, &[r#""state":"active""#])?;
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_delay_a_message_and_lose_none() -> Result<()> {
    let world = World::new().await?;
    let mut server = world
        .server(&format!(
            "ruler: {{ {PERSON}, pack: {{ error_window: 4s }} }}"
        ))
        .await?;
    world
        .chat
        .fail(429, json!({ "parameters": { "retry_after": 3 } }));
    world.chat.fail(
        502,
        json!({ "description": format!("no upstream for /bot{TOKEN}/") }),
    );
    world.chat.fail(
        400,
        json!({ "parameters": { "migrate_to_chat_id": -1009 } }),
    );
    world.chat.fail(
        400,
        json!({ "description": "Bad Request: can't parse entities" }),
    );
    answers(
        &server.url("/api/v1/rules?rule_name[]=ErrorLogs"),
        &[r#""health":"ok""#],
    )
    .await?;
    error(&server.url(""), "default", "cart", "brief").await?;
    // The alert resolves before Telegram accepts its first message.
    let message = world.chat.shows(&["FIRING", "cart"]).await?;
    ensure!(
        message.body["chat_id"] == -1009 && message.body["parse_mode"].is_null(),
        "{message:?}"
    );
    world.chat.shows(&["RESOLVED", "cart"]).await?;
    let calls = world.chat.calls();
    ensure!(
        calls[1].at - calls[0].at > Duration::from_millis(2990),
        "retry_after was not obeyed"
    );
    server.stop().await?;
    ensure!(
        server.log_tail().contains("/bot<secret>/") && !server.log_tail().contains(TOKEN),
        "{}",
        server.log_tail()
    );

    let test = || async {
        format!(
            "{:?}",
            server
                .run(&["alert", "test", "telegram", "--telegram-chat-id", "-5"])
                .await
        )
    };
    world.chat.fail(
        403,
        json!({ "description": "Forbidden: bot was kicked from the group chat" }),
    );
    has(
        &test().await,
        &["Err(", "bot was kicked", "check `chat_id` -5, add the bot"],
    )?;
    has(&test().await, &["Ok(", "message_id"])?;
    world.file(
        "bonghwa.yaml",
        &format!(
            "ruler: {{ {} }}",
            PERSON.replace("@URL@", &world.chat.url.replace("http", "https"))
        ),
    )?;
    let without_tls = test().await;
    ensure!(
        without_tls.starts_with("Err(") && !without_tls.contains(TOKEN),
        "{without_tls}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_thousand_alerts_are_counted_with_the_critical_ones_first() -> Result<()> {
    let world = World::new().await?;
    let expr = "SELECT 's' || value AS service, CASE value % 100 WHEN 0 THEN 'critical' ELSE 'warning' END AS severity FROM range(10000)";
    let group = json!({ "name": "storm", "language": "sql", "interval": "3s", "rules": [{ "alert": "Storm", "expr": expr }] });
    world.file("rules/storm.yml", &json!({ "groups": [group] }).to_string())?;
    let mut server = world
        .server(&format!(
            "ruler: {{ {GROUP}, rules: '@DIR@/rules', rule_pack: none }}"
        ))
        .await?;
    let counted = async |state: &str| {
        let count = |text: &str| {
            text.lines()
                .next()?
                .strip_suffix(state)?
                .rsplit(' ')
                .next()?
                .parse::<usize>()
                .ok()
        };
        let all = || match world
            .chat
            .messages()
            .iter()
            .filter_map(|message| count(&message.text))
            .sum()
        {
            10_000 => Ok(()),
            sum => Err(format!("{sum} are{state}")),
        };
        wait::until("all alerts are counted", Duration::from_secs(90), || {
            std::future::ready(all())
        })
        .await
    };
    counted(" firing").await?;
    has(
        &world.chat.messages()[0].text,
        &["FIRING · critical — Storm · 100 firing", "+90 more"],
    )?;
    world.file("rules/storm.yml", "groups: []")?;
    counted(" resolved").await?;
    ensure!(
        world.chat.calls().iter().all(|call| call.status == 200),
        "Telegram refused a message"
    );
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn templates_are_escaped_cut_and_replaced_if_they_fail() -> Result<()> {
    let world = World::new().await?;
    world.file(
        "own.tmpl",
        r#"{{ define "own" }}{{ range .Alerts }}<i>{{ .Annotations.text }}</i>{{ end }}{{ end }}"#,
    )?;
    let chat = |id: u8, message: &str| json!({ "chat_id": id, "bot_token_file": "token", "message": message });
    let chats = [
        chat(1, r#"{{ template "own" . }}"#),
        chat(2, "{{ range 9999999 }}{{ end }}"),
    ];
    let receiver = json!({ "name": "a", "telegram_configs": chats, "wechat_configs": [{}], "msteamsv2_configs": [{ "webhook_url": "@URL@/teams" }] });
    let config = json!({ "global": { "telegram_api_url": "@URL@" }, "templates": ["*.tmpl"], "route": { "receiver": "a", "group_wait": "0s" }, "receivers": [receiver] });
    world.file("alertmanager.yml", &config.to_string())?;
    let mut server = world
        .server("ruler: { alertmanager_config: '@DIR@/alertmanager.yml' }")
        .await?;
    let alert = |n: u8| json!({ "labels": { "alertname": "[A](b)", "n": n.to_string() }, "annotations": { "text": format!("<{}>", "x".repeat(1500)) } });
    post(&server.url("/api/v2/alerts"), &(0..5).map(alert).collect()).await?;
    world.chat.shows(&["x><x", "+3 more"]).await?;
    world.chat.shows(&["FIRING", "5 firing"]).await?;
    let card = world
        .chat
        .gets("a card", |call| call.target == "/teams")
        .await?;
    has(
        card.body["attachments"][0]["content"]["body"][1]["text"]
            .as_str()
            .unwrap_or_default(),
        &[r"**FIRING** — \[A\](b)"],
    )?;
    server.stop().await?;
    has(
        &server.log_tail(),
        &[
            "`wechat_configs` is left out",
            "the template in `message` failed: the template did not end",
        ],
    )
}
