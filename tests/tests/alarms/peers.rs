//! Gives the same input to Bonghwa and to Debian's Alertmanager, amtool and promtool, and compares
//! the results.

use std::collections::BTreeMap;
use std::path::PathBuf;

use bonghwa_testkit::Program;

use super::*;

async fn tool(program: PathBuf, args: &[&str]) -> Result<String> {
    let output = tokio::process::Command::new(program)
        .args(args)
        .output()
        .await?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    ensure!(output.status.success(), "{args:?}: {text}");
    Ok(text)
}

#[tokio::test(flavor = "multi_thread")]
async fn unit_tests_get_the_verdict_of_promtool() -> Result<()> {
    let (world, test) = (World::new().await?, fixture("alarms/rules_test.yml")?);
    world.file("rules.yml", &fixture("alarms/rules.yml")?)?;
    for (right, wrong) in [
        ("", ""),
        ("3m, alert", "4m, alert"),
        ("8m", "9m"),
        ("9m", "8m"),
        ("a;b;", "b;a;"),
        ("120", "121"),
        ("10m", "7m"),
        ("exp_labels", "labels"),
    ] {
        let file = world.file("test.yml", &test.replace(right, wrong))?;
        let verdicts = [
            tool(tools::promtool()?, &["test", "rules", &file]).await,
            bonghwa(&["rules", "test", &file]).await,
        ];
        ensure!(
            verdicts
                .iter()
                .all(|verdict| verdict.is_ok() == right.is_empty()),
            "with {wrong:?}: {verdicts:?}"
        );
    }
    Ok(())
}

/// Debian's promtool is too old for native histograms and `start_timestamp`, so this test does not
/// compare with it.
#[tokio::test(flavor = "multi_thread")]
async fn unit_tests_have_native_histograms_and_a_start() -> Result<()> {
    let world = World::new().await?;
    for (sum, passes) in [(6, true), (7, false)] {
        let input = json!({ "series": "h", "values": "{{count:1 sum:2 buckets:[1]}}+{{count:1 sum:2 buckets:[1]}}x3" });
        let sample =
            json!({ "labels": "h", "histogram": format!("{{{{count:3 sum:{sum} buckets:[3]}}}}") });
        let case = json!({ "expr": "h @ 1767225720", "exp_samples": [sample] });
        let test = json!({ "start_timestamp": "2026-01-01T00:00:00Z", "input_series": [input], "promql_expr_test": [case] });
        let verdict = bonghwa(&[
            "rules",
            "test",
            &world.file("test.yml", &json!({ "tests": [test] }).to_string())?,
        ])
        .await;
        ensure!(verdict.is_ok() == passes, "{verdict:?}");
    }
    Ok(())
}

async fn alertmanager(world: &World) -> Result<(Program, String)> {
    let (config, address) = (
        world.file("alertmanager.yml", &fixture("alarms/alertmanager.yml")?)?,
        Program::address()?,
    );
    // Debian's build reads its templates from /usr/share. Mount the unpacked templates there, in a
    // private namespace.
    let script =
        r#"mount --bind "$0/share" /usr/share && exec "$0/bin/prometheus-alertmanager" "$@""#;
    let unshare = ["--map-root-user", "--mount", "sh", "-c", script].map(String::from);
    let args = [
        tools::alertmanager()?.display().to_string(),
        format!("--config.file={config}"),
        format!("--storage.path={}", world.dir.path().display()),
        format!("--web.listen-address={address}"),
        "--cluster.listen-address=".into(),
    ];
    let program = Program::start("unshare".into(), &[unshare, args].concat(), &address).await?;
    Ok((program, format!("http://{address}")))
}

