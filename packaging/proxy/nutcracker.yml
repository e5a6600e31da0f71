# SPDX-License-Identifier: Apache-2.0
# twemproxy 0.5 in front of independent Quipu groups; see docs/reference/routing.md.
quipu:
  listen: 127.0.0.1:22121
  redis: true
  # The password of the user "default" in every group. Clients must send it too.
  # redis_auth: PASSWORD
  hash: murmur
  hash_tag: "{}"
  distribution: ketama
  # HAProxy handles failover. Ejecting a group would restart its counters from zero in another group.
  auto_eject_hosts: false
  # More connections could reorder a client's INCR and EXPIRE.
  server_connections: 1
  timeout: 2000
  # Each group's HAProxy, as address:weight and name. Keys are placed by the name, so never change it.
  servers:
    - 127.0.0.1:6379:1 group-1
    - 127.0.0.1:6380:1 group-2
