# Wrong queries, and extreme times and limits. replay.rs describes the format.
push:
  default: [{ stream: { app: shop }, values: [["<1>", a]] }]

cases:
  - { ask: query_range, status: 400, message: query }
  - { ask: "query_range?query={app=shop}", status: 400, message: "parse error at line 1, col 6" }
  - { ask: "query?query={app=`가게`}\n  |= 5", status: 400, message: "parse error at line 2, col 6" }
  - { ask: "format_query?query={app=shop}", status: 400, message: "line 1, col 6" }
  - { ask: "series?match[]={app=shop}", status: 400, message: "line 1, col 6" }
  - { ask: "index/stats?query={app=shop}", status: 400, message: "line 1, col 6" }
  - { ask: "patterns?query=vector(1)", status: 400, message: "line 1, col 1" }
  - { ask: 'query_range?query={app="shop"} |~ "((a{1000}){1000}){1000}"', status: 400, message: "line 1, col 17" }
  - { ask: 'query_range?query={app="shop"}&direction=up', status: 400, message: direction }
  - { ask: 'query_range?query={app="shop"}&limit=-1', status: 400, message: limit }
  - { ask: 'query_range?query={app="shop"}&limit=18446744073709551615', status: 400, message: limit }
  - { ask: 'query_range?query={app="shop"}&cursor=x', status: 400, message: cursor }
  - { ask: 'query_range?query={app="shop"}&interval=-1', status: 400, message: interval }
  - { ask: 'query_range?query={app="shop"}&since=NaN', status: 400, message: since }
  - { ask: 'query_range?query={app="shop"}&start=yesterday', status: 400, message: start }
  - { ask: 'query_range?query={app="shop"}&start=99999999999999999999', status: 400, message: start }
  - { ask: 'query_range?query={app="shop"}&start=<2>&end=<1>', status: 400, message: before start }
  - { ask: 'query_range?query=rate({app="shop"}[1m])&step=0', status: 400, message: step }
  - { ask: 'query_range?query=rate({app="shop"}[1m])&start=0&step=1', status: 400, message: "11,000 points" }
  - { ask: 'patterns?query={app="shop"}&step=0', status: 400, message: step }
  - { ask: 'index/volume_range?query={app="shop"}&start=0&step=1ms', status: 400, message: step }
  - { ask: 'index/volume?query={app="shop"}&aggregateBy=x', status: 400, message: aggregateBy }
  - { ask: labels, headers: { X-Scope-OrgID: ../a }, status: 400, message: tenant }

  # These are extreme, but valid.
  - { ask: 'query_range?query={app="shop"}&start=-9223372036854775808&end=9223372036854775807&limit=100000', lines: [a] }
  - { ask: 'query_range?query={app="shop"}&start=0001-01-01T00:00:00Z&end=9999-12-31T23:59:59Z', lines: [a] }
  - { ask: 'query_range?query={app="shop"}&start=0&end=9999999999', lines: [a] }
  - { ask: 'query_range?query={app="shop"}&since=100y&interval=100y', lines: [a] }
  - { ask: 'query_range?query={app="shop"}&cursor=9223372036854775807-4294967295', lines: [a] }
  - { ask: 'query_range?query={app="shop"}&cursor=0-0', lines: [] }
  - { ask: 'index/stats?query={app="shop"}&start=0&end=9223372036854775807', /entries: 1 }
  - { ask: 'index/volume_range?query={app="shop"}&start=0&end=9223372036854775807', /data/result/0/values/0/1: "1" }
  - { ask: 'patterns?query={app="shop"}&start=0&end=9223372036854775807', /data/0/samples/0/1: 1 }
  - { ask: 'query?query=count_over_time({app="shop"}[100y])', /data/result/0/value/1: "1" }
  - { ask: 'query?query=count_over_time({app="shop"}[100y] offset 100y)&time=0', /data/result: [] }
  - { ask: 'query?query=count_over_time({app="shop"}[1m] offset -100y)&time=9223372036854775807', /data/result: [] }
  - { ask: 'query?query=topk(2000000000, count_over_time({app="shop"}[1d]))', /data/result/0/value/1: "1" }
  - ask: query_range?query=count_over_time({app="shop"}[100y])&start=<2>&end=<3>&step=1ms
    /data/result/0/values/1000: [<3s>, "1"]
