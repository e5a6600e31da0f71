// SPDX-License-Identifier: Apache-2.0
// node-redis: a client that fails over to the next node. Call client() before each command:
//
//     const client = connect(['10.0.0.1:8000', '10.0.0.2:8000', '10.0.0.3:8000']);
//     await (await client()).incr('hits');
const { createClient } = require('redis');

// options: for example { username, password }
function connect(nodes, options = {}) {
  let current = null; // promise for the active client
  let next = 0;

  async function open() {
    for (let left = nodes.length; ; left--) {
      // No retries: an unacknowledged increment may have been applied, so the caller gets an error instead.
      const socket = { connectTimeout: 2000, ...options.socket, reconnectStrategy: false };
      const url = `${socket.tls ? 'rediss' : 'redis'}://${nodes[next % nodes.length]}`;
      const client = createClient({ ...options, url, disableOfflineQueue: true, socket });
      client.on('error', () => {}); // pending commands are rejected with the error
      try {
        await client.connect();
        await client.dbSize(); // fails if the node is loading its data
        client.once('error', () => { current = null; });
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
