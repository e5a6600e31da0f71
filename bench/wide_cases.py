# SPDX-License-Identifier: Apache-2.0
"""The inputs and cases of ./dev bench wide. wide_requests.py describes the notation of a request.

An input's large size is about ten times the usual one, and its small size a hundredth of that. Its cases share their
servers and run in order, so a case must leave the input about as it was, and must not depend on another."""
import enum
from dataclasses import dataclass
from typing import Optional

from wide_requests import needs_quipu


class Growth(enum.Enum):
    """How the job itself grows with the input."""
    CONSTANT = enum.auto()
    LOG = enum.auto()
    LINEAR = enum.auto()


LOG, LINEAR = Growth.LOG, Growth.LINEAR


@dataclass(frozen=True)
class Case:
    request: str
    growth: Growth = Growth.CONSTANT
    peer: Optional[str] = None  # does the same job, on Redis if it can; by default the request itself; empty: none
    before: str = ""  # runs untimed, with the same {i}
    expect: str = ""  # a regular expression, for a request that can fail without an error or an empty reply
    count_max: int = 2000  # requests in a round; lower it if each one enlarges the input

    def peer_request(self) -> str:
        if self.peer is not None:
            return self.peer
        return "" if needs_quipu(self.request) else self.request


@dataclass(frozen=True)
class File:
    name: str
    header: str
    row: str  # written n times


@dataclass(frozen=True)
class Input:
    name: str
    unit: str  # what n counts
    sizes: tuple[int, int]
    setup: list[str]  # a request with {i} runs n times; Redis gets those that it understands
    cases: list[Case]
    files: tuple[File, ...] = ()
    listeners: tuple[str, ...] = ()  # each is sent on n connections, which then stay open
    nodes: int = 1
    flags: tuple[str, ...] = ()  # of quipu serve


REDIS_CLI = "$ redis-cli -e -h 127.0.0.1 -p {redis_port}"
LIMITER = """'local n = redis.call("INCR", KEYS[1]) if n == 1 then redis.call("EXPIRE", KEYS[1], 60) end return n'"""
MONTH, TODAY = "from={month_ago}&to={tomorrow}", "from={today}&to={tomorrow}"
ADMITTED = r"\*\d+\r\n:1\r\n"

COUNTERS = Input("counters", "counters, and as many keys with a TTL", (1_000, 100_000), [
    "INCRBY hits:{i} 1{r}", "SET session:{i} user-{r} EX 86400", "SET rare:1 1"], [
    Case("GET hits:{r}"),
    Case("INCR hits:{r}"),
    Case("INCRBYFLOAT cost:{r} {amount}"),
    Case("INCR window:{r}; EXPIRE window:{r} 600"),
    Case("INCREX quota:{r} EX 600", peer="INCR quota:{r}; EXPIRE quota:{r} 600"),
    Case("INCREX hits:{r} ID request-{i}", peer="SET request-{i} 1 NX EX 600; INCR hits:{r}"),
    Case("SET session:{r} user-{i} EX 86400"),
    Case("SET lock:{i} owner NX PX 600000; DEL lock:{i}"),
    Case("GETEX session:{r} EX 86400"),
    Case("GETSET hits:{r} 0"),
    Case("GETDEL once:{i}", before="SET once:{i} 5"),
    Case("TTL session:{r}"),
    Case("TYPE hits:{r}; EXISTS hits:{r}"),
    Case("RENAME old:{i} new:{i}", before="SET old:{i} 5", count_max=300),
    Case("COPY hits:{r} copy REPLACE"),
    Case("MULTI; INCR hits:{r}; EXPIRE session:{r} 86400; EXEC"),
    Case("WATCH hits:{r}; MULTI; INCR hits:{r}; EXEC"),
    Case(f"EVAL {LIMITER} 1 window:{{r}}"),
    Case("RANDOMKEY"),
    Case("SCAN 0 COUNT 100"),
    Case("SCAN 0 MATCH rare:* COUNT 1000"),
    Case("KEYS rare:*", LINEAR),
    Case("KEYS hits:*", LINEAR),
    Case("DBSIZE"),
    Case("INFO"),
    Case("INFO keyspace"),
    Case("MEMORY USAGE hits:{r}"),
    Case("QUIPU.EXPLAIN hits:{r}"),
    Case("QUIPU.DRAIN due:{i}", before="INCR due:{i}", peer="GETDEL due:{i}"),
    Case("QUIPU.VERIFY", LINEAR),
    Case("GET /v1/counters/hits:{r}", peer="GET hits:{r}"),
    Case('PUT /v1/counters/hits:{r} {"value":7}', peer="SET hits:{r} 7"),
    Case("DELETE /v1/counters/once:{i}", before="SET once:{i} 5", peer="DEL once:{i}"),
    Case('POST /v1/counters/hits:{r}/increment {"delta":2}', peer="INCRBY hits:{r} 2"),
    Case("POST /v1/counters/due:{i}/drain", before="INCR due:{i}", peer="GETDEL due:{i}"),
    Case("GET /v1/counters/hits:{r}/explain", peer="QUIPU.EXPLAIN hits:{r}"),
    Case("GET /v1/counters?limit=100", peer="SCAN 0 COUNT 100; MGET" + " hits:{r}" * 100),
    Case("GET /v1/counters?prefix=rare:", LINEAR),
    Case("GET /v1/keys?limit=100", peer="SCAN 0 COUNT 100; MGET" + " hits:{r}" * 100),
    Case("GET /v1/keys/session:{r}", peer="GET session:{r}"),
    Case('PUT /v1/keys/session:{r} {"value":"gold","ttl_ms":86400000}', peer="SET session:{r} gold EX 86400"),
    Case("DELETE /v1/keys/once:{i}", before="SET once:{i} 5", peer="DEL once:{i}"),
    Case('POST /v1/keys/cost:{r}/increment {"delta":{amount}}', peer="INCRBYFLOAT cost:{r} {amount}"),
    Case('POST /increment {"counter":"hits:{r}"}', peer="INCR hits:{r}"),
    Case("GET /count?counter=hits:{r}", peer="GET hits:{r}"),
    Case('POST /v1/redis ["INCR","hits:{r}"]', peer="INCR hits:{r}"),
    Case("GET /v1/top?sort=requests"),
    Case("GET /v1/top?sort=largest", LINEAR, peer="KEYS rare:*"),
    Case("GET /v1/verify", LINEAR),
    Case("GET /v1/backup", LINEAR),
    Case("GET /v1/cluster", peer="INFO"),
    Case("GET /metrics"),
    Case("$ quipu get hits:{r}", peer=REDIS_CLI + " GET hits:{r}"),
    Case("$ quipu incr hits:{r}", peer=REDIS_CLI + " INCR hits:{r}"),
    Case("$ quipu set hits:{r} 5", peer=REDIS_CLI + " SET hits:{r} 5"),
    Case("$ quipu del once:{i}", before="SET once:{i} 5", peer=REDIS_CLI + " DEL once:{i}"),
    Case("$ quipu drain due:{i}", before="INCR due:{i}"),
    Case("$ quipu explain hits:{r}"),
    Case("$ quipu top"),
    Case("$ quipu status"),
    Case("$ quipu list hits:", LINEAR, peer=REDIS_CLI + " --scan --pattern 'hits:*'", expect="hits:0"),
    Case("$ quipu list '*:77' --types all", LINEAR, peer=REDIS_CLI + " --scan --pattern '*:77'", expect="hits:77"),
    Case("$ quipu export", LINEAR, peer="$ quipu list --types all", expect="hits:0"),
    Case("$ quipu import redis://127.0.0.1:{redis_port} --match 'hits:*'", LINEAR),
])

