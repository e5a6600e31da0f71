// SPDX-License-Identifier: Apache-2.0
// Sends charges through ioredis, with the arrivals and the placeholders of call_load.h.
//
//   node ioredis_load.js PORT[,PORT...] CONNECTIONS|shared RATE REQUESTS KEYS WORD...
//
// Each server has a pool of CONNECTIONS clients that take one request at a time, or one client that all requests share.
// Any reply but `charged` ends the program with an error. It prints the nanoseconds of each request, in the order of
// arrival. Node.js's timers have a resolution of 1 ms, so a request is timed from when it starts, not when it was due.
const { randomInt, randomUUID } = require('node:crypto');
const { setTimeout: pause } = require('node:timers/promises');
const { Redis } = require('ioredis');

const KEY_PLACEHOLDER = '#'.repeat(12);
const ID_PLACEHOLDER = '?'.repeat(36);

function fail(error) {
  console.error(error.message);
  process.exit(1);
}

async function connect(port) {
  const client = new Redis(port, '127.0.0.1', { lazyConnect: true, retryStrategy: null }).on('error', fail);
  await client.connect();
  return client;
}

// This and pooledSender() return a function that sends one command.
async function sharedSender(port) {
  const client = await connect(port);
  return (words) => client.call(...words);
}

async function pooledSender(port, connections) {
  const idle = await Promise.all(Array.from({ length: connections }, () => connect(port)));
  const waiting = [];
  return async (words) => {
    const client = idle.pop() ?? await new Promise((resolve) => waiting.push(resolve));
    const reply = await client.call(...words);
    if (waiting.length > 0) waiting.shift()(client);
    else idle.push(client);
    return reply;
  };
}

async function timeCharge(send, template, keys) {
  const key = String(randomInt(keys)).padStart(KEY_PLACEHOLDER.length, '0');
  const words = template.map((word) => (word === ID_PLACEHOLDER ? randomUUID() : word.replace(KEY_PLACEHOLDER, key)));
  const began = process.hrtime.bigint();
  const reply = JSON.stringify(await send(words));
  if (reply !== '["charged"]') throw new Error(`unexpected reply: ${reply}`);
  return process.hrtime.bigint() - began;
}

async function main([ports, connections, rate, requests, keys, ...template]) {
  const senders = await Promise.all(ports.split(',').map(Number).map((port) =>
    (connections === 'shared' ? sharedSender(port) : pooledSender(port, Number(connections)))));
  const latencies = [];
  let dueMs = performance.now();
  while (latencies.length < Number(requests)) {
    dueMs -= 1000 * Math.log(1 - Math.random()) / Number(rate);
    const waitMs = dueMs - performance.now();
    if (waitMs > 0) await pause(waitMs);
    latencies.push(timeCharge(senders[randomInt(senders.length)], template, Number(keys)).catch(fail));
  }
  process.stdout.write(`${(await Promise.all(latencies)).join('\n')}\n`, () => process.exit(0));
}

main(process.argv.slice(2)).catch(fail);
