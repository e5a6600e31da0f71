// SPDX-License-Identifier: Apache-2.0
// Node.js rate limiters for test_libraries.py, which describes the protocol on stdin and stdout.
const { once } = require('node:events');
const readline = require('node:readline');
const AsyncLimiter = require('async-ratelimiter');
const express = require('express');
const { rateLimit } = require('express-rate-limit');
const Fastify = require('fastify');
const Redis = require('ioredis');
const { RedisStore } = require('rate-limit-redis');
const { RateLimiterRedis, RateLimiterRes } = require('rate-limiter-flexible');
const { createClient } = require('redis');
const { RedisRateLimiter } = require('rolling-rate-limiter');

const logError = (error) => console.error(error.message);
const keyGenerator = (request) => request.headers['x-user'];

async function ioredis({ host, port, cluster }, options) {
  const client = cluster ? new Redis.Cluster([{ host, port }]) : new Redis({ host, port, ...options });
  await once(client.on('error', logError), 'ready');
  return client;
}

function nodeRedis({ host, port }) {
  return createClient({ url: `redis://${host}:${port}` }).on('error', logError).connect();
}

function isAdmitted(status) {
  if (status !== 200 && status !== 429) throw new Error(`HTTP status ${status}`);
  return status === 200;
}

function flexible({ limit, seconds }, options) {
  const limiter = new RateLimiterRedis({ points: limit, duration: seconds, ...options });
  const onRejection = (reason) => (reason instanceof RateLimiterRes ? false : Promise.reject(reason));
  return { hit: (key) => limiter.consume(key).then(() => true, onRejection), reset: (key) => limiter.delete(key) };
}

async function expressApp({ limit, seconds }, sendCommand) {
  const limiter = rateLimit({ windowMs: seconds * 1000, limit, keyGenerator, store: new RedisStore({ sendCommand }) });
  const server = express().use(limiter).get('/', (request, response) => response.end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${server.address().port}/`;
  return {
    hit: async (key) => isAdmitted((await fetch(url, { headers: { 'x-user': key } })).status),
    reset: (key) => limiter.resetKey(key),
  };
}

async function fastifyApp(config, options) {
  const redis = await ioredis(config, { connectionName: 'limiter', maxRetriesPerRequest: 1 });
  const app = Fastify();
  await app.register(require('@fastify/rate-limit'),
    { max: config.limit, timeWindow: config.seconds * 1000, redis, keyGenerator, ...options });
  app.get('/', async () => '');
  return {
    hit: async (key) => isAdmitted((await app.inject({ url: '/', headers: { 'x-user': key } })).statusCode),
    reset: (key) => redis.del(`fastify-rate-limit-${key}`), // the plugin has no reset
  };
}

async function asyncLimiter(config) {
  const db = await ioredis(config);
  const limiter = new AsyncLimiter({ db, max: config.limit, duration: config.seconds * 1000 });
  return { hit: async (id) => (await limiter.get({ id })).remaining > 0, reset: (id) => db.del(`limit:${id}`) };
}

function rolling({ limit, seconds }, client) {
  const limiter = new RedisRateLimiter({ client, namespace: 'log:', interval: seconds * 1000, maxInInterval: limit });
  return { hit: async (key) => !(await limiter.limit(key)), reset: (key) => limiter.clear(key) };
}

async function expressCluster(config) {
  const client = await ioredis(config);
  const targets = (command) => (command === 'SCRIPT' ? client.nodes('master') : [client]);
  const send = (words) => Promise.all(targets(words[0]).map((target) => target.call(...words)));
  return expressApp(config, async (...words) => (await send(words))[0]);
}

async function transaction(config) {
  const client = await ioredis(config);
  async function hit(key) {
    const [[error, count]] = await client.multi().incr(key).expire(key, config.seconds, 'NX').exec();
    if (error) throw error;
    return count <= config.limit;
  }
  return { hit };
}

async function meter(config) {
  const client = await ioredis(config);
  const record = (name, id) => client.call('QUIPU.RECORD', name, 3, 'ID', id);
  return { hit: async (event) => (await record(...event.split(' '))) === 1 };
}

const factories = {
  transaction,
  meter,
  'express-ioredis-cluster': expressCluster,
  'async-ratelimiter': asyncLimiter,
  'rolling-ioredis': async (config) => rolling(config, await ioredis(config)),
  'rolling-node-redis': async (config) => rolling(config, await nodeRedis(config)),
  'flexible-ioredis': async (config) =>
    flexible(config, { storeClient: await ioredis(config, { enableOfflineQueue: false }) }),
  'flexible-node-redis': async (config) =>
    flexible(config, { storeClient: await nodeRedis(config), useRedisPackage: true }),
  'express-ioredis': (config) =>
    ioredis(config).then((client) => expressApp(config, (...words) => client.call(...words))),
  'express-node-redis': (config) =>
    nodeRedis(config).then((client) => expressApp(config, (...words) => client.sendCommand(words))),
  fastify: fastifyApp,
  'fastify-backoff': (config) => fastifyApp(config, { exponentialBackoff: true }),
};

async function main() {
  const limiters = {};
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [config, action, key] = JSON.parse(line);
    try {
      const limiter = (limiters[JSON.stringify(config)] ??= await factories[config.name](config));
      console.log(JSON.stringify({ result: (await limiter[action](key)) ?? null }));
    } catch (error) {
      console.log(JSON.stringify({ error: error.stack }));
    }
  }
  process.exit();
}

main();
