# SPDX-License-Identifier: Apache-2.0
"""The commands that test_same_as_redis.py sends to Redis and to Quipu, and the expected differences, which also
appear in docs/reference/commands.md."""
import itertools

from redis_algebra_stories import ALGEBRA_COMMANDS, ALGEBRA_STORIES
from redis_hash_stories import HASH_COMMANDS, HASH_STORIES
from redis_sketch_stories import SKETCH_COMMANDS, SKETCH_STORIES
from redis_sorted_set_stories import SORTED_SET_COMMANDS, SORTED_SET_STORIES
from redis_value_stories import VALUE_COMMANDS, VALUE_STORIES

from script_stories import SCRIPT_STORIES

BAD_NAME = b"-ERR key must be 1 to 1024 bytes long\r\n"
TIMES = {"TTL": 30, "EXPIRETIME": 30, "PTTL": 30000, "PEXPIRETIME": 30000}
LATER, LATEST, PAST = 4102444800, 4102444900, 1000000000  # 2100, a little later, 2001

# What Quipu answers instead, and why.
ALLOWED = {
    ("INCRBYFLOAT", "a", "1e30"): (b"-ERR value is out of range: the whole part of a decimal must fit in 64 bits\r\n",
                                   "the whole part has 64 bits"),
    ("INCRBYFLOAT", "a", "0x10"): (b"-ERR value is not a valid float\r\n", "hexadecimal is refused"),
    ("INCRBYFLOAT", "small", "1e-15"): (b"$1\r\n0\r\n", "rounded to 12 places"),
    ("SETRANGE", "b", "524288", "x"): (b"-ERR string exceeds maximum allowed size (512 KiB)\r\n",
                                       "a value has at most 512 KiB"),
    ("GET", ""): (BAD_NAME, "empty keys are refused"),
    ("ROLE",): (b"*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n", "the replication offset is 0 without shards"),
    ("READONLY",): (b"+OK\r\n", "accepted outside cluster mode"),
    ("READWRITE",): (b"+OK\r\n", "accepted outside cluster mode"),
    ("CONFIG", "SET", "slowlog-max-len", "-1"): (
        b"-ERR CONFIG SET failed (possibly related to argument 'slowlog-max-len') - argument must be between 0 and "
        b"1024 inclusive\r\n", "the slow log holds at most 1,024 entries"),
    ("DEL", "a", ""): (BAD_NAME, "empty keys are refused"),
}

COMMANDS = ("SET SETNX SETEX PSETEX GETSET GETDEL GETEX MSET MSETNX GET MGET INCR DECR INCRBY DECRBY STRLEN DEL UNLINK "
            "TOUCH EXISTS TYPE EXPIRE PEXPIRE EXPIREAT PEXPIREAT TTL PTTL EXPIRETIME PEXPIRETIME PERSIST SCAN KEYS "
            "RANDOMKEY FLUSHALL FLUSHDB WAIT").split() + HASH_COMMANDS + VALUE_COMMANDS


def lines(text: str) -> list[tuple[str, ...]]:
    """One command a line; '' is an empty argument."""
    rows = [tuple("" if word == "''" else word for word in line.split()) for line in text.splitlines()]
    return [row for row in rows if row]