BACKUPS = Input("backups", "counters, and as many hashes", (1_000, 100_000), [
    "INCRBY hits:{i} 1{r}", "HSET user:{i} plan gold seats {r}", "$ quipu backup saved.tar", "SAVE"], [
    Case("SAVE", LINEAR),
    Case("$ quipu backup copy.tar", LINEAR, before="$ rm -f copy.tar"),
    Case("$ quipu check saved.tar", LINEAR),
    Case("$ quipu restore saved.tar restored-{i}", LINEAR),
    Case("$ quipu export --from saved.tar", LINEAR, peer="$ quipu export", expect="hits:0"),
    Case("$ quipu export --types hash", LINEAR, expect="user:0"),
    Case("$ quipu hashes", LINEAR, peer=REDIS_CLI + " --scan --pattern 'user:*'", expect="user:0"),
    Case("GET /v1/hashes?limit=100"),
    Case("SCAN 0 TYPE hash COUNT 100"),
    Case("SELECT 1; RANDOMKEY; SELECT 0", before="SELECT 1; SET only 1; SELECT 0"),
    Case("SELECT 1; SET only 1; FLUSHDB; SELECT 0", count_max=100),
])

MEMBERS = Input("members", "hashes of 50 fields beside one counter", (100, 10_000), [
    "HSET user:{i}" + "".join(f" field-{field} {{r}}" for field in range(50)), "SET rare:1 1"], [
    Case("KEYS rare:*", LINEAR),
    Case("GET /v1/counters", LINEAR, peer="KEYS rare:*"),
    Case("$ quipu list --types all", LINEAR, peer=REDIS_CLI + " --scan", expect="rare:1"),
    Case("RANDOMKEY"),
])

DELETED = Input("deleted", "keys and members that were just deleted", (500, 50_000), [
    "SET gone:{i} 1; DEL gone:{i}", "HSET h gone:{i} 1 kept 1; HDEL h gone:{i}",
    "SADD s gone:{i} kept; SREM s gone:{i}", "ZADD z {i} gone:{i} 0 kept; ZREM z gone:{i}"], [
    Case("RANDOMKEY"),
    Case("HGETALL h"),
    Case("HRANDFIELD h"),
    Case("SRANDMEMBER s"),
    Case("ZRANGE z 0 -1"),
    Case("KEYS *"),
])

LONG_NAMES = Input("long-names", "bytes in a name", (10, 1_000), ["INCR {text}", "HINCRBY h {text} 1"], [
    Case("GET {text}", LINEAR),
    Case("INCR {r}{text}", LINEAR),
    Case("HINCRBY h {r}{text} 1", LINEAR),
    Case("HINCRBY h{text} {r} 1", LINEAR),
    Case("QUIPU.LIMIT l{r}{text} 1000000 1h", LINEAR, peer=f"EVAL {LIMITER} 1 l{{r}}{{text}}", expect=ADMITTED),
    Case("GET /v1/counters/{text}", LINEAR, peer="GET {text}"),
])

