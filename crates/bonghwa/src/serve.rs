//! `bonghwa serve`. It binds the listeners first, so that a port conflict shows at once. Then it
//! opens the roles and serves until a signal arrives.
//!
//! A log that fails for good ends the process. It could not acknowledge writes any more, and a
//! restart replays the disk.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use bonghwa_cluster::seam;
use bonghwa_protocol::{GraphServer, IngesterServer, MetaServer, ServerTls};
use bonghwa_querier::Querier;
use futures::future::join_all;
use http::StatusCode;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tonic::transport::server::TcpIncoming;
use tower::ServiceExt;

use crate::auth::{Gate, Speaks};
use crate::compression::compressed;
use crate::config::Config;
use crate::identity::host_name;
use crate::listen::{Listeners, for_browsers, without_silent};
use crate::membership::{self, Member};
use crate::node::{self, Node, PeerServices};
use crate::peer::PeerService;
use crate::{limits, overrides, pages, prometheus, selfotel, trouble};

/// How long requests under way may take after a signal.
const DRAIN: Duration = Duration::from_secs(10);
/// How long other nodes' calls under way may take once this one's logs are closed.
const PEERS_DRAIN: Duration = Duration::from_secs(1);
/// The time limit for the last flush and for closing the logs.
const CLOSE: Duration = Duration::from_secs(60);

/// Runs until SIGTERM or SIGINT, or until a log fails for good.
pub async fn serve(config: Config) -> Result<()> {
    let telemetry = selfotel::start(&config.telemetry)?;
    let roles = config.roles()?;
    let (remote, tls) = node::remote_options(&config)?;
    let gate = Gate::open(&config)?;
    config.announce()?;
    let (stop, stopped) = watch::channel(false);
    let public_tls = config.public_tls_files().map(|files| files.load());
    let public = Listeners::new(public_tls.transpose()?.map(|(server, _)| server), stopped);
    let origins = &config.distributor.allowed_origins;
    let (hang_up, hung_up) = watch::channel(false);
    let http = bind("http", &config.http_listen).await?;
    let grpc = bind("grpc", &config.grpc_listen).await?;
    let linked = if config.pages_listen.is_empty() {
        None
    } else {
        Some(bind("pages", &config.pages_listen).await?)
    };
    let otlp = match roles.has("distributor") {
        true => Some((
            bind("otlp_grpc", &config.otlp_grpc_listen).await?,
            bind("otlp_http", &config.otlp_http_listen).await?,
        )),
        false => None,
    };

    // The API port answers health checks while the logs are replayed.
    let api: Arc<OnceLock<Router>> = Arc::default();
    let starting = Router::new().fallback(dispatch).with_state(api.clone());
    let mut servers = vec![public.listen("http", http, starting, None)?];

    let identity = node::identity(&config, &roles)?;
    let address = advertised(&config, grpc.local_addr()?);
    let member = Member {
        identity,
        address,
        zone: config.zone.clone(),
        roles: roles.names(),
    };
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"), node = member.identity.name, roles = member.roles.join(","),
        advertise = member.address, data_dir = %config.data_dir.display(), object_store = config.object_store_url(),
        "starting"
    );
    // Other nodes are answered from here on: meta's first election needs it.
    let doors = PeerServices::new();
    let internal = tonic::service::Routes::new(MetaServer::service(doors.meta.clone()))
        .add_service(IngesterServer::service(doors.ingester.clone()))
        .add_service(GraphServer::service(doors.graph.clone()))
        .add_service(PeerService::service(member.introduction(), &doors));
    let internal = doors.worker.add_to(internal);
    let peers = listen_grpc(grpc, internal, tls, hung_up)?;

    let started = seam::now();
    let opening = async {
        let node = Arc::new(Node::open(&config, member, &doors, remote).await?);
        node.wait_for_rings().await;
        anyhow::Ok(node)
    };
    let node = tokio::select! {
        node = opening => node?,
        signalled = signal() => {
            signalled?;
            tracing::info!("told to stop while starting");
            return Ok(());
        }
    };
    tracing::info!(took = ?started.elapsed(), "all roles are open");
    let _memory = crate::memory::watch(&config, node.data.as_ref(), node.receiver.clone())?;

    let mut router = pages::router(node.clone(), &config).fallback(not_found);
    router = router.merge(prometheus::router(node.clone(), &config));
    router = router.merge(limits::router(node.clone(), config.limits.clone()));
    router = router.merge(overrides::router(node.view.clone(), &config));
    router = router.merge(gate.router());
    router = router.merge(bonghwa_console::files::router());
    router = router.merge(bonghwa_console::dashboards::router(
        node.member.identity.id,
        node.meta.clone(),
        node.view.clone(),
        config.console.dashboards(),
    ));
    if let Some(receiver) = &node.receiver {
        router = router.merge(bonghwa_distributor::http::router(receiver.clone()));
    }
    if let Some(engine) = &node.engine {
        router = router.merge(bonghwa_querier::router(Querier {
            engine: engine.clone(),
            meta: node.meta.clone(),
            ingesters: node.ingesters.clone(),
            view: node.view.clone(),
            stale_after: membership::stale_after(config.cluster.heartbeat.0),
        }));
    }
    if let Some(compactor) = &node.compactor {
        router = router.merge(bonghwa_compactor::router(
            compactor.clone(),
            node.ingesters.clone(),
        ));
    }
    router = router.merge(match &node.scraper {
        Some(scraper) => bonghwa_scraper::router(scraper.clone()),
        None => bonghwa_scraper::elsewhere(node.view.clone()),
    });
    let alarms = Arc::new(bonghwa_ruler::Api {
        store: node.store(),
        data: node.data.clone(),
        site: config.ruler_options().site,
        alertmanager_urls: config.ruler.alertmanager_urls.clone(),
        tenant_receivers: config.ruler.tenant_receivers,
    });
    router = router.merge(bonghwa_ruler::router(alarms.clone()));
    if let Some(listener) = linked {
        servers.push(public.listen(
            "pages",
            listener,
            bonghwa_ruler::linked_pages(alarms),
            None,
        )?);
    }
    if !config.read_only {
        gate.share_sessions(node.meta.clone(), node.view.clone());
    }
    if let Some(data) = &node.data {
        gate.follow(data.tenants.clone());
    }
    if let (Some(receiver), Some((grpc, http))) = (&node.receiver, otlp) {
        let router = gate.guard(
            bonghwa_distributor::grpc::router(receiver.clone()),
            Speaks::Grpc,
        );
        let max_age = Some(config.distributor.max_connection_age.0).filter(|age| !age.is_zero());
        servers.push(public.listen("otlp_grpc", grpc, router, max_age)?);
        let router = gate.guard(
            bonghwa_distributor::http::router(receiver.clone()),
            Speaks::Http,
        );
        servers.push(public.listen("otlp_http", http, for_browsers(router, origins), None)?);
    }
    // Only this line sets the router, so it cannot fail.
    let _ = api.set(for_browsers(
        compressed(gate.guard(router, Speaks::Http)),
        origins,
    ));
    tracing::info!("ready");
    telemetry.begin();
    let troubles = seam::spawn(trouble::watch(node.clone()));

    tokio::select! {
        signalled = signal() => signalled?,
        // No more writes can be acked. A restart replays the log and shows whether the disk works
        // again.
        error = node.failed() => return Err(error),
    }
    troubles.stop().await;
    node.stop_writing().await;
    node.drain().await;
    tracing::info!(
        "stopping: requests under way are finished, leaderships handed over, heads of a lone node flushed"
    );
    stop.send_replace(true);
    join_all(servers.into_iter().map(seam::Task::join)).await;
    if seam::timeout(DRAIN, public.closed()).await.is_err() {
        tracing::warn!("a request did not end within {DRAIN:?} and was cut");
    }
    telemetry.end().await;
    if seam::timeout(CLOSE, node.close()).await.is_err() {
        // Dropping the node would wait for the log's writer again.
        std::mem::forget(node);
        anyhow::bail!(
            "the logs did not close within {CLOSE:?}: check that the disk of data_dir works and has space"
        );
    }
    hang_up.send_replace(true);
    // Streams of other nodes end with the process.
    let _ = seam::timeout(PEERS_DRAIN, peers.join()).await;
    tracing::info!("stopped");
    Ok(())
}

