// SPDX-License-Identifier: Apache-2.0
/* zones: offsets of time zones, for labels and for "today". The node decides when a period starts. */

/** Browsers list these under older names, which a node may not have. */
const RENAMED: Record<string, string> = {
  Calcutta: 'Kolkata', Katmandu: 'Kathmandu', Kiev: 'Kyiv', Rangoon: 'Yangon', Saigon: 'Ho_Chi_Minh',
};

export const zoneNames = (): string[] =>
  ['UTC', ...Intl.supportedValuesOf('timeZone').map((name) => name.replace(/\w+$/, (city) => RENAMED[city] ?? city))];

/** What the zone's clocks show at a time, as if that were UTC. */
export type Clock = (time: number) => number;

function offsetMs(text: string): number {
  const [, sign = '+', hours = '0', minutes = '0'] = /([+-])(\d\d):?(\d\d)?/.exec(text) ?? [];
  return Number(`${sign}60000`) * (60 * Number(hours) + Number(minutes));
}

/** Takes an IANA name or an offset. Undefined for anything else. */
export function clockOf(zone: string): Clock | undefined {
  if (/^[+-]\d\d(:?\d\d)?$/.test(zone)) return (time) => time + offsetMs(zone);
  try {
    const format = new Intl.DateTimeFormat('en', { timeZone: zone, timeZoneName: 'longOffset' });
    return (time) => time + offsetMs(format.format(time));
  } catch {
    return undefined;
  }
}
