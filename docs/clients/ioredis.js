// SPDX-License-Identifier: Apache-2.0
// ioredis: a client that fails over to the next node.
//
//     const client = connect(['10.0.0.1:8000', '10.0.0.2:8000', '10.0.0.3:8000']);
const { Redis } = require('ioredis');

// options: for example { username, password }
function connect(nodes, options = {}) {
  let next = 0;
  const place = () => {
    const [, host, port] = /^(.*):(\d+)$/.exec(nodes[next++ % nodes.length]);
    return { host, port: Number(port) };
  };
  const client = new Redis({
    socketTimeout: 10000, // ms after which a silent node is given up
    ...options,
    ...place(),
    // No retries: an unacknowledged increment may have been applied, so the caller gets an error instead.
    maxRetriesPerRequest: 0,
    autoResendUnfulfilledCommands: false,
    // Leave a node that is loading its data, instead of waiting for it.
    enableReadyCheck: false,
    reconnectOnError: (error) => error.message.startsWith('LOADING'),
    retryStrategy: (attempt) => {
      Object.assign(client.options, place());
      return attempt <= nodes.length ? 50 : 1000;
    },
  });
  client.on('error', () => {}); // pending commands are rejected with the error
  return client;
}

module.exports = { connect };