BATCHES = Input("batches", "items in a request", (10, 1_000), [
    "SET k:{i} {r}", "HSET h f{i} {r}", "ZADD z {r} m{i}", "SADD s m{i}"], [
    Case("MGET <<k:{j}>>", LINEAR),
    Case("MSET <<k:{j} {r}>>", LINEAR),
    Case("EXISTS <<k:{j}>>", LINEAR),
    Case("DEL <<d:{i}:{j}>>", LINEAR, before="MSET <<d:{i}:{j} 1>>", expect=":{n}"),
    Case("HSET h <<f{j} {r}>>", LINEAR),
    Case("HSET h:{i} <<f{j} {r}>>", LINEAR),
    Case("HMGET h <<f{j}>>", LINEAR),
    Case("ZADD z <<{r} m{j}>>", LINEAR),
    Case("ZMSCORE z <<m{j}>>", LINEAR),
    Case("SADD s <<m{j}>>", LINEAR),
    Case("SADD s:{i} <<m{j}>>", LINEAR),
    Case("SMISMEMBER s <<m{j}>>", LINEAR),
    Case("PFADD visitors <<v{i}-{j}>>", LINEAR),
    Case("MULTI; <<INCR k:{j};>> EXEC", LINEAR),
    Case("MULTI; <<HINCRBY h f{j} 1;>> EXEC", LINEAR),
    Case("WATCH <<k:{j}>>; UNWATCH", LINEAR),
    Case("EVAL 'for _, key in ipairs(KEYS) do redis.call(\"INCR\", key) end return 1' {n} <<k:{j}>>", LINEAR),
    Case("EVAL 'return cjson.encode(redis.call(\"HGETALL\", KEYS[1]))' 1 h", LINEAR),
    Case("SUBSCRIBE <<__keyspace@0__:c{j}>>; UNSUBSCRIBE", LINEAR),
    Case('POST /v1/increments [<<{"name":"k:{j}","delta":2}>>]', LINEAR, peer="<<INCRBY k:{j} 2;>>"),
    Case('POST /v1/records [<<{"name":"m:{j}","amount":{amount},"id":"e{i}-{j}"}>>]', LINEAR,
         peer="<<QUIPU.RECORD m:{j} {amount} ID e{i}-{j};>>"),
    Case('POST /v1/records [<<{"name":"late:{i}","amount":{amount},"at":{past},"id":"e{j}"}>>]', LINEAR,
         peer="<<QUIPU.RECORD late:{i} {amount} AT {past} ID e{j};>>"),
    Case("MULTI; <<QUIPU.LIMIT l:{j} 1000000 1h;>> EXEC", LINEAR, peer="<<QUIPU.LIMIT l:{j} 1000000 1h;>>"),
    Case('POST /v1/redis/pipeline [<<["INCR","k:{j}"]>>]', LINEAR, peer="<<INCR k:{j};>>"),
    Case('POST /v1/redis/multi-exec [<<["INCR","k:{j}"]>>]', LINEAR, peer="MULTI; <<INCR k:{j};>> EXEC"),
    Case('POST /v1/keys/s:{i}/members {"type":"set","members":[<<"m{j}">>]}', LINEAR, peer="SADD s:{i} <<m{j}>>"),
    Case("$ quipu get <<k:{j}>>", LINEAR, peer=REDIS_CLI + " MGET <<k:{j}>>"),
    Case("$ quipu del <<d:{i}:{j}>>", LINEAR, before="MSET <<d:{i}:{j} 1>>", peer=REDIS_CLI + " DEL <<d:{i}:{j}>>"),
])

STRINGS = Input("strings", "bytes in a value", (1_000, 100_000), ["SET text {text}"], [
    Case("GET text", LINEAR),
    Case("SET other {text}{i}", LINEAR),
    Case("STRLEN text"),
    Case("GETRANGE text 10 20"),
    Case("SETRANGE text 10 {i}"),
    Case("APPEND text x", count_max=100),
    Case("EXPIRE text 1{i}"),
    Case("ECHO {text}", LINEAR),
    Case("GET /v1/keys/text", LINEAR, peer="GET text"),
    Case('PUT /v1/keys/other {"value":"{text}{i}"}', LINEAR, peer="SET other {text}{i}"),
])

