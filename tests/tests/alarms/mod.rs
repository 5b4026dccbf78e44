//! Tests alarms from telemetry to the chat message: rules, notifications, causes and web pages.

mod causes;
mod email;
mod errors;
mod failover;
mod guards;
mod loki;
mod peers;
mod recorded;
mod restarts;
mod rules;
mod services;
mod small_machine;
mod story;
mod telegram;
mod upgrade;

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::provider::{Provider, TOKEN};
use bonghwa_testkit::{Server, Store, tools, wait};
use serde_json::{Value, json};
use tempfile::TempDir;

/// A mock chat provider, and a directory for the server's files.
struct World {
    chat: Provider,
    dir: TempDir,
}

impl World {
    async fn new() -> Result<Self> {
        let world = World {
            chat: Provider::start().await?,
            dir: tempfile::tempdir()?,
        };
        std::fs::create_dir(world.dir.path().join("rules"))?;
        world.file("token", &format!("{TOKEN}\n"))?;
        Ok(world)
    }

    /// Writes a file atomically, and returns its path. Replaces `@URL@` with the provider's URL,
    /// and `@DIR@` with the directory.
    fn file(&self, name: &str, text: &str) -> Result<String> {
        let [new, path] = [".new", name].map(|name| self.dir.path().join(name));
        std::fs::write(
            &new,
            text.replace("@URL@", &self.chat.url)
                .replace("@DIR@", &self.dir.path().to_string_lossy()),
        )?;
        std::fs::rename(new, &path)?;
        Ok(path.display().to_string())
    }

    /// Starts a server with this configuration.
    async fn server(&self, config: &str) -> Result<Server> {
        Server::start_with(
            Store::Local,
            &[("BONGHWA_CONFIG", &self.file("bonghwa.yaml", config)?)],
        )
        .await
    }
}

/// Settings for the `ruler` section. `GROUP` sends all notifications to a group chat. `PERSON`
/// sends them to a private chat, which has a higher rate limit.
const GROUP: &str =
    "telegram: { bot_token_file: '@DIR@/token', chat_id: -100123, api_url: '@URL@' }";
const PERSON: &str = "telegram: { bot_token_file: '@DIR@/token', chat_id: 7, api_url: '@URL@' }";

/// Returns the time `seconds` ago, in Unix nanoseconds.
fn ago(seconds: f64) -> u64 {
    (SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default() - Duration::from_secs_f64(seconds))
        .as_nanos() as u64
}

fn client() -> reqwest::Client {
    static CLIENT: std::sync::LazyLock<reqwest::Client> = std::sync::LazyLock::new(|| {
        reqwest::Client::builder()
            .no_proxy()
            .pool_max_idle_per_host(0)
            .build()
            .unwrap_or_default()
    });
    CLIENT.clone()
}

/// Sends a request that must succeed, and returns the response body.
async fn send(request: reqwest::RequestBuilder) -> Result<String> {
    let answer = request.send().await?;
    let (status, text) = (answer.status(), answer.text().await?);
    ensure!(status.is_success(), "{status}: {text}");
    Ok(text)
}

async fn post(url: &str, body: &Value) -> Result<String> {
    send(client().post(url).json(body)).await
}

/// Waits until the answer of a URL has all of these texts.
async fn answers(url: &str, texts: &[&str]) -> Result<String> {
    let ask = || async {
        let text = send(client().get(url))
            .await
            .map_err(|error| error.to_string())?;
        if texts.iter().all(|wanted| text.contains(wanted)) {
            return Ok(text);
        }
        wait::moment(Duration::from_millis(100)).await;
        Err(text)
    };
    wait::until(
        &format!("{url} has {texts:?}"),
        Duration::from_secs(60),
        ask,
    )
    .await
}

/// Pushes one error line of a service.
async fn error(base: &str, tenant: &str, service: &str, line: &str) -> Result<()> {
    let stream = json!({ "stream": { "app": service, "level": "error" }, "values": [[ago(0.0).to_string(), line]] });
    let push = client()
        .post(format!("{base}/loki/api/v1/push"))
        .header("x-scope-orgid", tenant);
    send(push.json(&json!({ "streams": [stream] })))
        .await
        .map(drop)
}

/// Runs a `bonghwa` command. If it fails, the error includes the command's output.
async fn bonghwa(args: &[&str]) -> Result<String> {
    tools::run(&Vec::from_iter(args.iter().map(|arg| arg.as_ref()))).await
}

fn fixture(name: &str) -> Result<String> {
    std::fs::read_to_string(tools::tests_dir().join(name)).context(name.to_owned())
}

fn has(text: &str, wanted: &[&str]) -> Result<()> {
    ensure!(
        wanted.iter().all(|wanted| text.contains(wanted)),
        "{wanted:?} are not all in:\n{text}"
    );
    Ok(())
}