STORIES = {
    "set": lines(f"""
        SET a 5
        GET a
        SET a 6 NX
        SET b 6 XX
        SET a 7 XX
        SET b 7 NX GET
        SET b 8 NX GET
        SET b 9 GET
        GET b
        SET a 1 EX 100
        TTL a
        SET a 2 KEEPTTL
        TTL a
        SET a 3
        TTL a
        SET a 4 PXAT {PAST}000
        GET a
        TTL a
        SET a 5 EXAT {PAST}
        EXISTS a
        SET a word
        SET a 1.5
        SET a 007
        SET a ''
        GET a
        SETNX a 1
        SETNX a 2
        SETNX a word
        GET a
        SETEX a 100 5
        TTL a
        SETEX a 0 5
        SETEX a -1 5
        SETEX a x 5
        SETEX a 100 word
        PSETEX a 100000 6
        PTTL a
        PSETEX a 0 6
        PSETEX a 9223372036854775807 6
        SETEX a 9223372036854775 6
        SET a 1 EX 9223372036854775807
        SET a 1 PXAT 9223372036854775807
        SET a 1 EXAT 9223372036854775
        SET a 1 EX 10x
        GETSET a 7
        TTL a
        GETSET c 8
        GETSET a word
        GETDEL a
        GETDEL a
        GET c
    """),
    "counting": lines("""
        SET a 9223372036854775807
        INCR a
        INCRBY a 1
        INCRBY a 0
        DECRBY a -1
        DECRBY a -9223372036854775808
        INCRBY a -9223372036854775808
        GET a
        SET a -9223372036854775808
        DECR a
        DECRBY a 1
        INCRBY a -1
        GET a
        DECRBY a -9223372036854775808
        DECRBY a 9223372036854775807
        DECRBY a 2
        GET a
        DECR nothing
        INCRBY a ''
        INCRBY a +1
        INCRBY a 01
        INCRBY a -0
        INCRBY a 1.0
        DECRBY a 9223372036854775808
        DECRBY a 9223372036854775807
        GET a
    """),
    "several": lines("""
        MSET a 1 b 2 a 3
        MGET a b c
        MSET a 1 b
        MSETNX a
        MSETNX a 5 d 6
        MGET a d
        MSETNX d 6 e 7 d 8
        MGET d e
        MSETNX a 1 b
        MSET a 1 b word
        MSETNX a 1 b word
        MGET a b
        DEL a b nothing a
        UNLINK d e e
        TOUCH a b c
        MSET a 1 b -22
        TOUCH a b a nothing
        EXISTS a b a nothing
        TYPE a
        TYPE nothing
        STRLEN a
        STRLEN b
        STRLEN nothing
        SET c -9223372036854775808
        STRLEN c
        OBJECT ENCODING a
        OBJECT ENCODING nothing
        OBJECT ENCODING
        OBJECT NONSENSE a
        OBJECT
        GET ''
        DEL a ''
        DBSIZE
    """),
    "living": lines(f"""
        EXPIRE a 100
        TTL a
        PTTL a
        EXPIRETIME a
        PEXPIRETIME a
        PERSIST a
        SET a 1
        TTL a
        PTTL a
        EXPIRETIME a
        PEXPIRETIME a
        PERSIST a
        EXPIREAT a {LATER}
        EXPIRETIME a
        PEXPIRETIME a
        INCR a
        EXPIRETIME a
        PERSIST a
        PERSIST a
        TTL a
        PEXPIREAT a {LATER}499
        EXPIRETIME a
        PEXPIREAT a {LATER}500
        EXPIRETIME a
        PEXPIRE a 100000
        TTL a
        EXPIRE a x
        EXPIRE a 1.5
        EXPIRE a 9223372036854775807
        EXPIRE a -9223372036854775808
        PEXPIRE a 9223372036854775807
        PEXPIRE nothing 9223372036854775807
        EXPIREAT a 9223372036854775807
        EXPIRE a 100 BOGUS
        EXPIRE a 100 NX BOGUS
        EXPIRE a 0
        GET a
        SET a 1
        EXPIRE a -1
        EXISTS a
        SET a 1
        PEXPIREAT a 1
        EXISTS a
        INCR a
        TTL a
        PEXPIRE a -9223372036854775808
        GET a
    """),
    "looking": lines("""
        SCAN 0
        KEYS *
        RANDOMKEY
        SET key:1 1
        RANDOMKEY
        SCAN 0
        SCAN ''
        SCAN 00
        SCAN x
        SCAN 1x
        SCAN 99999999999999999999
        SCAN 0 COUNT
        SCAN 0 COUNT 0
        SCAN 0 COUNT -1
        SCAN 0 COUNT x
        SCAN 0 MATCH
        SCAN 0 MATCH key:*
        SCAN 0 match nothing count 100
        SCAN 0 TYPE string
        SCAN 0 TYPE STRING
        SCAN 0 TYPE list
        SCAN 0 TYPE nonsense
        SCAN 0 TYPE
        SCAN 0 BOGUS 1
        SCAN 0 COUNT 5 MATCH key* TYPE string COUNT 100
        KEYS key:?
        KEYS KEY:1
        KEYS key:[0-9]
        KEYS key:[^0-9]
        KEYS k\\ey*
        KEYS key
        KEYS ''
        FLUSHALL NONSENSE
        FLUSHALL ASYNC SYNC
        FLUSHDB NONSENSE
        FLUSHALL ASYNC
        DBSIZE
        SET a 1
        FLUSHDB SYNC
        FLUSHDB ASYNC
        SET a 1
        FLUSHDB
        SET a 1
        FLUSHALL SYNC
        EXISTS a
        GET a
    """),
    "waiting": lines("""
        WAIT 0 0
        SET a 1
        WAIT 0 0
        WAIT 1 20
        WAIT -1 0
        WAIT x 0
        WAIT 1.5 0
        WAIT 99999999999999999999 0
        WAIT 1 x
        WAIT 1 ''
        WAIT 1 -1
        WAIT 0 -1
        GET a
    """),
    "transactions": lines("""
        EXEC
        DISCARD
        MULTI
        MULTI
        WATCH a
        INCR a
        GET a
        INCRBY a x
        EXISTS nothing
        EXEC
        GET a
        EXEC
        MULTI
        EXEC
        MULTI
        INCR a
        NONSENSE a
        INCR a
        EXEC
        GET a
        MULTI
        INCR
        DISCARD
        MULTI
        OBJECT NONSENSE a
        EXEC
        MULTI
        INCR a
        EXEC a
        EXEC
        MULTI a
        WATCH
        UNWATCH a
        WATCH a b
        MULTI
        INCR a
        EXEC
        WATCH a
        INCR a
        MULTI
        INCR b
        EXEC
        EXISTS b
        WATCH a
        EXPIRE a 100
        MULTI
        EXEC
        WATCH a
        INCR a
        UNWATCH
        MULTI
        UNWATCH
        EXEC
        WATCH nothing
        SET nothing 1
        MULTI
        EXEC
        WATCH a
        DEL a
        MULTI
        DISCARD
        MULTI
        WAIT 1 0
        PING
        ECHO x
        SELECT 0
        SET a 5 EX 100 GET
        MGET a b
        FLUSHALL
        DBSIZE
        EXEC
        MULTI
        INCR a
        RESET
        EXEC
        WATCH a
        NONSENSE
        INCR
        MULTI
        INCR a
        EXEC
        MULTI
        SAVE
        EXEC
        MULTI
        SHUTDOWN
        EXEC
    """),
    "maxmemory": [command for size in "500000000 500000000b 500000k 500000KB 500m 500Mb 2g 2gb 1tb 1.5gb -1 x 0".split()
                  for command in (("CONFIG", "SET", "maxmemory", size), ("CONFIG", "GET", "maxmemory"))] + lines("""
        CONFIG SET maxmemory 1 slowlog-max-len x
        INCR a
        CONFIG SET maxmemory 1
        INCR b
        GET a
        CONFIG SET maxmemory 0
        INCR b
    """),
    "diagnostics": lines("""
        CONFIG SET latency-monitor-threshold -1
        CONFIG SET latency-monitor-threshold 0
        CONFIG GET latency-monitor-threshold
        LATENCY
        LATENCY LATEST a
        LATENCY HISTORY
        LATENCY HISTORY nothing
        LATENCY HISTORY a b
        LATENCY RESET nothing
        LATENCY NONSENSE
        MONITOR a
        MULTI
        MONITOR
        EXEC
    """),
    "the node": lines("""
        SLOWLOG
        SLOWLOG LEN 1
        SLOWLOG GET 1 2
        SLOWLOG GET x
        SLOWLOG GET -2
        SLOWLOG NONSENSE
        CONFIG SET slowlog-log-slower-than 0
        CONFIG SET slowlog-log-slower-than -1 slowlog-max-len 100
        SLOWLOG RESET
        SLOWLOG LEN
        SLOWLOG GET
        CONFIG GET slowlog-max-len
        CONFIG GET slowlog-log-slower-than
        CONFIG SET slowlog-log-slower-than -2
        CONFIG SET slowlog-log-slower-than x
        CONFIG SET slowlog-max-len -1
        CONFIG SET slowlog-max-len 1 slowlog-max-len 2
        CONFIG SET slowlog-max-len
        CONFIG SET slowlog-max-len 1 slowlog-log-slower-than
        CONFIG SET nonsense 1
        CONFIG GET
        CONFIG NONSENSE
        CONFIG
        CONFIG RESETSTAT
        CONFIG REWRITE
        MEMORY
        MEMORY USAGE
        MEMORY USAGE nothing
        MEMORY USAGE nothing SAMPLES 5
        MEMORY USAGE nothing SAMPLES
        MEMORY USAGE nothing SAMPLES -1
        MEMORY USAGE nothing BOGUS 1
        MEMORY NONSENSE
        ACL
        ACL WHOAMI
        ACL WHOAMI a
        ACL NONSENSE
        SAVE a
        BGSAVE BOGUS
        BGSAVE SCHEDULE a
        LASTSAVE a
        SHUTDOWN BOGUS
        SHUTDOWN SAVE NOSAVE
        SHUTDOWN ABORT
        SHUTDOWN ABORT NOW
        SHUTDOWN ABORT ABORT
        SHUTDOWN ABORT FORCE
        TIME a
        DBSIZE a
        SELECT
        SELECT 0
        SELECT 99
        SELECT x
        READONLY
        READWRITE
        ASKING
        ROLE
        CLUSTER SLOTS
        AUTH
        AUTH x
        AUTH default x
        AUTH nobody x
        AUTH a b c
        ECHO
        ECHO a
        PING a
        PING a b
        QUIT
    """),
    "clients": lines("""
        CLIENT
        CLIENT NONSENSE
        CLIENT GETNAME
        CLIENT SETNAME some-name
        CLIENT GETNAME
        CLIENT SETNAME ''
        CLIENT GETNAME
        CLIENT SETNAME
        CLIENT ID a
        CLIENT INFO a
        CLIENT LIST TYPE
        CLIENT LIST TYPE nonsense
        CLIENT LIST TYPE pubsub
        CLIENT LIST TYPE master
        CLIENT LIST TYPE replica
        CLIENT LIST ID
        CLIENT LIST ID x
        CLIENT LIST ID 999999 888888
        CLIENT LIST BOGUS x
        CLIENT KILL
        CLIENT KILL 1.2.3.4:5
        CLIENT KILL ID x
        CLIENT KILL ID 0
        CLIENT KILL ID 999999
        CLIENT KILL TYPE nonsense
        CLIENT KILL TYPE pubsub
        CLIENT KILL TYPE slave SKIPME no
        CLIENT KILL USER nobody
        CLIENT KILL USER default ID 999999
        CLIENT KILL SKIPME maybe
        CLIENT KILL ADDR 1.2.3.4:5 LADDR 1.2.3.4:6
        CLIENT KILL BOGUS 1
        CLIENT KILL ID 1 ADDR
        CLIENT REPLY
        CLIENT REPLY BOGUS
        CLIENT REPLY ON
        CLIENT NO-EVICT on
        CLIENT NO-EVICT off
        CLIENT NO-EVICT bogus
        CLIENT NO-EVICT
    """),
}