HASHES = Input("hashes", "fields in a hash", (200, 20_000), ["HINCRBY h page:{i} 1{r}"], [
    Case("HGET h page:{r}"),
    Case("HINCRBY h page:{r} 1"),
    Case("HINCRBYFLOAT costs model:{r} {amount}"),
    Case("HSET h page:{r} {i}"),
    Case("HSET h new:{i} 1; HDEL h new:{i}"),
    Case("HINCRBY h page:{r} 1; EXPIRE h 86400"),
    Case("HLEN h"),
    Case("HRANDFIELD h"),
    Case("HRANDFIELD h 10 WITHVALUES"),
    Case("HSCAN h 0 COUNT 100"),
    Case("HGETALL h", LINEAR),
    Case("HKEYS h", LINEAR),
    Case("MEMORY USAGE h"),
    Case("WATCH h; UNWATCH"),
    Case("COPY h copy:{i}", LINEAR),
    Case("RENAME old:{i} new:{i}", before="COPY h old:{i}", count_max=20),
    Case("DEL old:{i}", LINEAR, before="COPY h old:{i}", expect=":1", count_max=100),
    Case("GET /v1/hashes/h?limit=100", peer="HSCAN h 0 COUNT 100"),
    Case("GET /v1/hashes/h/fields/page:{r}", peer="HGET h page:{r}"),
    Case('PUT /v1/hashes/h/fields/page:{r} {"value":3}', peer="HSET h page:{r} 3"),
    Case("POST /v1/hashes/h/fields/page:{r}/increment", peer="HINCRBY h page:{r} 1"),
    Case("DELETE /v1/hashes/h/fields/new:{i}", before="HSET h new:{i} 1", peer="HDEL h new:{i}", count_max=100),
    Case("DELETE /v1/hashes/old:{i}", LINEAR, before="COPY h old:{i}", peer="DEL old:{i}", count_max=100),
    Case("$ quipu list --hash h", LINEAR, peer=REDIS_CLI + " HGETALL h", expect="page:0"),
    Case("$ quipu del-hash old:{i}", LINEAR, before="COPY h old:{i}", peer=REDIS_CLI + " DEL old:{i}"),
])

SORTED_SETS = Input("sorted-sets", "members in a sorted set", (200, 20_000), [
    "ZADD z {r} player:{i}", "ZADD other {amount} player:{r}-{i}; ZADD other 1 player:{r}", "ZADD log {i} event:{i}",
    "ZADD names 0 name:{i}", "ZADD few 1 player:1 2 player:2"], [
    Case("ZSCORE z player:{r}"),
    Case("ZINCRBY z 3 player:{r}", LOG),
    Case("ZADD z GT {r} player:{r}", LOG),
    Case("ZREVRANK z player:{r}", LOG),
    Case("ZCOUNT z {r} +inf", LOG),
    Case("ZREVRANGE z 0 9 WITHSCORES", LOG),
    Case("ZRANGEBYSCORE z -inf +inf LIMIT {r} 10", LOG),
    Case("ZRANGEBYLEX names [name:1 + LIMIT 0 10", LOG),
    Case("ZRANGE z 0 -1 WITHSCORES", LINEAR),
    Case("ZSCAN z 0 COUNT 100"),
    Case("ZADD log {i} event:{i}; ZREMRANGEBYRANK log 0 0; ZCARD log; EXPIRE log 600", LOG),
    Case("ZADD log {i} event:{i}; ZPOPMIN log", LOG),
    Case("ZREMRANGEBYSCORE old:{i} -inf +inf", LINEAR, before="COPY z old:{i}", expect=":{n}", count_max=100),
    Case("ZRANGESTORE top z 0 9 REV", LOG),
    Case("ZINTER 2 z few"),
    Case("ZUNIONSTORE sum:{i} 2 z other", LINEAR),
    Case("ZDIFF 2 z other", LINEAR),
    Case("GET /v1/keys/z?limit=10", LOG, peer="ZREVRANGE z 0 9 WITHSCORES"),
    Case("GET /v1/keys/z/members/player:{r}", LOG, peer="ZSCORE z player:{r}"),
    Case('PUT /v1/keys/z/members/player:{r} {"type":"zset","value":{r}}', LOG, peer="ZADD z {r} player:{r}"),
    Case('POST /v1/keys/z/members/player:{r}/increment {"type":"zset"}', LOG, peer="ZINCRBY z 1 player:{r}"),
    Case("DELETE /v1/keys/z/members/new:{i}", LOG, before="ZADD z 1 new:{i}", peer="ZREM z new:{i}", count_max=100),
    Case("$ quipu get --types all z", LINEAR, peer=REDIS_CLI + " ZREVRANGE z 0 -1 WITHSCORES", expect="player:0"),
])

SETS = Input("sets", "members in a set or HyperLogLog", (200, 20_000), [
    "SADD s user:{i}", "SADD other user:{r} guest:{i}", "SADD few user:1 user:2", "SADD pool ticket:{i}",
    "PFADD monday user:{i}", "PFADD tuesday user:{r}"], [
    Case("SISMEMBER s user:{r}"),
    Case("SADD s user:{r}"),
    Case("SADD s new:{i}; SREM s new:{i}"),
    Case("SCARD s"),
    Case("SRANDMEMBER s"),
    Case("SADD pool ticket:{i}; SPOP pool"),
    Case("SMOVE s other user:{r}; SADD s user:{r}"),
    Case("SSCAN s 0 COUNT 100"),
    Case("SMEMBERS s", LINEAR),
    Case("SINTER s few", expect=r"\*"),
    Case("SINTERCARD 2 s other", LINEAR),
    Case("SUNION s other", LINEAR),
    Case("SDIFFSTORE rest:{i} other s", LINEAR),
    Case("PFADD monday user:{r}"),
    Case("PFCOUNT monday"),
    Case("PFCOUNT monday tuesday"),
    Case("PFMERGE week:{i} monday tuesday"),
    Case("QUIPU.PFDUMP monday", peer="GET monday"),
])

