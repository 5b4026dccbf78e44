//! Runs `kill -9` at random moments under load. After every restart, each acked record must be
//! stored exactly once, and no record may be stored twice. The test also runs with a failing object
//! store.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bonghwa_testkit::faults::Fault;
use bonghwa_testkit::{FaultMix, Load, Oracle, S3, Server, Signal, Store, seed, wait};
use rand::Rng as _;
use rand::rngs::StdRng;

/// How often the quick tier kills a server.
const FEW_KILLS: u64 = 6;
/// How often the slow tier kills a server. `BONGHWA_KILLS` sets another number for both tiers.
const MANY_KILLS: u64 = 50;
/// A run stops waiting for a missing kind of fault after this many kills.
const KILLS_FOR_FAULTS: u64 = 200;
const FAULTS: [Fault; 5] = [
    Fault::Error,
    Fault::SlowDown,
    Fault::Hang,
    Fault::Torn,
    Fault::LostAnswer,
];

/// Generates a test for the quick tier and one for the slow tier.
macro_rules! in_both_tiers {
    ($test:ident) => {
        mod $test {
            #[tokio::test(flavor = "multi_thread")]
            async fn a_few_times() -> anyhow::Result<()> {
                super::$test(super::FEW_KILLS).await
            }

            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "tier slow"]
            async fn many_times() -> anyhow::Result<()> {
                super::$test(super::MANY_KILLS).await
            }
        }
    };
}

in_both_tiers!(killed_on_a_local_directory);
in_both_tiers!(killed_on_s3);
in_both_tiers!(killed_while_s3_fails);

async fn killed_on_a_local_directory(kills: u64) -> Result<()> {
    let seed = seed::draw("killed_on_a_local_directory");
    Run::new(seed, Store::Local, None)
        .await?
        .survives(kills)
        .await
}

async fn killed_on_s3(kills: u64) -> Result<()> {
    let seed = seed::draw("killed_on_s3");
    let s3 = S3::start(seed).await?;
    Run::new(seed, Store::S3(s3), None)
        .await?
        .survives(kills)
        .await
}

async fn killed_while_s3_fails(kills: u64) -> Result<()> {
    let seed = seed::draw("killed_while_s3_fails");
    let s3 = S3::start(seed).await?;
    Run::new(seed, Store::S3(s3.clone()), Some(s3.clone()))
        .await?
        .survives(kills)
        .await?;
    println!("faults: {}", s3.faults());
    for fault in FAULTS {
        ensure!(
            s3.faults().struck(fault) > 0,
            "{fault:?} never struck: the test shows nothing about it"
        );
    }
    Ok(())
}

struct Run {
    seed: u64,
    rng: StdRng,
    oracle: Arc<Oracle>,
    server: Server,
    /// The S3 server into which the test injects faults, if any.
    failing: Option<Arc<S3>>,
}

impl Run {
    async fn new(seed: u64, store: Store, failing: Option<Arc<S3>>) -> Result<Self> {
        let server = Server::start(store).await?;
        Ok(Run {
            seed,
            rng: seed::rng(seed, 0xC4A5),
            oracle: Arc::default(),
            server,
            failing,
        })
    }

    async fn survives(mut self, kills: u64) -> Result<()> {
        let began = Instant::now();
        let wanted = std::env::var("BONGHWA_KILLS")
            .ok()
            .and_then(|k| k.parse().ok())
            .unwrap_or(kills);
        // Faults are random, so the run continues for a while if one kind of fault has not occurred
        // yet.
        let (mut kills, lacks_fault) = (0, |s3: &S3| {
            FAULTS.iter().any(|fault| s3.faults().struck(*fault) == 0)
        });
        while kills < wanted
            || (kills < KILLS_FOR_FAULTS && self.failing.as_deref().is_some_and(lacks_fault))
        {
            kills += 1;
            self.burst(kills).await?;
            self.restart().await?;
            self.oracle
                .check(&self.server.sql())
                .await
                .map_err(|e| e.context(format!("after kill {kills}")))?;
        }
        // The loop checked the tail. Now check the records from blocks, and again after a clean
        // stop.
        self.server.flush().await?;
        self.oracle.check(&self.server.sql()).await?;
        self.server.stop().await?;
        self.server.restart().await?;
        self.oracle.check(&self.server.sql()).await?;
        let counts = Signal::ALL
            .map(|signal| format!("{} {}", self.oracle.count(signal), signal.table()))
            .join(", ");
        println!(
            "{kills} kills in {:?}; acked, each there exactly once: {counts}",
            began.elapsed()
        );
        for signal in Signal::ALL {
            ensure!(
                self.oracle.count(signal) as u64 > kills,
                "too few acked {signal:?} to show anything: {counts}"
            );
        }
        self.server.stop().await
    }

    /// Runs writes and flushes, and interrupts them with SIGKILL.
    async fn burst(&mut self, round: u64) -> Result<()> {
        if let Some(s3) = &self.failing {
            s3.faults().set(match self.rng.random_range(0..4) {
                0 => FaultMix::default(),
                1 => FaultMix::outage(),
                _ => FaultMix::storm(),
            });
        }
        let acked = self.oracle.total();
        let load = Load::start(&self.server.sender(), &self.oracle, self.seed, round);
        wait::until("the first ack of a burst", Duration::from_secs(30), || {
            let more = self.oracle.total() > acked;
            let refusal = self.oracle.last_refusal();
            async move { if more { Ok(()) } else { Err(refusal) } }
        })
        .await?;
        let flushes = self.flushes();
        wait::moment(Duration::from_millis(self.rng.random_range(5..500))).await;
        self.server.kill9()?;
        flushes.abort();
        load.end().await
    }

    /// Flushes continuously, so that many kills interrupt a flush.
    fn flushes(&mut self) -> tokio::task::JoinHandle<()> {
        let http = self.server.http().clone();
        let url = self.server.url("/admin/flush");
        let pause = Duration::from_millis(self.rng.random_range(1..150));
        tokio::spawn(async move {
            loop {
                wait::moment(pause).await;
                // Ignore errors: the store may fail, and the server is about to be killed.
                let _ = http.post(&url).send().await;
            }
        })
    }

    async fn restart(&mut self) -> Result<()> {
        let Some(s3) = self.failing.clone() else {
            return self.server.restart().await;
        };
        // A store that fails does not keep the server from starting.
        if self.rng.random_bool(0.5) {
            s3.faults().clear();
        }
        self.server.restart().await?;
        s3.faults().clear();
        Ok(())
    }
}