STORIES["refused"] = lines("""
    ACL HELP a
    CLIENT GETNAME a
    CLIENT HELP a
    CLIENT KILL ID 999999 ID 999998
    CLIENT KILL TYPE master
    CLIENT KILL TYPE normal ID 999999
    CLIENT KILL TYPE replica ADDR 1.2.3.4:5
    CLIENT LIST ID 1 TYPE
    CLIENT LIST TYPE normal x
    CLIENT LIST TYPE slave
    CLIENT NO-EVICT on off
    CLIENT REPLY off skip
    CLIENT SETNAME a b
    CLIENT SETNAME \x7f
    CONFIG HELP a
    CONFIG RESETSTAT a
    CONFIG REWRITE a
    CONFIG SET notify-keyspace-events Q
    DISCARD a
    ECHO a b
    FLUSHDB SYNC ASYNC
    HELLO 3 AUTH nobody
    HELLO 3 AUTH nobody x
    HELLO 3 AUTH nobody x SETNAME a
    HELLO 3 BOGUS
    HELLO 3 SETNAME
    HELLO 3 SETNAME \x7f
    HELLO 4
    HELLO x
    INFO nonsense
    MEMORY HELP a
    OBJECT ENCODING a b
    OBJECT HELP a
    PUBLISH a
    PUBLISH a b c
    PUBSUB HELP a
    READONLY a
    READWRITE a
    ASKING a
    ROLE a
    RESET a
    SELECT 0 1
    SHUTDOWN FORCE BOGUS
    SLOWLOG HELP a
    SLOWLOG RESET a
    COMMAND NONSENSE
    COMMAND COUNT a
    COMMAND DOCS nonsense
    COMMAND GETKEYS INCR
    COMMAND GETKEYS INCR a
    COMMAND GETKEYS INCR a b
    COMMAND GETKEYS MSET a 1 b 2
    COMMAND GETKEYS NONSENSE a
    COMMAND GETKEYS OBJECT ENCODING a
    COMMAND GETKEYS PING
    COMMAND GETKEYS SCAN 0
    COMMAND HELP a
    COMMAND INFO nonsense incr
    COMMAND LIST BOGUS
    COMMAND LIST FILTERBY ACLCAT nonsense
    COMMAND LIST FILTERBY BOGUS x
    COMMAND LIST FILTERBY MODULE nonsense
    COMMAND LIST FILTERBY PATTERN incr
""")