FILL = "$ redis-cli -e -h 127.0.0.1 -p {peer_port} -i 0.003"  # each request opens a bucket, in another millisecond

LIMITS = Input("limits", "clients of a rate limit, and requests of one client", (1_000, 100_000), [
    "QUIPU.LIMIT client:{i} 1000000 1h", "QUIPU.LIMIT busy 1000000000 1h", "QUIPU.LIMIT full {n} 1h COST {n}",
    FILL + " -r 9 QUIPU.LIMIT filled 10000000 1h COST 1000000",
    FILL + " -r 22 QUIPU.LIMIT crowded 10 1h FORCE"], [
    Case("QUIPU.LIMIT filled 10000000 1h", peer=f"EVAL {LIMITER} 1 filled", expect=ADMITTED),
    Case("QUIPU.LIMIT crowded 10 1h", peer=f"EVAL {LIMITER} 1 crowded", expect=r"\*3\r\n:0"),
    Case("QUIPU.LIMIT client:{r} 1000000 1h", peer=f"EVAL {LIMITER} 1 client:{{r}}", expect=ADMITTED),
    Case("QUIPU.LIMIT new:{i} 100 1m", peer=f"EVAL {LIMITER} 1 new:{{i}}", expect=ADMITTED),
    Case("QUIPU.LIMIT busy 1000000000 1h", peer=f"EVAL {LIMITER} 1 busy", expect=ADMITTED),
    Case("QUIPU.LIMIT fast 1000000000 100ms", peer=f"EVAL {LIMITER} 1 fast", expect=ADMITTED),
    Case("QUIPU.LIMIT full {n} 1h", peer=f"EVAL {LIMITER} 1 full", expect=r"\*3\r\n:0"),
    Case("QUIPU.LIMIT tiers 1000000 1s LIMIT tiers 1000000 1m LIMIT client:{r} 1000000 1h", expect=ADMITTED,
         peer="; ".join([f"EVAL {LIMITER} 1 client:{{r}}"] * 3)),
    Case("POST /v1/limits/client:{r}?limit=1000000&window=1h", peer="QUIPU.LIMIT client:{r} 1000000 1h"),
    Case("GET /v1/limits/client:{r}?limit=1000000&window=1h&cost=0", peer="QUIPU.LIMIT client:{r} 1000000 1h COST 0"),
    Case('POST /v1/limits {"limits":[{"name":"client:{r}","limit":1000000,"window":"1h"}]}',
         peer="QUIPU.LIMIT client:{r} 1000000 1h"),
    Case("GET /v1/top?sort=rejections"),
])

METER = Input("meter", "events of a meter in 30 days", (200, 20_000), [
    "QUIPU.RECORD m {amount} AT {past} ID event-{i}"], [
    Case("QUIPU.RECORD m {amount}", peer="HINCRBYFLOAT m minute {amount}; HINCRBYFLOAT m hour {amount}"),
    Case("QUIPU.RECORD m {amount} ID event-{i}", peer="SET event-{i} 1 NX EX 86400; HINCRBYFLOAT m minute {amount}"),
    Case("QUIPU.RECORD m {amount} AT {past} ID event-{i}", count_max=100,
         peer="SET event-{i} 1 NX EX 86400; HINCRBYFLOAT m {r} {amount}"),
    Case("QUIPU.USAGE m {today} {tomorrow}", LOG),
    Case("QUIPU.USAGE m {month_ago} {tomorrow} STEP day", LINEAR),
    Case("QUIPU.USAGE m {month_ago} {tomorrow} STEP hour TZ Europe/Berlin", LINEAR),
    Case("QUIPU.BUCKETS m 0", LINEAR),
    Case('POST /v1/meters/m/record {"amount":{amount}}', peer="QUIPU.RECORD m {amount}"),
    Case(f"GET /v1/meters/m?{MONTH}&step=hour", LINEAR, peer="QUIPU.USAGE m {month_ago} {tomorrow} STEP hour"),
    Case("DELETE /v1/meters/old:{i}", LINEAR, before="COPY m old:{i}", count_max=20),
    Case("$ quipu record m {amount}"),
    Case("$ quipu usage m --last 30d --by hour", LINEAR),
    Case("$ quipu export --match m", LINEAR, expect='"m"'),
    Case("POST /v1/cluster/accept-usage"),
    Case("$ quipu accept-usage"),
])

METERS = Input("meters", "meters with three events each", (100, 10_000), [
    "QUIPU.RECORD usage:{i} {amount} AT {past}; " * 2 + "QUIPU.RECORD usage:{i} {amount}"], [
    Case("QUIPU.RECORD usage:{r} {amount}"),
    Case(f"GET /v1/meters?{TODAY}&limit=50"),
    Case(f"GET /v1/meters?{MONTH}&limit=50&step=day"),
    Case(f"GET /v1/meters?{TODAY}&match=usage:77", LINEAR),
    Case("$ quipu usage usage:77 --last 24h", expect="usage:77"),
    Case("$ quipu usage 'usage:*' --last 30d --format csv", LINEAR, peer="$ quipu list --types meter",
         expect="usage:77"),
    Case("$ quipu usage 'usage:*' --last 30d --by day --format csv", LINEAR, expect="usage:77"),
    Case("$ quipu export", LINEAR, expect="usage:77"),
])

