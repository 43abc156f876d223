// The sites of the simulated hosts, the distances between them, and the bandwidth of their links.
// A host that has not been placed is at home. Within a site, only the network's own delay applies.

import { Bottleneck } from "./bottleneck.ts";
import type { Scheduler } from "./clock.ts";

export const HOME = "home";

/** The link between a site and all other sites, which the site's connections share. */
export interface AccessLink {
  /** The direction towards the site. */
  readonly down: Bottleneck;
  readonly up: Bottleneck;
}

export class Geography {
  readonly #scheduler: Scheduler;
  readonly #sites = new Map<string, string>();
  readonly #roundTripsMs = new Map<string, number>();
  readonly #accessLinks = new Map<string, AccessLink>();

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** Puts a node, or the process of some clients, at a site. */
  place(host: string, site: string): void {
    this.#sites.set(host, site);
  }

  /** Moves every host home. */
  clear(): void {
    this.#sites.clear();
  }

  get hasSites(): boolean {
    return this.#sites.size > 0;
  }

  findSite(host: string): string {
    return this.#sites.get(host) ?? HOME;
  }

  setRoundTrip(site: string, other: string, roundTripMs: number): void {
    this.#roundTripsMs.set(`${site} ${other}`, roundTripMs).set(`${other} ${site}`, roundTripMs);
  }

  /** Gives the site's link a bandwidth in each direction, also for the open connections. */
  limit(site: string, bytesPerSecond: number): AccessLink {
    const [down, up] = [0, 1].map(() => new Bottleneck(this.#scheduler, bytesPerSecond));
    this.#accessLinks.set(site, { down, up });
    return { down, up };
  }

  /** Removes the limit of the site's link. The backlog crosses at once. */
  widen(site: string): void {
    for (const direction of Object.values(this.#accessLinks.get(site) ?? {})) {
      direction.setRate(Infinity);
    }
    this.#accessLinks.delete(site);
  }

  /** Returns the one-way delay between two hosts. Other sites meet through home by default. */
  measureDelayMs(from: string, to: string): number {
    if (!this.hasSites) return 0;
    const [source, target] = [this.findSite(from), this.findSite(to)];
    if (source === target) return 0;
    const findTripMs = (a: string, b: string) => this.#roundTripsMs.get(`${a} ${b}`);
    const throughHomeMs = (findTripMs(source, HOME) ?? 0) + (findTripMs(HOME, target) ?? 0);
    return (findTripMs(source, target) ?? throughHomeMs) / 2;
  }

  /** Returns what limits the bytes from one host to another. Of two links, the sender's counts. */
  findBottleneck(from: string, to: string): Bottleneck | undefined {
    if (this.#accessLinks.size === 0) return undefined;
    const [source, target] = [this.findSite(from), this.findSite(to)];
    if (source === target) return undefined;
    return this.#accessLinks.get(source)?.up ?? this.#accessLinks.get(target)?.down;
  }
}