def option_story(head: tuple, options: list[tuple], states: list[list[tuple]], most: int) -> list[tuple]:
    """The command with all rows of up to `most` options, in each state of the counter, and what comes of it."""
    story = []
    for count in range(most + 1):
        for chosen in itertools.product(options, repeat=count):
            for state in states:
                story += [("DEL", "a"), *state, (*head, *itertools.chain(*chosen)), ("GET", "a"), ("EXPIRETIME", "a")]
    return story


GONE, HERE, MORTAL = [], [("SET", "a", "1")], [("SET", "a", "1", "EXAT", f"{LATER}")]
STORIES["options of set"] = option_story(
    ("SET", "a", "5"),
    [("NX",), ("xx",), ("GET",), ("KEEPTTL",), ("PERSIST",), ("EX", "100"), ("px", "100000"), ("EXAT", f"{LATEST}"),
     ("PXAT", f"{LATEST}000"), ("EX",), ("BOGUS",), ("EX", "0"), ("PXAT", "-5")], [GONE, MORTAL], 2)
STORIES["options of getex"] = option_story(
    ("GETEX", "a"),
    [("PERSIST",), ("KEEPTTL",), ("NX",), ("EX", "100"), ("px", "100000"), ("EXAT", f"{LATEST}"),
     ("PXAT", f"{LATEST}000"), ("PXAT", f"{PAST}"), ("EX",), ("EX", "0"), ("EX", "x")], [GONE, HERE, MORTAL], 2)
