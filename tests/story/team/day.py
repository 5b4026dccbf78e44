"""Plays a team's day with the three real services, and prints how each scene went. See README.md."""

import contextlib
import json
import os
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import chat
import team
from chat import Scene, scene
from stage import ERROR_WINDOW, FORGET_AFTER, REQUEST_WINDOW, SILENCE, Stage
from team import WORK, call, traffic

COLLECTOR = sys.argv[3] if len(sys.argv) > 3 else None
# The Collector's `prometheus` exporter serves the series of a dead instance for five minutes.
NOTICED_AFTER = 330 if COLLECTOR else SILENCE
stage = Stage()
start = stage.start


def repeat(seconds, pause, *request):
    deadline = time.time() + seconds
    while time.time() < deadline:
        call(*request)
        time.sleep(pause)


def together(*plays):
    with ThreadPoolExecutor(len(plays)) as threads:
        for play in [threads.submit(play) for play in plays]:
            play.result()


def check_page(told, has, lacks=(), once=()):
    """Opens the page that a scene's message links to."""
    links = [part.link for part in told.parts() if part.link]
    # On a busy machine, a page may give up on its queries.
    for _ in range(5):
        page = stage.ask(links[0]) if links else ""
        if "cannot be read now" not in page:
            break
    for text in has:
        told.expect(text in page, f"its page lacks {text!r}")
    for text in lacks:
        told.expect(text not in page, f"its page has {text!r}")
    for text in once:
        told.expect(page.count(text) == 1, f"its page has {text!r} {page.count(text)} times")


def orders_fail():
    scene("the first requests of a new JVM are slow", "High latency", "\norders", most=0)
    jvm, orders = start("orders", "orders")

    def new_error():
        time.sleep(8)
        told = scene("1,000 new lines beside it; its page has one", "payment database is unreachable")
        for _ in range(50):
            call(orders, "/payments")
        told.wait()
        check_page(told, ['href="#trace"', ">Resolve<", ">Ignore<"], ["coupon"], ["payment database"])

    scene("a known error drips", "coupon")
    together(lambda: repeat(30, 2, orders, "/coupon"), new_error)

    says = ("IllegalStateException: no rate for x", "at orders.Orders.require")
    told = scene("log.error with an exception; its page has the stack", "order failed", says=says)
    call(orders, "/fault/caught?v=x")
    told.wait()
    check_page(told, ["orders.Orders.checkout", "org.apache.catalina"])

    told = scene("HTTP 500 without a log line", "Failed requests", "GET /silent")
    for _ in range(12):
        call(orders, "/silent")
    told.wait()

    told = scene("orders fails for one value, after an inner call", "Store.save", cause="status = MONTHLY:")
    traffic("orders", orders)
    told.wait()
    if not COLLECTOR:
        jvm_restarts(jvm)


def jvm_restarts(jvm):
    about = ("Service down", "\norders")
    told = scene("the JVM is killed; its page has its last moments", "FIRING", *about, most=1)
    jvm.kill()
    told.wait()
    has = ["<th>Instance<", "Last heard", "Last log lines", "value too long", "Memory in MB"]
    check_page(told, has, ["Value of the rule"])

    early = scene("its agent exports before it serves", "RESOLVED", *about, most=0)
    process, port = start("orders", "orders", wait=False)
    time.sleep(45)
    early.ended = time.time()
    told = scene("it serves a request", "RESOLVED", *about, most=1, says=("Back after",))
    team.wait_for(port, process)
    told.wait()
    told.expect(all("No metrics" not in part.text for part in told.parts()), "repeats the failure")


