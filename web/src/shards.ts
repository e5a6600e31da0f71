// SPDX-License-Identifier: Apache-2.0
/* shards: names this node's shard, and links to the dashboards of the others. */
import { at } from './dom';
import { linkTo } from './members';
import type { Shard } from './wire';

let shown = '';

function slotsOf(shard: Shard): string {
  return `${shard.first}-${shard.last}`;
}

function entryOf(shard: Shard): (Node | string)[] {
  const link = linkTo(shard.primary ?? shard.nodes[0] ?? '', slotsOf(shard));
  return shard.primary ? [link] : [link, ' (unreachable)'];
}

export function showShards(shards: Shard[]): void {
  const state = JSON.stringify(shards);
  if (state === shown) return; // a link may have the focus
  shown = state;
  const own = shards.filter((shard) => shard.own).map(slotsOf).join();
  const others = shards.filter((shard) => !shard.own).flatMap((shard) => [', ', ...entryOf(shard)]);
  at('shards').hidden = others.length === 0;
  at('shards').replaceChildren(`This page shows only the keys of shard ${own}. Other shards: `, ...others.slice(1));
}
