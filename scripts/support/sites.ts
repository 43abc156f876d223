// Simulated sites for `--site NAME=MS[,RATE]`. The sites form a star: each has one line to the
// voters, which are at no site. Traffic between two sites crosses both lines.

import { isLabel } from "../../src/partition/members.ts";
import type { ProxiedLink } from "./link_proxy/messages.ts";
import type { Site } from "./link_proxy/types.ts";

export type { Site };

/** A read replica becomes ready only if a leader responds to it within a second. */
const ROUND_TRIP_MS_MAX = 800;
const BITS_PER_UNIT: Readonly<Record<string, number>> = { kbit: 1e3, mbit: 1e6, gbit: 1e9 };
const BITS_PER_SECOND_MIN = 100e3;

function parseSite(text: string, flag: string): Site {
  const reject = (reason: string): never => {
    throw new Error(`Cannot use ${flag} ${JSON.stringify(text)}: ${reason}`);
  };
  const [, name, roundTrip, rate] = /^([^=]*)=([^,]*)(?:,(.*))?$/.exec(text) ??
    reject("it takes NAME=MS or NAME=MS,RATE, such as eu=80 or shop=40,5mbit");
  if (!isLabel(name)) {
    reject("a name has 1 to 64 characters of A-Z a-z 0-9 _ . -, and starts with a letter or digit");
  }
  const roundTripMs = Number(/^(\d+(?:\.\d+)?)(?:ms)?$/.exec(roundTrip)?.[1]);
  if (!(roundTripMs <= ROUND_TRIP_MS_MAX)) {
    reject(`the round trip is a number of milliseconds from 0 to ${ROUND_TRIP_MS_MAX}`);
  }
  if (rate === undefined) return { name, roundTripMs };
  if (rate.includes("=")) reject(`each site needs its own ${flag}`);
  const [, amount, unit] = /^(\d+(?:\.\d+)?)([a-z]+)$/.exec(rate.toLowerCase()) ?? [];
  const bitsPerSecond = Number(amount) * BITS_PER_UNIT[unit];
  if (!(bitsPerSecond >= BITS_PER_SECOND_MIN && Number.isFinite(bitsPerSecond))) {
    reject("the rate is at least 100kbit, in kbit, mbit or gbit a second, such as 5mbit");
  }
  return { name, roundTripMs, bytesPerSecond: Math.round(bitsPerSecond) / 8 };
}

/** Parses the values of all `--site` flags. Throws an error for the user if one is invalid. */
export function parseSites(values: readonly string[], flag = "--site"): Site[] {
  const sites = values.map((text) => parseSite(text, flag));
  const names = sites.map(({ name }) => name);
  const repeated = names.find((name, index) => names.indexOf(name) !== index);
  if (repeated !== undefined) throw new Error(`Cannot use ${flag} ${repeated} more than once`);
  return sites;
}

/** Describes a site's line for people, such as "40 ms, 5 Mbit/s". */
export function describeLine({ roundTripMs, bytesPerSecond }: Site): string {
  const rate = bytesPerSecond === undefined ? "" : `, ${bytesPerSecond * 8 / 1e6} Mbit/s`;
  return `${roundTripMs} ms${rate}`;
}

/**
 * Gives each link the distance between its ends, which the proxy keeps under every fault and after
 * healing. `findSite` returns the site of a link's end, or undefined if it is with the voters.
 */
export function placeLinks(
  links: readonly ProxiedLink[],
  findSite: (end: string) => Site | undefined,
): ProxiedLink[] {
  return links.map((link) => {
    const [from, to] = [findSite(link.from), findSite(link.to)];
    return from?.name === to?.name ? link : { ...link, sites: { from, to } };
  });
}
