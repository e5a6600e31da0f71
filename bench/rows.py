# SPDX-License-Identifier: Apache-2.0
"""The rows of ./dev bench, one line each; workloads.py has their options.

Defaults: one node, Quipu's default levels, async durability, 50 connections, pipelines of 64, and --counters keys of
14 bytes."""
import math

from bad_link import BadLink
from budget_lists import LIST_ROWS
from budgets import Reservations
from bulk_events import EVENT_ROWS
from cloud import CLOUD_ROWS
from event_replication import EVENT_REPLICATION_ROWS
from expired_holds import HOLD_ROWS
from full_meters import FULL_METER_ROWS
from ledger_export import LEDGER_ROWS
from meters import METER_ROWS
from mixed_traffic import TRAFFIC_ROWS
from paid_request import REQUEST_ROWS
from rate_limits import LIMIT_ROWS
from request_costs import COST_ROWS
from request_log import RequestLog
from servers import Config
from set_reads import SET_ROWS
from sharded import Sharded
from steady import FullLoad, Saturation, Steady
from visitors import FullSketches, Visitors
from workloads import Hits, Http, HttpScript, Ids, InitialSync, Memory, Restart, Throughput, Visibility, Workload

SYNC, CLUSTER = Config(sync=True), Config(nodes=3, consistency="local")
WITH_TTL = "INCR k:{n}; EXPIRE k:{n} 3600"
FIELD, SMALL = "HINCRBY h {n} 1", "HINCRBY {n} f 1"
POINT = "ZINCRBY z 1 {n}"
LIMITER = """local n = redis.call('INCR', KEYS[1])
if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return {n, redis.call('PTTL', KEYS[1])}"""
SYNC_CLUSTER = Config(nodes=3, sync=True, consistency="local")
EXACT, EXACT_SYNC = Config(nodes=3), Config(nodes=3, sync=True)
EXACT_APART = Config(nodes=3, sync=True, round_trip_ms=1)
STRICT = Config(nodes=3, sync=True, consistency="strict")
STRICT_APART = Config(nodes=3, sync=True, consistency="strict", round_trip_ms=1)
HIT_EXPIRE = "INCR {key}; EXPIRE {key} 3600"
HIT_MULTI = "MULTI; INCR {key}; EXPIRE {key} 3600 NX; EXEC"
HIT_SCRIPT = "EVALSHA {sha} 1 {key} 3600000"

