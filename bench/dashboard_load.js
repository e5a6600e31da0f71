// SPDX-License-Identifier: Apache-2.0
// Keeps a node's dashboard open in Chromium until the program's input ends.
//
//   node dashboard_load.js CHROMIUM URL
//
// It prints the status of each ranking for which the node has scanned its keys, as soon as that arrives.
const { chromium } = require('playwright-core');

async function main(program, url) {
  const browser = await chromium.launch({ executablePath: program });
  const page = await browser.newPage();
  page.on('response', (response) => response.url().includes('sort=largest') && console.log(response.status()));
  await page.goto(url);
  process.stdin.resume().on('end', () => browser.close());
}

main(process.argv[2], process.argv[3]);
