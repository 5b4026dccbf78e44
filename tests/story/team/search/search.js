// An Express service with many faults. It knows nothing of OpenTelemetry.
const fs = require("node:fs/promises");
const express = require("express");
const log = require("pino")();
const database = new (require("pg").Pool)({ connectionString: process.env.DATABASE_URL });

class QuotaError extends Error {
  name = "QuotaError";
}

class Index {
  rank(value) {
    return this[value].score;
  }

  suggest(value) {
    return this[value].words;
  }
}

const faults = {
  async tooLong(value) {
    await database.query("INSERT INTO trades (type) VALUES ($1)", ["monthly" + value]);
  },
  async duplicate(value) {
    await database.query("INSERT INTO users VALUES ($1), ($1)", [value]);
  },
  async badSql(value) {
    await database.query(`SELECT ${value} FROM trades`);
  },
  rank: (value) => new Index().rank(value),
  suggest: (value) => new Index().suggest(value),
  parse: (value) => JSON.parse("{" + value),
  pattern: (value) => new RegExp("(" + value),
  quota(value) {
    throw new QuotaError(`${value} has no searches left`);
  },
  wrapped(value) {
    try {
      new URL(value);
    } catch (cause) {
      throw new Error(`cannot crawl ${value}`, { cause });
    }
  },
  caught(value) {
    try {
      BigInt(value);
    } catch (err) {
      log.error({ err }, "paging failed");
    }
  },
  async file(value) {
    await fs.readFile(`/synonyms/${value}`);
  },
  callback: (value) => [value].map((word) => word.toFixed()),
  line: (value) => log.error(`shard ${value.length} is stale`),
};

const app = express();
app.get("/fault/:name", async (request, response) => {
  await faults[request.params.name](request.query.v);
  response.send("ok");
});
// One shop's index is broken.
app.get("/shops/:shop/items", (request, response) => {
  if (request.params.shop === "42") {
    throw new Error("the index is corrupt");
  }
  response.send("ok");
});
app.get("/spell", (request, response) => {
  if (request.query.lang === "th") {
    throw new RangeError("the dictionary is empty");
  }
  response.send("ok");
});
app.get("/price", (request, response) => response.sendStatus(request.query.currency === "JPY" ? 500 : 200));
app.get("/browse", (request, response) => {
  if (process.env.BROKEN) {
    throw new Error("the cache refuses connections");
  }
  response.send("ok");
});
app.get("/popular", async (request, response) => {
  await database.query("SELECT pg_sleep(seconds) FROM delay");
  response.send("ok");
});
app.get("/wait", (request, response) => setTimeout(() => response.send("ok"), request.query.ms));
app.use((err, request, response, next) => {
  log.error({ err }, "request failed");
  response.status(500).send("failed");
});
app.listen(process.env.PORT, "127.0.0.1");