CREDIT = "QUIPU.BUDGET TOPUP b credit 100000000"
CHARGE = "QUIPU.BUDGET CHARGE b charge-{i} {amount}"
RESERVE = "QUIPU.BUDGET RESERVE b hold-{i} 2 3600000"
SETTLE = "QUIPU.BUDGET SETTLE b hold-{i} {amount}"
TOPUP = "QUIPU.BUDGET TOPUP b topup-{i} 5"
BUDGET_STEPS = [
    Case("QUIPU.BUDGET INFO b"),
    Case("QUIPU.BUDGET HISTORY b LIMIT 50", LOG),
    Case("$ quipu budget get b"),
    Case("$ quipu budget history b", LINEAR),
    Case("$ quipu export", LINEAR, expect="b:sums"),
    Case(CHARGE, LOG, expect="charged", count_max=100),
    Case(f"{RESERVE}; {SETTLE}", LOG, expect="settled", count_max=100),
    Case("QUIPU.BUDGET REFUND b refund-{i} 0.01", LOG, before=CHARGE, count_max=30),
    Case(TOPUP, LOG, count_max=30),
    Case("QUIPU.BUDGET REVOKE b topup-{i}", LOG, before=TOPUP, count_max=30),
]

BUDGET_CHARGES = Input("budget-charges", "charges of a budget", (500, 50_000), [CREDIT, CHARGE], [
    *BUDGET_STEPS,
    Case("QUIPU.BUDGET CHARGE b paid-{i} {amount} LIMIT rps 1000000 1s METER cost {amount}", LOG, expect="charged"),
    Case("GET /v1/budgets/b", peer="QUIPU.BUDGET INFO b"),
    Case("GET /v1/budgets/b/history?limit=50", LOG, peer="QUIPU.BUDGET HISTORY b LIMIT 50"),
    Case('POST /v1/budgets/b/charge {"id":"charge-{i}","amount":{amount}}', LOG, peer=CHARGE),
    Case('POST /v1/budgets/b/reserve {"id":"hold-{i}","amount":2,"ttl_ms":3600000}', LOG, peer=RESERVE, count_max=50),
    Case('POST /v1/budgets/b/settle {"id":"hold-{i}","amount":1}', LOG, before=RESERVE, peer=SETTLE, count_max=50),
    Case('POST /v1/budgets/b/renew {"id":"hold-{i}","ttl_ms":7200000}', LOG, before=RESERVE,
         peer="QUIPU.BUDGET RENEW b hold-{i} 7200000", count_max=50),
    Case('POST /v1/budgets/b/release {"id":"hold-{i}"}', LOG, before=RESERVE,
         peer="QUIPU.BUDGET RELEASE b hold-{i}", count_max=50),
    Case('POST /v1/budgets/b/topup {"id":"topup-{i}","amount":5}', LOG, peer=TOPUP, count_max=50),
    Case('POST /v1/budgets/b/refund {"id":"refund-{i}","amount":0.01}', LOG,
         peer="QUIPU.BUDGET REFUND b refund-{i} 0.01", count_max=50),
    Case('POST /v1/budgets/b/revoke {"id":"topup-{i}"}', LOG, before=TOPUP,
         peer="QUIPU.BUDGET REVOKE b topup-{i}", count_max=50),
])

BUDGET_HOLDS = Input("budget-holds", "open holds of a budget", (100, 10_000), [CREDIT, RESERVE], BUDGET_STEPS)

BUDGET_EXPIRED = Input("budget-expired", "holds of a budget that have expired without a settlement", (100, 10_000),
                       [CREDIT, "QUIPU.BUDGET RESERVE b hold-{i} 2 50"], BUDGET_STEPS)

BUDGET_TOPUPS = Input("budget-topups", "top-ups of a budget with an allowance, each followed by a charge", (50, 5_000),
                      ["QUIPU.BUDGET SET b 10 month TZ Europe/Berlin", f"{TOPUP}; {CHARGE}", CREDIT], BUDGET_STEPS)

BUDGET_EXPIRING = Input("budget-expiring", "top-ups of a budget that have a TTL", (10, 100),
                        [CREDIT, "QUIPU.BUDGET TOPUP b promotion-{i} 1000 TTL_MS 86400{i}00"], BUDGET_STEPS)

CUSTOMER = ("QUIPU.BUDGET SET c:{i} 1000000 month TZ Europe/Berlin; QUIPU.BUDGET TOPUP c:{i} first 50; "
            "QUIPU.BUDGET CHARGE c:{i} first-use {amount}")

