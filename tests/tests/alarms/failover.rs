//! Rulers of a cluster are killed in each phase of an alert.

use bonghwa_testkit::Node;
use bonghwa_testkit::provider::HANG;
use bonghwa_tests::nodes::Nodes;

use super::*;

/// Starts a second ruler, and kills the first. The first was the leader and held all rule groups.
async fn replace(ruler: &mut Node, name: &str, flags: &[String]) -> Result<()> {
    let mut next = Node::start(name, "ruler", flags)?;
    ruler.kill9()?;
    next.ready().await?;
    next.says(&["this ruler leads"]).await?;
    *ruler = next;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_notification_is_sent_once_whichever_ruler_dies() -> Result<()> {
    let world = World::new().await?;
    let rule = json!({ "alert": "Odd", "for": "5s", "expr": "SELECT count(*) FROM logs HAVING count(*) % 2 = 1" });
    world.file(
        "rules/a.yml",
        &json!({ "groups": [{ "name": "a", "language": "sql", "interval": "1s", "rules": [rule] }] }).to_string(),
    )?;
    let config = format!(
        "cluster: {{ unreachable_after: 3s }}\nruler: {{ {PERSON}, rules: '@DIR@/rules', rule_pack: none }}"
    );
    let config = ["--config".to_owned(), world.file("bonghwa.yaml", &config)?];
    let nodes = Nodes::start(&config).await?;
    let (flags, alerts) = (nodes.joining(&config), nodes.querier.url("/api/v1/alerts"));
    let mut ruler = Node::start("first", "ruler", &flags)?;
    let active_at = async |state| {
        anyhow::Ok(
            serde_json::from_str::<Value>(&answers(&alerts, &[state]).await?)?["data"]["alerts"][0]
                ["activeAt"]
                .clone(),
        )
    };

    world.chat.fail(HANG, Value::Null);
    error(&nodes.distributor.url(""), "default", "a", "one").await?;
    let pending_since = active_at("pending").await?;
    replace(&mut ruler, "while-pending", &flags).await?;
    ensure!(
        active_at("firing").await? == pending_since,
        "`for` began anew"
    );

    world
        .chat
        .gets("a message hangs", |call| call.status == HANG)
        .await?;
    replace(&mut ruler, "while-sending", &flags).await?;
    world.chat.shows(&["FIRING"]).await?;
    // The ruler logs `notified` only after meta has stored the record of the notification.
    ruler.says(&["notified"]).await?;
    replace(&mut ruler, "while-firing", &flags).await?;

    world.chat.fail(HANG, Value::Null);
    error(&nodes.distributor.url(""), "default", "a", "two").await?;
    world
        .chat
        .gets("the resolve hangs", |call| {
            call.status == HANG && call.text.contains("RESOLVED")
        })
        .await?;
    let mut second = Node::start("second", "ruler", &flags)?;
    let mut third = Node::start("third", "ruler", &flags)?;
    ruler.kill9()?;
    world
        .chat
        .gets("a reply", |call| {
            call.body["reply_parameters"]["message_id"] == 1
        })
        .await?;
    second.stop().await?;
    third.stop().await?;
    let sent: Vec<_> = world
        .chat
        .messages()
        .iter()
        .filter_map(|message| message.text.chars().next())
        .collect();
    ensure!(sent == ['🔴', '✅'], "{:#?}", world.chat.calls());
    nodes.stop().await
}
