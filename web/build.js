// SPDX-License-Identifier: Apache-2.0
// Makes one file of the page, its style and its script.
//
//     node web/build.js OUTPUT
//
// Lines end before column 120, so that a change of the page is a readable change of the file.
const { readFileSync, writeFileSync } = require('node:fs');
const { join } = require('node:path');
const { buildSync } = require('esbuild');

const MARK = '<!-- SPDX-License-Identifier: Apache-2.0; made by ./dev web of what is in web/, so change it there -->';

const embedded = new Set(); // names of the npm packages in the bundles

function bundle(entry) {
  const made = buildSync({
    entryPoints: [join(__dirname, entry)],
    bundle: true,
    minify: true,
    write: false,
    metafile: true,
    nodePaths: [process.env.NODE_PATH],
    // uPlot passes navigator.language to Intl as it loads, which throws on a tag such as en-US@posix.
    define: { navigator: '{"language":"en"}' },
    charset: 'utf8',
    lineLimit: 100,
    target: ['chrome116', 'firefox124', 'safari17.4'],
    logLevel: 'warning',
  });
  for (const path of Object.keys(made.metafile.inputs)) {
    const name = /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1];
    if (name) embedded.add(name);
  }
  return made.outputFiles[0].text.trim();
}

function licenseNotice(name) {
  const { version } = require(`${name}/package.json`);
  const license = readFileSync(require.resolve(`${name}/LICENSE`), 'utf8').replaceAll('\r', '').trim();
  return `<!-- This page embeds ${name} ${version}.\n\n${license}\n-->\n`;
}

const parts = { STYLE: bundle('style.css'), SCRIPT: bundle('src/main.ts') };
const page = readFileSync(join(__dirname, 'page.html'), 'utf8')
  .replace(/<!--.*?-->\n/s, `${MARK}\n`)
  .replace(/^ +/gm, '')
  .replace(/\/\* (STYLE|SCRIPT) \*\//g, (_, part) => parts[part]);
writeFileSync(process.argv[2], page + [...embedded].sort().map(licenseNotice).join(''));