BUDGETS = Input("budgets", "budgets", (100, 10_000), [CUSTOMER], [
    Case("QUIPU.BUDGET GET c:{r}"),
    Case("QUIPU.BUDGET LIST LIMIT 50", LOG),
    Case("QUIPU.BUDGET LIST PREFIX c:77 LIMIT 1", LOG),
    Case("GET /v1/budgets?limit=50", LOG, peer="QUIPU.BUDGET LIST LIMIT 50"),
    Case("GET /v1/top?sort=largest", LINEAR),
    Case("GET /metrics"),
    Case("$ quipu budget list --format csv", LINEAR, expect="c:77"),
    Case("$ quipu budget list --below 1", LINEAR),
    Case("$ quipu export", LINEAR, peer="$ quipu budget list --json", expect="c:77"),
    Case("QUIPU.BUDGET CHARGE c:{r} charge-{i} {amount}", expect="charged"),
    Case('PUT /v1/budgets/c:{r} {"allowance":1000{i},"period":"month"}', peer="QUIPU.BUDGET SET c:{r} 1000{i} month"),
    Case('POST /v1/budgets/new:{i}/import {"balance":5}', peer="QUIPU.BUDGET IMPORT new:{i} BALANCE 5", count_max=50),
    Case("QUIPU.BUDGET CHARGE c:0 shared-{i} 1" + "".join(f" BUDGET c:{other}" for other in range(1, 16)),
         peer="; ".join(f"QUIPU.BUDGET CHARGE c:{each} single-{{i}} 1" for each in range(16)), expect="charged"),
    Case("$ quipu budget delete --match 'old{i}:*'", LINEAR, before="<<QUIPU.BUDGET TOPUP old{i}:{j} first 5;>>",
         count_max=1),
    Case("QUIPU.BUDGET DELETE c:{i}", LOG, before=CUSTOMER, count_max=50),
    Case("DELETE /v1/budgets/c:{i}", LOG, before=CUSTOMER, peer="QUIPU.BUDGET DELETE c:{i}", count_max=50),
])

LEDGER = Input("ledger", "budgets with rows in the ledger", (100, 10_000), [
    "$ quipu ledger enable", CUSTOMER, "$ quipu ledger export ledger.db",
    "QUIPU.BUDGET CHARGE c:{i} waiting {amount}"], [
    Case("GET /v1/ledger?limit=50", LOG),
    Case("GET /v1/ledger/due"),
    Case('PUT /v1/ledger {"enabled":true}'),
    Case("$ quipu ledger status"),
    Case("$ quipu ledger statement ledger.db c:77 --from {month_ago} --to {tomorrow}", LOG, expect="first-use"),
    Case("$ quipu ledger balances ledger.db", LINEAR, expect="c:77"),
    Case("$ quipu ledger copy ledger.db copy-{i}.db", LINEAR),
    Case("$ quipu ledger export ledger.db", LINEAR, before="<<QUIPU.BUDGET CHARGE c:{j} export-{i} 1;>>", count_max=1),
    Case("QUIPU.BUDGET CHARGE c:{r} charge-{i} {amount}", expect="charged"),
    Case("$ quipu ledger erase ledger.db gone:{i}", LOG, count_max=1,
         before="$ quipu budget topup gone:{i} 5 --id first && quipu budget delete gone:{i} && "
                "quipu ledger export ledger.db"),
    Case("DELETE /v1/ledger", count_max=1,  # last, because it leaves the ledger disabled
         before="$ quipu ledger enable && quipu budget topup c:0 5 --id discarded-{i} && quipu ledger disable"),
])

LEDGER_BUSY = Input("ledger-busy", "top-ups, open holds and charges of a budget with a ledger", (50, 5_000), [
    "$ quipu ledger enable", CREDIT, f"{TOPUP}; {RESERVE}; {CHARGE} METER cost {{amount}}",
    "$ quipu ledger export ledger.db"], [
    Case("$ quipu ledger statement ledger.db b --from {month_ago} --to {tomorrow}", LINEAR, expect="charge-0"),
    Case("$ quipu ledger statement ledger.db b --from {month_ago} --to {tomorrow} --by meter", LINEAR, expect="cost"),
    Case("$ quipu ledger balances ledger.db --by topup", LINEAR, expect="credit"),
    Case("$ quipu ledger export ledger.db", LINEAR, before="<<QUIPU.BUDGET CHARGE b export-{i}-{j} 1;>>", count_max=1),
    *BUDGET_STEPS,
])

FILES = Input("files", "rows in a file", (500, 50_000), [], [
    Case("$ quipu import counters.csv", LINEAR, peer=REDIS_CLI + " --pipe < counters.txt"),
    Case("$ quipu import counters.jsonl", LINEAR, peer=REDIS_CLI + " --pipe < counters.txt"),
    Case("$ quipu record --file events.csv --name 'run-{i}:{Customer}'", LINEAR),
    Case("$ quipu record --file events.jsonl --dry-run", LINEAR),
    Case("$ quipu record --file events.csv --name 'fixed-{i}' --replace --from {month_ago}", LINEAR,
         peer="$ quipu record --file events.csv --name 'plain-{i}'"),
    Case("$ quipu budget import budgets.csv --dry-run", LINEAR),
    Case("$ quipu record --file events.csv --name 'each-{i}:{Id}'", LINEAR),
], files=(
    File("counters.csv", "name,value", "hits:{i},{r}"),
    File("counters.jsonl", "", '{"name":"hits:{i}","value":{r}}'),
    File("counters.txt", "", "INCRBY hits:{i} {r}"),
    File("events.csv", "Customer,amount,time,Id", "acme,{amount},{past},event-{i}"),
    File("events.jsonl", "", '{"name":"usage:{r}","amount":{amount},"time":{past},"id":"event-{i}"}'),
    File("budgets.csv", "name,allowance,period,tz,balance", "c:{i},1000,month,Europe/Berlin,{amount}"),
))