for when in (LATER - 100, LATER, LATEST, PAST):
    STORIES[f"options of expireat {when}"] = option_story(
        ("EXPIREAT", "a", f"{when}"), [("NX",), ("xx",), ("GT",), ("LT",)], [GONE, HERE, MORTAL], 3)
for name, when in (("EXPIRE", "100"), ("PEXPIRE", "100000"), ("PEXPIREAT", f"{LATEST}000")):
    STORIES[f"options of {name.lower()}"] = option_story(
        (name, "a", when), [("NX",), ("xx",), ("GT",), ("LT",)], [GONE, HERE, MORTAL], 2)
STORIES.update({name: lines(text.replace(" / ", "\n")) for name, text in HASH_STORIES.items()})
STORIES.update({name: lines(text.replace(" / ", "\n")) for name, text in SORTED_SET_STORIES.items()})
STORIES["arity of sorted sets"] = [(name, *["1"] * count) for name in SORTED_SET_COMMANDS for count in range(6)]
STORIES.update({name: lines(text.replace(" / ", "\n")) for name, text in VALUE_STORIES.items()})
STORIES["arity"] = [(name, *["1"] * count) for name in COMMANDS for count in range(6)
                    if name not in ("KEYS", "SCAN", "RANDOMKEY") or count != 1] + [("FLUSHALL",)]