def values_fail():
    _, billing = start("billing", "billing")
    told = scene("billing fails for one query parameter", "\nbilling", "RightTruncation", cause="type = monthly:")
    traffic("billing", billing)
    told.wait()

    _, search = start("search", "search")
    shop = scene("two errors on two endpoints: an id in the path", "index is corrupt", cause="shop = 42:")
    lang = scene("two errors on two endpoints: a parameter", "dictionary is empty", cause="lang = th:")
    for n in range(130):
        call(search, f"/shops/{42 if n % 10 == 3 else n % 7}/items")
        call(search, f"/spell?lang={'th' if n % 10 == 6 else ['ko', 'en'][n % 2]}")
    shop.wait()
    lang.wait()

    told = scene("one value gets HTTP 500 without a log line", "GET /price", cause="currency = JPY:")
    for n in range(130):
        call(search, f"/price?currency={'JPY' if n % 10 == 3 else 'KRW'}&item={n}")
    told.wait()

    told = scene("few requests, but the exception quotes the value", "KeyError", cause="v = weekly:")
    for n in range(30):
        call(billing, f"/fault/rate?v={'weekly' if n % 5 == 0 else 'daily'}")
    told.wait()

    told = scene("an incident of 201 errors ends", "is stale", says=(r"RESOLVED[\s\S]*\n201 errors in \d+ s",))
    for _ in range(201):
        call(search, "/fault/line?v=x")
    told.wait()


def records_by_hand():
    told = scene("severityText without a number", "only a text")
    stage.log("only a text", severityText="ERROR")
    told.wait()
    told = scene("an error arrives 6 minutes late", "from a queue", says=(r"happened at \d\d:\d\d", "6 min late"))
    stage.log("from a queue", age=365, severityNumber=17)
    told.wait()

    quiet = scene("Loki's push: a level written Info", "all is well", most=0)
    stage.push("calm", '{"level":"Info","message":"all is well"}')
    lines = stage.ask("/loki/api/v1/query_range?query=%7Bapp=%22calm%22%7D%7Cdetected_level=%22info%22")
    quiet.expect("all is well" in lines, "its level is not info")
    for name, line in [
        ("zap", "2026-01-02T03:04:05Z\terror\tzap failed"),
        ("levelname", '{"levelname":"ERROR","message":"levelname failed"}'),
        ("SeverityText", '{"SeverityText":"Error","Body":"SeverityText failed"}'),
    ]:
        told = scene(f"Loki's push: the level of {name}", f"{name} failed")
        stage.push("files", line)
        told.wait()


def releases():
    old, port = start("search", "catalog")
    resolved = Scene("", ("RESOLVED", "\ncatalog"))
    call(port, "/fault/quota?v=x")
    resolved.wait()
    scene("a rolling deployment", "\ncatalog", "metrics", most=0)
    _, port = start("search", "catalog", "1.1.0")
    old.terminate()
    time.sleep(3)
    scene("an old error returns after a release", "\ncatalog", "QuotaError")
    told = scene("a release brings a new error", "\ncatalog", "TypeError", cause="service.version = 1.1.0,")
    call(port, "/fault/quota?v=x")
    call(port, "/fault/rank?v=x")
    told.wait()

    old, _ = start("search", "menu", resource=["config.hash=a1"])
    _, port = start("search", "menu", resource=["config.hash=b2"], BROKEN="1")
    old.terminate()
    time.sleep(3)
    told = scene("a new configuration brings an error", "\nmenu", "refuses", cause="config.hash = b2,")
    call(port, "/browse")
    told.wait()


def one_of_two_fails():
    zones = [{"resource": [f"cloud.availability_zone={zone}"]} for zone in "ab"]
    for name, service, good, bad, cause in [
        ("a canary fails", "canary", {}, {"release": "1.1.0"}, "service.version = 1.1.0,"),
        ("one zone fails", "zoned", zones[0], zones[1], "cloud.availability_zone = b:"),
    ]:
        _, healthy = start("search", service, **good)
        _, broken = start("search", service, BROKEN="1", **bad)
        told = scene(name, f"\n{service}", "refuses", cause=cause)
        for n in range(130):
            call(broken if n % 10 == 3 else healthy, "/browse")
        told.wait()


def flapping():
    _, port = start("billing", "cards")
    says = (r"RESOLVED[\s\S]*\n1 error", "The incident is open again", r"RESOLVED[\s\S]*\n4 errors in")
    told = scene("one line four times, each after the window", "was declined", most=4, says=says)
    for _ in range(4):
        call(port, "/fault/line?v=x")
        time.sleep(ERROR_WINDOW + 10)
    told.wait()


