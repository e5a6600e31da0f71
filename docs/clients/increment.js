// SPDX-License-Identifier: Apache-2.0
// An increment that counts once, for the clients of ioredis.js and node_redis.js:
//
//     await increment((words) => client.call(...words), 'hits', 5);                     // ioredis
//     await increment(async (words) => (await client()).sendCommand(words), 'hits', 5); // node-redis
const { randomUUID } = require('node:crypto');
const { setTimeout: sleep } = require('node:timers/promises');

const RETRY_MS = 60000; // must stay below --id-window-ms
const UNSUPPORTED = /syntax error|unknown command|does not support ids/;
const FINAL_REPLY = /^(?!LOADING|ERR .*writes are refused)[A-Z]+ /; // not from a starting or stopping node

async function increment(send, name, amount = 1) {
  const id = randomUUID();
  const deadline = Date.now() + RETRY_MS;
  for (let isFirst = true; ; isFirst = false) {
    try {
      return (await send(['INCREX', name, 'BYINT', String(amount), 'ID', id]))[0];
    } catch (error) {
      // An older cluster gets one plain increment, unless an earlier attempt may have been applied.
      if (isFirst && UNSUPPORTED.test(error.message)) return send(['INCRBY', name, String(amount)]);
      if (FINAL_REPLY.test(error.message) || Date.now() > deadline) throw error;
    }
    await sleep(100);
  }
}

module.exports = { increment };
