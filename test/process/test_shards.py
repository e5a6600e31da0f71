# SPDX-License-Identifier: Apache-2.0
from sharding import start_shards


def test_smoke(cluster):
    a, b = start_shards(cluster, 2, 2)
    n = a.nodes[0]
    print(n.http.get("/v1/shards").json, n.redis().execute_command("CLUSTER", "SLOTS"))
    r = n.http.post(f"/v1/counters/{b.key()}/increment?db=1", {})
    print(r, r.headers, n.redis().incr(a.key()))
    try:
        n.redis().incr(b.key())
    except Exception as e:
        print(e)
    n.stop()
    print(n.log_text())
