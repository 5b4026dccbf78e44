"""A small shop whose services report to Bonghwa with the OpenTelemetry SDK.

Fills the last hour with seeded traffic. In that hour, a release of the payment service
causes an incident, and the next release ends it. The script then shows what to ask and the
first answers. Then the cart breaks as --fault says, and the alarm is shown. With --forever
it goes on trading.
"""

import argparse
import sys
import time

import show
from service import Clock, Shop
from traffic import BAD_PAYMENT_VERSION, Traffic

HISTORY_MINUTES = 60
# The releases of the payment service, by minute of the history.
RELEASES = {25: BAD_PAYMENT_VERSION, 40: "5.1.1"}
READY = 60.0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--api", default="http://127.0.0.1:7800")
    parser.add_argument("--otlp-grpc", default="127.0.0.1:4317")
    parser.add_argument("--otlp-http", default="http://127.0.0.1:4318")
    parser.add_argument("--chat", default="127.0.0.1:7802", help="where the server expects Telegram")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--visits", type=int, default=2400, help="in the history")
    parser.add_argument("--fault", choices=["value", "release", "dependency"], default="value")
    parser.add_argument("--forever", action="store_true", help="go on after the answers")
    args = parser.parse_args()

    chat = show.Chat(args.chat)
    api = show.Api(args.api)
    api.wait_until_ready(READY)
    shop = Shop(args.otlp_grpc, args.otlp_http)
    traffic = Traffic(shop, args.seed)
    print(f"The shop has {len(shop.services)} services: {', '.join(sorted(shop.services))}.", flush=True)
    fill_history(shop, traffic, args.visits)
    ok = show.answers(api)
    traffic.break_cart(time.time(), args.fault)
    shop.sample_metrics(Clock(time.time()))
    shop.report_everything()
    ok &= chat.show_alarm(api, "cart", 3 * READY)
    if args.forever:
        forever(api, shop, traffic)
    shop.close()
    return 0 if ok else 1


def fill_history(shop, traffic, visits):
    """Sends the visits of the last hour, and a sample of the metrics for each minute."""
    began = time.time() - HISTORY_MINUTES * 60 - 15
    visits_per_minute = max(1, visits // HISTORY_MINUTES)
    for minute in range(HISTORY_MINUTES):
        if minute in RELEASES:
            shop.release("payment", RELEASES[minute])
        for visit in range(visits_per_minute):
            traffic.visit(Clock(began + 60 * (minute + visit / visits_per_minute)))
        shop.sample_metrics(Clock(began + 60 * (minute + 1)))
    shop.report_everything()


def forever(api, shop, traffic):
    """One or two visits a second, as they happen, until the server is gone or Ctrl-C."""
    visits = 0
    try:
        while api.is_ready():
            time.sleep(traffic.pause())
            traffic.visit(Clock(time.time()))
            visits += 1
            if visits % 10 == 0:
                shop.sample_metrics(Clock(time.time()))
                shop.report_everything()
    except KeyboardInterrupt:
        pass


if __name__ == "__main__":
    sys.exit(main())