/// Posts alerts in three rounds. Returns the notifications that each URL path received, and the
/// output of amtool.
async fn play(
    url: &str,
    provider: &Provider,
) -> Result<(BTreeMap<String, Vec<String>>, Vec<String>)> {
    let flags = format!("--alertmanager.url={url} --no-version-check");
    let amtool = async |args: &str| {
        tool(
            tools::alertmanager()?.join("bin/amtool"),
            &Vec::from_iter(flags.split(' ').chain(args.split(' '))),
        )
        .await
    };
    let wave = async |alerts: &[&str], ends: bool, total: usize| {
        let alert = |values: &&str| {
            let labels: BTreeMap<_, _> = ["alertname", "team", "severity", "zone"]
                .into_iter()
                .zip(values.split(' '))
                .collect();
            json!({ "labels": labels, "annotations": { "summary": values }, "endsAt": if ends { "2020-01-01T00:00:00Z" } else { "2200-01-01T00:00:00Z" } })
        };
        post(
            &format!("{url}/api/v2/alerts"),
            &alerts.iter().map(alert).collect(),
        )
        .await?;
        let came = || {
            std::future::ready(if provider.calls().len() >= total {
                Ok(())
            } else {
                Err(format!("{:?}", provider.calls()))
            })
        };
        wait::until(
            &format!("{url} sends {total} notifications"),
            Duration::from_secs(30),
            came,
        )
        .await
    };
    let silence = amtool("silence add --author=a --comment=b alertname=~Qui.*").await?;
    let first = [
        "Outage db critical a",
        "Slow db warning a",
        "Note web info a",
        "Note web info b",
        "Note web info night",
        "Note web info later",
        "Quiet none",
        "Disk none",
        "Page ops",
    ];
    wave(&first, false, 8).await?;
    let mut shown = Vec::new();
    for query in [
        "alert query",
        "alert query --silenced",
        "alert query --inhibited",
        "alert query --receiver=db",
        "alert query team=ops",
    ] {
        let alerts: Vec<Value> =
            serde_json::from_str(&amtool(&format!("--output=json {query}")).await?)?;
        shown.extend(alerts.iter().map(|alert| {
            format!(
                "{query}: {} {} {}",
                alert["labels"], alert["receivers"], alert["status"]["inhibitedBy"]
            )
        }));
    }
    shown.sort();
    has(&amtool("silence query").await?, &[silence.trim()])?;
    amtool(&format!("silence expire {}", silence.trim())).await?;
    wave(&["Disk other"], false, 10).await?;
    wave(&["Outage db critical a", "Disk none", "Page ops"], true, 18).await?;
    let mut sent: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for call in provider.calls() {
        sent.entry(format!("{} {}", call.target, call.body["groupKey"]))
            .or_default()
            .push(comparable(call.body).to_string());
    }
    Ok((sent, shown))
}

/// Prepares a value for comparison. Removes times, addresses, empty strings and `false` fields, and
/// sorts lists.
fn comparable(value: Value) -> Value {
    match value {
        Value::Object(pairs) => {
            let kept = pairs.into_iter().filter(|(key, value)| {
                !["startsAt", "endsAt", "externalURL"].contains(&&**key)
                    && value != ""
                    && *value != false
            });
            kept.map(|(key, value)| (key, comparable(value))).collect()
        }
        Value::Array(items) => BTreeMap::from_iter(
            items
                .into_iter()
                .map(comparable)
                .map(|item| (item.to_string(), item)),
        )
        .into_values()
        .collect(),
        other => other,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_configuration_gives_the_notifications_of_alertmanager() -> Result<()> {
    let (theirs, ours) = (World::new().await?, World::new().await?);
    let (_running, their_url) = alertmanager(&theirs).await?;
    ours.file("alertmanager.yml", &fixture("alarms/alertmanager.yml")?)?;
    let mut server = ours
        .server("ruler: { alertmanager_config: '@DIR@/alertmanager.yml' }")
        .await?;
    let our_url = server.url("/alertmanager");
    let (expected, got) =
        tokio::try_join!(play(&their_url, &theirs.chat), play(&our_url, &ours.chat))?;
    for (key, sent) in &expected.0 {
        ensure!(
            got.0.get(key) == Some(sent),
            "{key}: Alertmanager sent\n{sent:#?}\nand Bonghwa\n{:#?}",
            got.0.get(key)
        );
    }
    ensure!(got == expected, "{got:#?}\nis not\n{expected:#?}");
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_external_alertmanager_gets_the_alerts() -> Result<()> {
    let world = World::new().await?;
    let (_running, url) = alertmanager(&world).await?;
    let mut server = world
        .server(&format!(
            "ruler: {{ alertmanager_urls: ['{url}'], pack: {{ error_window: 10s }} }}"
        ))
        .await?;
    error(&server.url(""), "default", "cart", "failed").await?;
    for status in ["firing", "resolved"] {
        world
            .chat
            .gets(status, |call| {
                call.body["status"] == status && call.body["commonLabels"]["service"] == "cart"
            })
            .await?;
    }
    server.stop().await
}
