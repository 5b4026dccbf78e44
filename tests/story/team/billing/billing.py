"""A Flask service with many faults. It knows nothing of OpenTelemetry."""

import datetime
import decimal
import json
import logging
import os
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import psycopg2
from flask import Flask, request

app = Flask(__name__)
log = logging.getLogger("billing")
logging.getLogger("werkzeug").setLevel(logging.WARNING)
database = psycopg2.connect(os.environ["DATABASE_URL"])
database.autocommit = True


def run(statement, *values):
    with database.cursor() as cursor:
        cursor.execute(statement, values)


def too_long(value):
    run("INSERT INTO trades (type) VALUES (%s)", "monthly" + value)


def duplicate(value):
    run("INSERT INTO users VALUES (%s), (%s)", value, value)


def bad_sql(value):
    run(f"SELECT {value} FROM trades")


def rate(value):
    return {"daily": 1}[value]


def tax(value):
    return {"kr": 10}[value]


def wrapped(value):
    try:
        return datetime.date.fromisoformat(value)
    except ValueError as error:
        raise RuntimeError(f"no invoice date in {value}") from error


def twice(value):
    try:
        return decimal.Decimal(value)
    except decimal.InvalidOperation:
        log.exception("bad amount")
        raise


def caught(value):
    try:
        return len(value) / 0
    except ZeroDivisionError:
        log.exception("invoice %s failed", value)


def parse(value):
    return json.loads("{" + value)


def refused(value):
    return urllib.request.urlopen(f"http://127.0.0.1:{os.environ['CLOSED_PORT']}/{value}")


def threaded(value):
    with ThreadPoolExecutor() as pool:
        return pool.submit(amount, value).result()


def amount(value):
    return int(value)


def missing(value):
    return os.environ.get(value).strip()


def line(value):
    log.error("card %d was declined", len(value))


FAULTS = [too_long, duplicate, bad_sql, rate, tax, wrapped, twice, caught, parse, refused]
FAULTS += [threaded, missing, line]


@app.get("/fault/<name>")
def fault(name):
    next(known for known in FAULTS if known.__name__ == name)(request.args["v"])
    return "ok"


@app.get("/trade")
def trade():
    """The column is too short for monthly."""
    run("INSERT INTO trades (type) VALUES (%s)", request.args["type"])
    return "ok"


app.run(port=int(os.environ["PORT"]))
