// SPDX-License-Identifier: Apache-2.0
// Steady load from the cluster clients of ioredis, node-redis and valkey-glide, for test_shard_restarts.py. For each
// hash tag, each library has one counter per kind of write, and every write sets a TTL.
// Each line of the input gets the tallies so far. The lines "start" and "stop" first start or end the load.
const readline = require('node:readline');
const { setTimeout: pause } = require('node:timers/promises');
const { Cluster } = require('ioredis');
const { createCluster, DisconnectsClientError } = require('redis');
const { ClusterBatch, GlideClusterClient, Logger } = require('@valkey/valkey-glide');

const { nodes, tags, callers, pauseMs } = JSON.parse(process.argv[2]);
const TTL = 3600;
const SCRIPT = `local count = redis.call('INCR', KEYS[1]) redis.call('EXPIRE', KEYS[1], ${TTL}) return count`;

function firstOfIoredis(results) {
  const failure = results.find(([error]) => error);
  if (failure) throw failure[0];
  return results[0][1];
}

// When node-redis learns of a new primary, it rejects the commands that it still has in flight to the old one. This is
// the only retry here, and the final counts show that those commands had not run.
function resent(send) {
  return send().catch((error) => (error instanceof DisconnectsClientError ? send() : Promise.reject(error)));
}

const LIBRARIES = {
  async ioredis() {
    const client = new Cluster(nodes).on('error', console.error);
    await client.ping();
    return {
      script: (key) => client.eval(SCRIPT, 1, key),
      multi: (key) => client.multi().incr(key).expire(key, TTL).exec().then(firstOfIoredis),
      pipeline: (key) => client.pipeline().incr(key).expire(key, TTL).exec().then(firstOfIoredis),
    };
  },

  async 'node-redis'() {
    const client = createCluster({ rootNodes: nodes.map((socket) => ({ socket })) }).on('error', console.error);
    await client.connect();
    return {
      script: (key) => resent(() => client.eval(SCRIPT, { keys: [key] })),
      multi: async (key) => (await resent(() => client.multi().incr(key).expire(key, TTL).exec()))[0],
      pipeline: async (key) =>
        (await Promise.all([resent(() => client.incr(key)), resent(() => client.expire(key, TTL))]))[0],
    };
  },

  async glide() {
    Logger.init('off');
    const client = await GlideClusterClient.createClient({
      addresses: nodes,
      requestTimeout: 10000, // the defaults of these two are too short for a busy test machine
      advancedConfiguration: { connectionTimeout: 10000 },
    });
    const batch = (isAtomic) => async (key) =>
      (await client.exec(new ClusterBatch(isAtomic).incr(key).expire(key, TTL), true))[0];
    return {
      script: (key) => client.customCommand(['EVAL', SCRIPT, '1', key]),
      multi: batch(true),
      pipeline: batch(false),
    };
  },
};

const tallies = {};
let isRunning = false;

// A reply is stale if it is not above the number of increments that were acknowledged before the request.
async function call(write, key, tally) {
  while (isRunning) {
    const before = tally.acknowledged, began = Date.now();
    try {
      const count = await write(key);
      tally.acknowledged++;
      if (!(count > before)) tally.stale++;
    } catch (error) {
      tally.errors.push(error.message || error.constructor.name);
    }
    tally.slowestMs = Math.max(tally.slowestMs, Date.now() - began);
    await pause(Math.random() * 2 * pauseMs);
  }
}

(async () => {
  const callersOfAll = [];
  let loops = [];
  for (const [library, connect] of Object.entries(LIBRARIES)) {
    for (const [kind, write] of Object.entries(await connect())) {
      for (const key of tags.map((tag) => `{${tag}}:${library}:${kind}`)) {
        tallies[key] = { acknowledged: 0, stale: 0, slowestMs: 0, errors: [] };
        for (let i = 0; i < callers; i++) callersOfAll.push(() => call(write, key, tallies[key]));
      }
    }
  }
  for await (const line of readline.createInterface({ input: process.stdin })) {
    if (line !== 'report') isRunning = line === 'start';
    if (line === 'start') loops = callersOfAll.map((begin) => begin());
    if (line === 'stop') await Promise.all(loops);
    console.log(JSON.stringify(tallies));
  }
  process.exit();
})();