ROWS: list[Workload] = [
    *CLOUD_ROWS,
    *REQUEST_ROWS,
    *TRAFFIC_ROWS,
    *LEDGER_ROWS,
    *HOLD_ROWS,
    *EVENT_ROWS,
    Steady("steady-5k", "5,000 a second, sync", SYNC, rate=5000),
    Steady("steady-15k", "15,000 a second, sync", SYNC, rate=15000),
    Steady("steady-5k-3", "5,000 a second, sync, 3 nodes", SYNC_CLUSTER, rate=5000),
    Steady("steady-volatile", "`steady-5k`, but Redis does not persist", Config(sync=True, aof=False), rate=5000),
    Steady("steady-async", "the same with async durability", Config(aof=False), rate=5000),
    Hits("hit-incr", "INCR, sync", SYNC),
    Hits("hit-expire", "INCR, EXPIRE, sync", SYNC, hit=HIT_EXPIRE),
    Hits("hit-multi", "MULTI, INCR, EXPIRE NX, EXEC, sync", SYNC, hit=HIT_MULTI),
    Hits("hit-set-nx", "SET 0 EX NX, INCR, PTTL, sync", SYNC, hit="SET {key} 0 EX 3600 NX; INCR {key}; PTTL {key}"),
    Hits("hit-set", "SET, sync", SYNC, hit="SET {key} 42"),
    Hits("hit-decimal", "INCRBYFLOAT, sync", SYNC, hit="INCRBYFLOAT {key} 0.0051"),
    Hits("hit-text", "SET of 100 bytes with a TTL, sync", SYNC, hit="SET {key} " + "x" * 100 + " EX 3600"),
    Hits("hit-script", "script: INCR, PEXPIRE if 1, PTTL, sync", SYNC, hit=HIT_SCRIPT, script=LIMITER),
    Hits("hit-expire-3", "INCR, EXPIRE, sync, 3 nodes", SYNC_CLUSTER, hit=HIT_EXPIRE),
    Hits("hit-multi-3", "MULTI, INCR, EXPIRE NX, EXEC, sync, 3 nodes", SYNC_CLUSTER, hit=HIT_MULTI),
    Throughput("hit-single", "the script, no pipeline, sync", SYNC, setup=WITH_TTL, script=LIMITER,
               command="EVALSHA {sha} 1 k:{n} 3600000", pipeline=1, connections=24),
    Throughput("hot", "INCR, one key", keys=1),
    Throughput("random", "INCR, random keys"),
    Throughput("random-ttl", "INCR, random keys with a TTL", setup=WITH_TTL),
    Throughput("expire", "EXPIRE, random keys", setup=WITH_TTL, command="EXPIRE k:{n} 3600"),
    Throughput("get", "GET, random keys", command="GET k:{n}"),
    Throughput("single", "INCR, one key, no pipeline", keys=1, pipeline=1),
    Throughput("hot-sync", "INCR, one key, sync", SYNC, keys=1),
    Throughput("random-sync", "INCR, random keys, sync", SYNC),
    Throughput("single-sync", "INCR, one key, no pipeline, sync", SYNC, keys=1, pipeline=1),
    Throughput("hincrby", "HINCRBY, random fields, sync", SYNC, setup=FIELD, command=FIELD),
    Throughput("hincrby-small", "HINCRBY, random hashes of one field, sync", SYNC, setup=SMALL, command=SMALL),
    Throughput("script", "limiter script, random keys, sync", SYNC, setup=WITH_TTL, script=LIMITER,
               command="EVALSHA {sha} 1 k:{n} 3600000"),
    Saturation("workers-1", "INCR, random keys, 1 worker", Config(workers=1)),
    Saturation("workers-2", "INCR, random keys, 2 workers", Config(workers=2)),
    Throughput("zincrby", "ZINCRBY, random members of one set, sync", SYNC, setup=POINT, command=POINT),
    Throughput("top-ten", "ZREVRANGE 0 9 WITHSCORES of that set, sync", SYNC, setup=POINT,
               command="ZREVRANGE z 0 9 WITHSCORES"),
    RequestLog("log", "request logs of 100 a minute, sync", SYNC),
    RequestLog("log-outage", "`log` on 3 nodes, one of them down", SYNC_CLUSTER, has_outage=True),
    Throughput("cluster-hot", "INCR, 1,000 keys, 3 nodes", CLUSTER, keys=1000),
    Throughput("cluster-random", "INCR, random keys, 3 nodes", CLUSTER),
    Throughput("local", "INCR, 1,000 keys, no pipeline, 3 nodes", CLUSTER, keys=1000, pipeline=1),
    Throughput("fresh", "`local` with --consistency fresh", Config(nodes=3, consistency="fresh"), keys=1000,
               pipeline=1),
    Throughput("exact", "`local` under `exact`", EXACT, keys=1000, pipeline=1),
    Throughput("local-sync", "INCR, 1,000 keys, no pipeline, sync, 3 nodes", SYNC_CLUSTER, keys=1000, pipeline=1),
    Throughput("fresh-sync", "`local-sync` with --consistency fresh", Config(nodes=3, sync=True, consistency="fresh"),
               keys=1000, pipeline=1),
    Throughput("exact-sync", "`local-sync` under `exact`", EXACT_SYNC, keys=1000, pipeline=1),
    Throughput("local-one", "`local-sync` with all clients on one node", SYNC_CLUSTER, keys=1000, pipeline=1,
               on_one_node=True),
    Throughput("exact-one", "`exact-sync` with all clients on one node", EXACT_SYNC, keys=1000, pipeline=1,
               on_one_node=True),
    Throughput("exact-1ms", "`exact-sync` with a round trip of 1 ms between nodes", EXACT_APART, keys=1000, pipeline=1),
    Throughput("exact-1ms-3", "`exact-1ms` with 3 connections", EXACT_APART, keys=1000, pipeline=1, connections=3),
    FullLoad("exact-script", "limiter script at full load, `exact`, sync, 3 nodes", EXACT_SYNC),
    FullLoad("exact-script-1ms", "`exact-script` with a round trip of 1 ms between nodes", EXACT_APART),
    FullLoad("strict-script", "`exact-script` under `strict` (Redis: with WAIT 1)", STRICT, redis_suffix="WAIT 1 0"),
    FullLoad("strict-script-1ms", "`strict-script` with a round trip of 1 ms between nodes", STRICT_APART,
             redis_suffix="WAIT 1 0"),
    BadLink("link-cut", "`exact-sync` while one link is cut", one_way_s=math.inf),
    BadLink("link-slow", "`exact-sync` while one link takes 50 ms each way", one_way_s=0.05),
    Visitors("pfadd-small", "PFADD, sketches of 100 elements, sync", SYNC),
    Throughput("pfadd-one", "PFADD, random elements of one sketch, sync", SYNC, setup="PFADD h {n}",
               command="PFADD h {n}"),
    Visitors("pfadd-large", "PFADD, sketches of 100,000 elements, sync", SYNC, elements=100_000),
    *SET_ROWS,
    Ids("ids", "INCREX with an id (Redis: script), sync", SYNC),
    Ids("ids-steady", "a steady stream of ids that expire after 1 s", Config(id_window_s=1)),
    Reservations("budget-history", "a reservation after 100,000 top-ups; target: 1.2 times that after one"),
    *LIST_ROWS,
    Http("http", "HTTP increment, one key"),
    HttpScript("http-script", "limiter script over HTTP beside RESP (target: 1.5)", script=LIMITER),
    *COST_ROWS,
    Visibility("visibility", "replication delay, 3 idle nodes", CLUSTER),
    Memory("memory", "counters without a TTL"),
    Memory("memory-fields", "fields of one hash", setup=FIELD),
    Memory("memory-hashes", "hashes of one field", setup=SMALL),
    Memory("memory-zset", "members of one sorted set", setup=POINT),
    Memory("memory-ttl", "counters with a TTL", setup=WITH_TTL),
    Memory("memory-cluster", "counters written on 3 nodes", CLUSTER),
    *METER_ROWS,
    *FULL_METER_ROWS,
    *EVENT_REPLICATION_ROWS,
    *LIMIT_ROWS,
    FullSketches("memory-sketches", "large HyperLogLogs"),
    FullSketches("memory-sketches-3", "large HyperLogLogs written on 3 nodes", CLUSTER),
    Sharded("shards", "one of 4 shards beside an unsharded node"),
    Restart("restart", "start from disk (Redis: RDB)", Config(aof=False)),
    InitialSync("initial-sync", "fill an empty node"),
]
