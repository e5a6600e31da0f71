// SPDX-License-Identifier: Apache-2.0
// Counts with a program of docs/clients until its input ends, ten increments at a time. Says "ready" when it has begun,
// and at the end how many increments were answered, and how many not.
const [library, ...nodes] = process.argv.slice(2);
const { RECIPE_USER: username, RECIPE_PASSWORD: password } = process.env;
const timeout = process.env.RECIPE_TIMEOUT_MS && { socketTimeout: Number(process.env.RECIPE_TIMEOUT_MS) };
const options = { username, password, ...timeout };
const made = require(`../../docs/clients/${library}.js`).connect(nodes, options);
const clientNow = typeof made === 'function' ? made : async () => made;

const counted = { answered: 0, unanswered: 0 };
let goesOn = true;
process.stdin.resume().on('end', () => { goesOn = false; });

const send = async (words) => (library === 'ioredis' ? made.call(...words) : (await made()).sendCommand(words));

// As in a server, new commands keep coming while earlier ones wait.
if (timeout) setInterval(() => send(['PING']).catch(() => {}), 20);

async function increment() {
  if (process.env.RECIPE_IDS) return require('../../docs/clients/increment.js').increment(send, 'recipe');
  const client = await clientNow();
  if (username) await client.get('recipe'); // a node in initial sync accepts increments but no reads
  return client.incr('recipe');
}

(async () => {
  while (goesOn) {
    const results = await Promise.allSettled(Array.from({ length: 10 }, increment));
    const answered = results.filter(({ status }) => status === 'fulfilled').length;
    if (counted.answered === 0 && answered > 0) console.log('ready');
    counted.answered += answered;
    counted.unanswered += results.length - answered;
    if (answered === 0) await new Promise((resolve) => setTimeout(resolve, 10));
  }
  console.log(JSON.stringify(counted));
  process.exit(0);
})();
