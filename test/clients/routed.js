// SPDX-License-Identifier: Apache-2.0
// An ioredis or node-redis client for test_routing.py. For each line [key, count] it sends that many INCRs at once,
// and prints their replies, with null for an error.
const fs = require('fs');
const readline = require('readline');
const Redis = require('ioredis');
const nodeRedis = require('redis');

const { library, sentinel, nodes, password, ca, ...options } = JSON.parse(process.argv[2]);
const tls = ca ? { ca: fs.readFileSync(ca), servername: 'localhost' } : undefined;
const client = {
  'ioredis': () => new Redis({ ...nodes[0], password, ...options }),
  'ioredis-cluster': () => new Redis.Cluster(nodes, { redisOptions: { password, tls }, ...options }),
  'ioredis-sentinel': () => new Redis({
    name: sentinel, sentinels: nodes, password, sentinelPassword: password,
    tls, sentinelTLS: tls, enableTLSForSentinelMode: Boolean(tls), ...options,
  }),
  'node-redis': () => nodeRedis.createClient({ socket: nodes[0], password, ...options }),
  'node-redis-sentinel': () => nodeRedis.createSentinel({
    name: sentinel, sentinelRootNodes: nodes, nodeClientOptions: { password }, sentinelClientOptions: { password },
  }),
}[library]();
const connected = library.startsWith('node-redis') ? client.connect() : null;

function report(error) {
  console.error(error.message);
  return null;
}

client.on('error', report);
readline.createInterface({ input: process.stdin })
  .on('line', async (line) => {
    await connected;
    const [key, count] = JSON.parse(line);
    const replies = Array.from({ length: count }, () => client.incr(key).catch(report));
    console.log(JSON.stringify(await Promise.all(replies)));
  })
  .on('close', () => process.exit());