STORIES.update({name: lines(text.replace(" / ", "\n")) for name, text in SKETCH_STORIES.items()})
STORIES["arity of sets and hyperloglogs"] = [
    (name, *["1"] * count) for name in SKETCH_COMMANDS for count in range(6)]
STORIES.update({name: lines(text.replace(" / ", "\n")) for name, text in ALGEBRA_STORIES.items()})
STORIES["arity of algebra"] = [(name, *["1"] * count) for name in ALGEBRA_COMMANDS for count in range(6)]
STORIES.update(SCRIPT_STORIES)

# Commands that are not sent to both, or only to be refused, with any difference that a user should know.
# Comments name the tests that cover them instead.
NOT_COMPARED = {
    # test_routing.py
    **{f"cluster {name}": "" for name in ("help", "info", "keyslot", "myid", "nodes", "shards", "slots")},
    **{f"sentinel {name}": ""
       for name in ("get-master-addr-by-name", "help", "master", "masters", "replicas", "sentinels", "slaves")},
    # test_resp.c
    "client id": "",
    "client info": "",
    "client no-touch": "from Redis 7.2; has no effect",
    "client setinfo": "from Redis 7.2",
    "command": "",
    "command count": "",
    "command docs": "has Quipu's own summaries, without arguments",
    "command info": "",
    "command list": "",
    "hello": "the server version differs",
    "host:": "closes the connection, as in Redis",
    "info": "has Redis's field names with Quipu's values",
    "post": "closes the connection, as in Redis",
    "publish": "refused, since channels carry only keyspace notifications",
    "increx": "from Redis 8.8, with an additional `ID` option",  # test_resp_counters.c
    "waitaof": "from Redis 7.2",  # test_acks.py
}

# What no single reply shows.
ELSEWHERE = {
    "bgsave": "during a snapshot, it schedules another instead of failing",
    "lastsave": "the current time, since every write is journaled; after `BGSAVE`, it changes only once that succeeds",
    "flushall": "replies when deletion is complete, also with `ASYNC`",
    "flushdb": "replies when deletion is complete, also with `ASYNC`",
    "rename": "a copy and a deletion: concurrent increments on other nodes stay under the old name",
    "object encoding": "always `hashtable` for a hash or set, and `skiplist` for a sorted set",
    "zincrby": "sums are exact decimals, not rounded doubles",
    "wait": "returns 0 in a script",
    "zadd": "a score of `-0` is stored as 0",
    "watch": "compares state, so it misses a counter that was changed back or set to the same value",
}


def command_of(words: tuple) -> str:
    """`client kill` for a subcommand."""
    containers = ("ACL", "CLIENT", "COMMAND", "CONFIG", "LATENCY", "MEMORY", "OBJECT", "PUBSUB", "SCRIPT", "SLOWLOG")
    return " ".join(words[:2 if words[0].upper() in containers else 1]).lower()