NOTIFY = "CONFIG SET notify-keyspace-events KA"

SUBSCRIBERS = Input("subscribers", "connections that subscribe to a key each", (20, 2_000), [NOTIFY], [
    Case("INCR unwatched:{r}"),
    Case("INCR customer:{r}"),
    Case("POST /v1/counters/unwatched:{r}/increment", peer="INCR unwatched:{r}"),
    Case("PING"),
    Case("HELLO 2"),
    Case("CLIENT SETNAME app; CLIENT INFO"),
    Case("CLIENT LIST", LINEAR),
    Case("PUBSUB NUMSUB __keyspace@0__:customer:1"),
    Case("PUBSUB CHANNELS", LINEAR),
    Case("INFO clients"),
    Case("GET /metrics"),
], listeners=("SUBSCRIBE __keyspace@0__:customer:{i}",))

PATTERNS = Input("patterns", "connections that subscribe to a pattern each", (10, 1_000), [NOTIFY], [
    Case("INCR unwatched:{r}"),
    Case("INCR customer:{r}:calls"),
], listeners=("PSUBSCRIBE __keyspace@0__:customer:{i}:*",))

WATCHERS = Input("watchers", "streams that watch a prefix each, and as many for a name", (10, 1_000), [], [
    Case("INCR unwatched:{r}"),
    Case("INCR unwatched:{i}"),
    Case("INCR customer:{r}:{i}"),
], listeners=("GET /v1/watch?name=total:{i}", "GET /v1/watch?prefix=customer:{i}:"))

CLUSTER = Input("cluster", "counters on three nodes", (500, 50_000), ["INCR hits:{i}", CREDIT], [
    Case("INCR hits:{r}"),
    Case("INCR hits:{r}; WAIT 2 0", count_max=32),
    Case(f"EVAL {LIMITER} 1 window:{{r}}"),
    Case("QUIPU.LIMIT client:{r} 1000000 1h", peer=f"EVAL {LIMITER} 1 client:{{r}}", expect=ADMITTED),
    Case("QUIPU.RECORD usage:{r} {amount} ID event-{i}", count_max=200),
    Case(CHARGE, expect="charged", count_max=200),
    Case("ROLE"),
    Case("COMMAND"),
    Case("COMMAND DOCS"),
    Case("CONFIG GET *"),
    Case("SLOWLOG LEN; TIME"),
    Case("QUIPU.CLUSTER"),
    Case("GET /v1/top"),
    Case("GET /v1/shards"),
    Case("GET /peers"),
    Case('POST /join {"id":"127.0.0.1:{peer_port}"}', count_max=20),
    *(Case(f"GET {path}", peer="PING") for path in ("/ping", "/livez", "/readyz", "/readyz/synced", "/readyz/strict")),
    Case("GET /"),
    Case("GET /openapi.json"),
    Case("$ quipu peers"),
    Case("$ quipu join 127.0.0.1:{peer_port}"),
    Case("$ quipu verify", LINEAR),
    Case("$ quipu help"),
    Case("$ quipu create-token users user-{i} reader"),
], nodes=3)

ROUTING = Input("routing", "counters on a node in cluster mode", (100, 10_000), ["INCR hits:{i}"], [
    Case("INCR hits:{r}"),
    Case("CLUSTER SLOTS", peer=""),
    Case("CLUSTER NODES", peer=""),
], flags=("--cluster-mode", "on"))

SENTINEL = Input("sentinel", "counters on a node that serves Sentinel clients", (100, 10_000), ["INCR hits:{i}"], [
    Case("SENTINEL GET-MASTER-ADDR-BY-NAME counters", peer=""),
    Case("GET /readyz/primary", peer="PING"),
], flags=("--sentinel", "counters"))

INPUTS = [COUNTERS, BACKUPS, MEMBERS, DELETED, LONG_NAMES, BATCHES, STRINGS, HASHES, SORTED_SETS, SETS, LIMITS, METER,
          METERS, BUDGET_CHARGES, BUDGET_HOLDS, BUDGET_EXPIRED, BUDGET_TOPUPS, BUDGET_EXPIRING, BUDGETS, LEDGER,
          LEDGER_BUSY, FILES, SUBSCRIBERS, PATTERNS, WATCHERS, CLUSTER, ROUTING, SENTINEL]

# What has no case, and why. test_bench_wide.py requires a case for every other command group, route and subcommand.
EXCLUDED = {
    "POST /v1/cluster/leave": "stops the node",
    "quipu leave": "stops the node",
    "DELETE /v1/cluster/members/{node}": "works once, for a member that is down",
    "quipu forget": "works once, for a member that is down",
    "POST /v1/budget-take-over": "needs two regions",
    "POST /v1/ledger/ack": "takes the keys of a previous response; timed as part of quipu ledger export",
    "quipu serve": "runs until it is stopped; quipu check times the loading of its data",
    "quipu watch": "runs until it is stopped; the watchers time its route",
    "quipu bench": "runs for a fixed time",
    "quipu hash-password": "is slow on purpose",
}