def slow_endpoint():
    old, port = start("search", "reports")
    about = ("High latency", "\nreports")
    quiet = scene("97 % take 0.6 s, and 3 % take 1.1 s", *about, most=0)
    with ThreadPoolExecutor(3) as callers:
        list(callers.map(lambda n: call(port, f"/wait?ms={1100 if n % 33 == 32 else 600}"), range(200)))
    time.sleep(REQUEST_WINDOW + 4)
    quiet.ended = time.time()

    told = scene("every request takes 1.3 s", *about, says=(r"p95 1\.[34]",))
    repeat(REQUEST_WINDOW + 6, 0, port, "/wait?ms=1300")
    Scene("", about, says=("RESOLVED|CLOSED",)).wait()
    told.ended = time.time()

    _, port = start("search", "reports", "1.1.0")
    old.terminate()
    time.sleep(3)
    told = scene("it is as slow after a release", *about)
    repeat(REQUEST_WINDOW + 6, 0, port, "/wait?ms=1300")
    told.wait()


def slow_for_a_reason():
    _, finder = start("search", "finder")
    for _ in range(100):
        call(finder, "/wait?ms=10")
        call(finder, "/popular")
    time.sleep(3)

    told = scene("one parameter is slow", "\nfinder", "GET /wait", cause="ms = 1500:")
    with ThreadPoolExecutor(2) as callers:
        list(callers.map(lambda n: call(finder, f"/wait?ms={1500 if n % 8 == 0 else 10}"), range(320)))
    told.wait()

    told = scene("the database becomes slow", "\nfinder", "GET /popular", cause="Calls to 127.0.0.1 pg.query")
    stage.sql("UPDATE delay SET seconds = 1.2")
    together(*[lambda: repeat(REQUEST_WINDOW + 6, 0, finder, "/popular")] * 2)
    told.wait()


def requests_stop():
    _, port = start("search", "gateway")
    repeat(6 * REQUEST_WINDOW + 6, 0.15, port, "/wait?ms=1")
    scene("requests stop while the process lives", "Requests stopped", "\ngateway").wait()


def prod_dies():
    prod, _ = start("billing", "pay")
    start("billing", "pay", environment="staging")
    time.sleep(14)
    told = scene("prod dies beside staging", "FIRING", "Service down", "\npay ·", "prod", most=1)
    scene("staging lives on", "\npay ·", "staging", most=0)
    prod.kill()
    told.wait(NOTICED_AFTER + 90)
    if not COLLECTOR:
        scene("it never comes back", "\npay ·", "prod", most=1, says=("CLOSED", "never came back")).wait(FORGET_AFTER)


def instances_end():
    killed, _ = start("search", "pair")
    start("search", "pair")
    removed, _ = start("search", "scaled")
    start("search", "scaled")
    scene("a Java job ends with exit code 0", "\nimport", most=0)
    job = [*team.java("1.0.0"), "orders.Job", "14000"]
    with team.running(job, "import", "1.0.0", stage.endpoint) as process:
        process.wait()

    scene("a scale-down", "\nscaled", most=0)
    removed.terminate()
    # Behind the Collector's exporter, a kill and a scale-down leave the same data.
    if not COLLECTOR:
        scene("one of two instances is killed", "Instance lost", "\npair")
        killed.kill()
    time.sleep(NOTICED_AFTER + 15)


def crash_loop():
    told = scene("the only instance is replaced six times", "Crash loop", "\nlooping")
    for _ in range(6):
        process, _ = start("billing", "looping")
        time.sleep(9)
        process.kill()
    start("billing", "looping")
    told.wait(NOTICED_AFTER + 60)


def processes_end():
    frozen, _ = start("billing", "frozen")
    deleted, _ = start("search", "deleted")
    time.sleep(14)

    told = scene("a process is frozen", "Service down", "\nfrozen")
    frozen.send_signal(signal.SIGSTOP)
    ended = scene("the only instance gets SIGTERM", "Service down", "\ndeleted", says=("shut down",))
    deleted.terminate()
    told.wait()
    ended.wait()


def python_restarts():
    old, _ = start("billing", "restarted")
    # An instance that starts within two minutes of another one counts as its peer.
    time.sleep(125)
    scene("Python restarts with an overlap", "\nrestarted", most=0)
    start("billing", "restarted")
    time.sleep(6)
    old.terminate()
    time.sleep(2 * SILENCE)


