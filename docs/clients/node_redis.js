// SPDX-License-Identifier: Apache-2.0
// node-redis: a client that fails over to the next node. Call client() before each command:
//
//     const client = connect(['10.0.0.1:8000', '10.0.0.2:8000', '10.0.0.3:8000']);
//     await (await client()).incr('hits');
const { createClient } = require('redis');
const { setTimeout: sleep } = require('node:timers/promises');

// options: for example { username, password }. socketTimeout: ms after which a silent node is given up.
function connect(nodes, { socketTimeout = 10000, ...options } = {}) {
  let current = null; // promise for the active client
  let next = 0;

  // node-redis's own socket.socketTimeout never fires on a busy client, because each write restarts it.
  function withTimeout(client, reply) {
    const timer = setTimeout(() => {
      client.emit('error', new Error(`no reply within ${socketTimeout} ms`));
      if (client.isOpen) client.destroy();
    }, socketTimeout);
    return reply.finally(() => clearTimeout(timer));
  }

  async function keepPinging(client) {
    while (client.isOpen) {
      await withTimeout(client, client.ping()).catch(() => {}); // an error reply also shows that the node is alive
      await sleep(socketTimeout / 10, null, { ref: false });
    }
  }

  async function open() {
    for (let left = nodes.length; ; left--) {
      // No retries: an unacknowledged increment may have been applied, so the caller gets an error instead.
      const socket = { connectTimeout: 2000, ...options.socket, reconnectStrategy: false };
      const url = `${socket.tls ? 'rediss' : 'redis'}://${nodes[next % nodes.length]}`;
      const client = createClient({ ...options, url, disableOfflineQueue: true, socket });
      client.on('error', () => {}); // pending commands are rejected with the error
      try {
        await withTimeout(client, client.connect());
        await withTimeout(client, client.dbSize()); // fails if the node is loading its data
        client.once('error', () => { current = null; next++; });
        keepPinging(client);
        return client;
      } catch (error) {
        if (client.isOpen) client.destroy();
        next++;
        if (left === 1) throw error;
      }
    }
  }
  return () => current ??= open().catch((error) => { current = null; throw error; });
}

module.exports = { connect };
