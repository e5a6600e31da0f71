// SPDX-License-Identifier: Apache-2.0
// Runs the holds script through ioredis, for test_holds_chaos.py.
// Each line of input is [address, level, keys, arguments], and is answered by {"reply": ...} or {"error": ...}.
const fs = require('fs');
const readline = require('readline');
const { Redis } = require('ioredis');

const [, , script, timeoutMs] = process.argv;
const lua = fs.readFileSync(script, 'utf8');
const clients = new Map();

async function run(address, level, keys, args) {
  const name = `${address} ${level}`;
  try {
    if (!clients.has(name)) {
      const client = new Redis(address, {
        commandTimeout: Number(timeoutMs), connectTimeout: Number(timeoutMs), disconnectTimeout: 0,
        enableReadyCheck: false, retryStrategy: null, scripts: { holds: { lua } },
      });
      client.on('error', () => {}); // pending commands are rejected too
      clients.set(name, client);
      await client.call('QUIPU.CONSISTENCY', level);
    }
    return { reply: await clients.get(name).holds(keys.length, ...keys, ...args) };
  } catch (error) {
    clients.get(name).disconnect();
    clients.delete(name);
    return { error: error.name === 'ReplyError' ? error.message : null };
  }
}

(async () => {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    console.log(JSON.stringify(await run(...JSON.parse(line))));
  }
  process.exit(0);
})();
