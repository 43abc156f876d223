// Implements `Links` with nftables rules, between network namespaces or between hosts. Rules drop
// all or some packets, in one or both directions, and the kernel's TCP stack reacts as on a real
// network. Delays are not supported; they require the proxy.

import { noCounters } from "../../scripts/support/link_proxy/messages.ts";
import { CLIENT } from "../systems/network_layout.ts";
import type { Link, LinkCounters, LinkEffect, Links } from "../types.ts";

/** A rule for the packets that travel from one endpoint to another. */
export interface DropRule extends Link {
  /** The end of the rule, which counts and drops the packets. */
  readonly action: string;
}

/** The nftables tables that the packets between the nodes pass. */
export interface PacketFilter {
  /** Replaces all rules. Creates the named counters, unless they exist. */
  replaceRules(counters: readonly string[], rules: readonly DropRule[]): Promise<void>;
  /** Returns the output of `nft --json list counters` for each table. */
  listCounters(): Promise<readonly string[]>;
  close(): Promise<void>;
}

interface NftCounter {
  readonly counter?: { readonly name: string; readonly bytes: number };
}

export class PacketLinks implements Links {
  readonly net: Links["net"];
  readonly all: readonly Link[];
  readonly #filter: PacketFilter;
  readonly #effects: (LinkEffect | undefined)[];

  private constructor(net: Links["net"], all: readonly Link[], filter: PacketFilter) {
    this.net = net;
    this.all = all;
    this.#filter = filter;
    this.#effects = all.map(() => undefined);
  }

  /** Creates the tables, with counters and no rules. */
  static async start(
    net: Links["net"],
    all: readonly Link[],
    filter: PacketFilter,
  ): Promise<PacketLinks> {
    const links = new PacketLinks(net, all, filter);
    await links.heal();
    return links;
  }

  async set(links: readonly Link[], effect: LinkEffect | undefined): Promise<void> {
    if (effect !== undefined && effect.kind !== "blackhole" && effect.kind !== "loss") {
      throw new Error(`Cannot apply the effect ${effect.kind} with nftables: use --net proxy`);
    }
    for (const link of links) this.#effects[this.#linkIndex(link)] = effect;
    await this.#filter.replaceRules(
      this.all.map((_, place) => `l${place}`),
      this.all.flatMap((link, place) => this.#buildRules(link, place)),
    );
  }

  async heal(): Promise<void> {
    await this.set(this.all, undefined);
  }

  async counters(links: readonly Link[]): Promise<LinkCounters> {
    const places = new Set(links.map((link) => `l${this.#linkIndex(link)}`));
    const bytes = (await this.#filter.listCounters())
      .flatMap((said): NftCounter[] => JSON.parse(said).nftables)
      .map(({ counter }) => counter !== undefined && places.has(counter.name) ? counter.bytes : 0);
    return { ...noCounters(), swallowedBytes: bytes.reduce((sum, one) => sum + one, 0) };
  }

  close(): Promise<void> {
    return this.#filter.close();
  }

  #linkIndex({ from, to }: Link): number {
    const place = this.all.findIndex((link) => link.from === from && link.to === to);
    if (place < 0) throw new Error(`Cannot find the link ${from} to ${to}`);
    return place;
  }

  #buildRules({ from, to }: Link, place: number): DropRule[] {
    const effect = this.#effects[place];
    if (effect === undefined) return [];
    const direction = effect.kind === "blackhole" ? effect.direction ?? "both" : "both";
    const ways: Link[] = [];
    if (direction !== "backward") ways.push({ from, to });
    // Each direction between two nodes is a separate link, but a client link covers both
    // directions.
    if (direction === "backward" || (direction === "both" && from === CLIENT)) {
      ways.push({ from: to, to: from });
    }
    const chance = effect.kind === "loss"
      ? `numgen random mod 1000 < ${Math.round(effect.chance * 1000)} `
      : "";
    return ways.map((way) => ({ ...way, action: `${chance}counter name l${place} drop` }));
  }
}