def people_decide():
    def decide(line, state):
        ended = Scene("", ("\ntriage", "prod", line), says=("Marked as resolved|Ignored from now on",))
        groups = json.loads(stage.ask("/api/v1/errors?service=triage&environment=prod"))["errors"]
        for group in groups:
            if line in json.dumps(group["sample"]):
                stage.ask(f"/api/v1/errors/{group['id']}", {"state": state})
        ended.wait()

    _, staging = start("search", "triage", environment="staging")
    _, prod = start("search", "triage")
    call(staging, "/fault/quota?v=x")
    Scene("", ("\ntriage", "staging")).wait()
    told = scene("an error of staging reaches prod", "FIRING", "\ntriage", "prod", "QuotaError", most=1)
    call(prod, "/fault/quota?v=x")
    told.wait()
    decide("QuotaError", "resolved")
    told.ended = time.time()

    told = scene("an error comes after Resolve", "FIRING", "\ntriage", "prod", most=1, says=("The error is back",))
    call(prod, "/fault/quota?v=x")
    told.wait()
    decide("QuotaError", "ignored")
    told.ended = time.time()

    quiet = scene("an ignored error goes on", "FIRING", "Error logs", "\ntriage", most=0)
    repeat(10, 3, prod, "/fault/quota?v=x")
    time.sleep(5)
    quiet.ended = time.time()

    quiet = scene("a crawler gets status 404 three hundred times", "FIRING", "\ncrawled", most=0)
    _, crawled = start("billing", "crawled")
    for n in range(300):
        call(crawled, f"/wp-admin/{n}")
    time.sleep(10)
    quiet.ended = time.time()

    repeat(2 * ERROR_WINDOW, 3, prod, "/fault/caught?v=x")
    told = scene("a dripping error becomes a flood", "FIRING", "\ntriage", "10 times as frequent", most=1)
    repeat(5, 0.05, prod, "/fault/caught?v=x")
    told.wait()


def table_is_dropped():
    _, ledger = start("billing", "ledger")
    call(ledger, "/trade?type=monthly")
    time.sleep(3)
    told = scene("a table is dropped under a known error", "\nledger", "UndefinedTable")
    stage.sql("DROP TABLE trades")
    traffic("billing", ledger)
    told.wait()


def bonghwa_is_away():
    def send_without_retries():
        while True:
            with contextlib.suppress(OSError):
                stage.gauge([f"sender-{n}" for n in range(10)], "temperature", 20)
            time.sleep(4)

    threading.Thread(target=send_without_retries, daemon=True).start()
    time.sleep(13)
    early = scene("for: 20s, and Bonghwa stops while it is pending", "QueueIsLong", most=0)
    stage.gauge([""], "queue_length", 500)
    while "QueueIsLong" not in stage.ask("/api/v1/alerts"):
        time.sleep(0.5)

    stage.bonghwa.terminate()
    stage.bonghwa.wait()
    quiet = scene("Bonghwa is away for 70 s; ten senders do not retry", "FIRING", "No metrics", most=0)
    exports = scene("the SDKs log that their exports failed meanwhile", "FIRING", "Error logs", most=0)
    time.sleep(70)
    stage.start_bonghwa()
    time.sleep(10)
    early.ended = time.time()
    scene("the rule fires after the rest of its 20 s", "QueueIsLong", most=1).wait()
    time.sleep(SILENCE)
    quiet.ended = exports.ended = time.time()


def in_turn(*plays):
    return lambda: [play() for play in plays]


def day():
    if COLLECTOR:
        errors = in_turn(values_fail, releases, one_of_two_fails)
        together(orders_fail, errors, prod_dies, instances_end, crash_loop, requests_stop)
        return
    together(
        in_turn(orders_fail, processes_end),
        in_turn(values_fail, releases, one_of_two_fails),
        in_turn(records_by_hand, prod_dies),
        in_turn(flapping, crash_loop),
        in_turn(slow_for_a_reason, instances_end),
        slow_endpoint,
        people_decide,
        python_restarts,
        requests_stop,
    )
    table_is_dropped()
    bonghwa_is_away()


team.install()
team.java("1.0.0")
with stage:
    stage.open(sys.argv[2], COLLECTOR, chat.listen())
    only = os.environ.get("ONLY")
    try:
        together(*[globals()[name] for name in (only or "day").split(",")])
    finally:
        went_right = chat.report()
        (WORK / "chat.txt").write_text("\n".join(chat.transcript))
sys.exit(0 if went_right else 1)