async fn bind(name: &str, address: &str) -> Result<TcpListener> {
    TcpListener::bind(address)
        .await
        .with_context(|| format!("{name}_listen: {address}"))
}

/// Returns the address at which other nodes reach this node.
fn advertised(config: &Config, bound: SocketAddr) -> String {
    if !config.advertise.is_empty() {
        return config.advertise.clone();
    }
    if bound.ip().is_unspecified() {
        format!("{}:{}", host_name(), bound.port())
    } else {
        bound.to_string()
    }
}

/// Starts the listener for other nodes, with TLS if it is configured.
fn listen_grpc(
    listener: TcpListener,
    routes: tonic::service::Routes,
    tls: Option<ServerTls>,
    mut hung_up: watch::Receiver<bool>,
) -> Result<seam::Task> {
    tracing::info!(listener = "grpc", address = %listener.local_addr()?, tls = tls.is_some(), "listening");
    let until = async move {
        // The sender lives as long as `serve`.
        let _ = hung_up.wait_for(|hung_up| *hung_up).await;
    };
    // Without `TCP_NODELAY`, a small response waits 40 ms for the peer's delayed ACK.
    let connections = without_silent(TcpIncoming::from(listener).with_nodelay(Some(true)));
    Ok(seam::spawn(async move {
        let server = bonghwa_protocol::server().add_routes(routes);
        let served = match tls {
            Some(tls) => {
                server
                    .serve_with_incoming_shutdown(tls.accept(connections), until)
                    .await
            }
            None => {
                server
                    .serve_with_incoming_shutdown(connections, until)
                    .await
            }
        };
        if let Err(error) = served {
            tracing::error!(listener = "grpc", %error, "the listener ended");
        }
    }))
}

/// Serves the API once it is ready, and only health checks before that.
async fn dispatch(State(http): State<Arc<OnceLock<Router>>>, request: Request) -> Response {
    match http.get() {
        Some(router) => router
            .clone()
            .oneshot(request)
            .await
            .unwrap_or_else(|never| match never {}),
        None if matches!(request.uri().path(), "/health" | "/-/healthy") => "ok\n".into_response(),
        None => {
            let body = "starting: the logs are being replayed, or the cluster is not complete; /ready turns to 200 \
                        when requests are taken\n";
            (
                StatusCode::SERVICE_UNAVAILABLE,
                [(http::header::RETRY_AFTER, "1")],
                body,
            )
                .into_response()
        }
    }
}

async fn not_found(request: Request) -> Response {
    let message = format!(
        "{} {} is not served here\n",
        request.method(),
        request.uri().path()
    );
    (StatusCode::NOT_FOUND, message).into_response()
}

async fn signal() -> Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(())
}
