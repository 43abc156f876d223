// TCP proxy for one directed link. It applies the current fault to its open connections.

import { createServer, type Server, type Socket } from "node:net";
import type { Random } from "../seeded_random.ts";
import type { LinkEffect } from "./types.ts";
import { isBlackhole } from "./delay_queue.ts";
import type { LinkPaths } from "./distance.ts";
import { split } from "../ports.ts";
import type { FrameReplayBuffer } from "./frame_replay.ts";
import { noCounters, type ProxiedLink } from "./messages.ts";
import { Relay, type RelayLink } from "./relay.ts";

/** Returns the lowercased value of an HTTP request header, or undefined if `chunk` lacks it. */
function headerIn(chunk: Uint8Array, header: string): string | undefined {
  const text = new TextDecoder("latin1").decode(chunk.subarray(0, HEAD_BYTES_MAX));
  const line = text.split("\r\n").find((one) => one.toLowerCase().startsWith(`${header}:`));
  return line?.slice(header.length + 1).trim().toLowerCase();
}

/** Number of bytes at the start of a chunk that are searched for a header. */
const HEAD_BYTES_MAX = 8192;

export class LinkProxy implements RelayLink {
  readonly counters = noCounters();
  readonly late: FrameReplayBuffer;
  readonly framed: boolean;
  readonly random: Random;
  readonly paths: LinkPaths | undefined;
  readonly #link: ProxiedLink;
  readonly #relays = new Set<Relay>();
  /** Connections accepted during a blackhole. They never get a response. */
  readonly #stranded = new Set<Socket>();
  readonly #server: Server;
  #effect: LinkEffect | undefined;
  #resetTimer: ReturnType<typeof setTimeout> | undefined;

  readonly recognise?: RelayLink["recognise"];

  /**
   * @param late replay buffer shared by all links to the same node
   * @param siblings links that share this listen address, by dialler header value. This proxy
   * accepts their connections and hands each one over when its dialler is identified.
   */
  constructor(
    link: ProxiedLink,
    late: FrameReplayBuffer,
    random: Random,
    paths?: LinkPaths,
    siblings: ReadonlyMap<string, LinkProxy> = new Map(),
  ) {
    this.#link = link;
    if (siblings.size > 0) {
      this.recognise = (relay, chunk) => {
        const sibling = siblings.get(headerIn(chunk, link.dialler!.header) ?? "");
        if (sibling !== undefined) sibling.#adopt(relay, this);
      };
    }
    this.late = late;
    this.framed = link.framed;
    this.random = random;
    this.paths = paths;
    this.#server = createServer({ allowHalfOpen: true }, (near) => this.#accept(near));
  }

  get effect(): LinkEffect | undefined {
    return this.#effect;
  }

  /** Starts listening. Rejects if the address is in use. */
  listen(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#server.once("error", reject);
      this.#server.listen(split(this.#link.listen), () => resolve());
    });
  }

  /** Replaces the link's effect. Undefined heals the link. */
  set(effect: LinkEffect | undefined): void {
    // Releasing the queues of a link that stays slow would shorten its delay.
    if (effect?.kind === "slow" && JSON.stringify(effect) === JSON.stringify(this.#effect)) return;
    this.#effect = effect;
    clearTimeout(this.#resetTimer);
    if (effect?.kind !== "repeat") this.late.clear();
    if (effect?.kind !== "blackhole") this.#resetTainted();
    if (effect?.kind === "reset") this.#resetAll();
    if (effect?.kind === "flaky") this.#resetAtRandom(effect.meanMs);
    if (effect?.kind === "repeat") this.#resetAtRandom(effect.renewMs);
    for (const relay of this.#relays) relay.release();
  }

  closed(relay: Relay): void {
    this.#relays.delete(relay);
  }

  #adopt(relay: Relay, from: LinkProxy): void {
    from.#relays.delete(relay);
    this.#relays.add(relay);
    relay.moveTo(this);
    if (this.#effect?.kind !== "reset") return;
    this.counters.refusedConnections++;
    relay.reset();
  }

  #accept(near: Socket): void {
    const blackholed = isBlackhole(this.#effect, "forward");
    if (!blackholed && this.#effect?.kind !== "reset") {
      const target = split(this.#link.target);
      this.#relays.add(new Relay(this, near, target));
      return;
    }
    this.counters.refusedConnections++;
    near.on("error", () => {});
    if (!blackholed) {
      near.resetAndDestroy();
      return;
    }
    this.#stranded.add(near);
    near.on("data", (chunk: Uint8Array) => this.counters.swallowedBytes += chunk.length);
    near.on("close", () => this.#stranded.delete(near));
  }

  /** Resets the connections that lost bytes, because a TCP stream cannot continue after a gap. */
  #resetTainted(): void {
    for (const relay of [...this.#relays].filter(({ tainted }) => tainted)) this.#reset(relay);
    for (const near of this.#stranded) near.resetAndDestroy();
  }

  #resetAll(): void {
    for (const relay of [...this.#relays]) this.#reset(relay);
  }

  #reset(relay: Relay): void {
    this.counters.resets++;
    relay.reset();
  }

  /** Resets all connections at exponentially distributed intervals (a Poisson process). */
  #resetAtRandom(meanMs: number): void {
    const waitMs = -Math.log(1 - this.random()) * meanMs;
    this.#resetTimer = setTimeout(() => {
      this.#resetAll();
      this.#resetAtRandom(meanMs);
    }, waitMs);
  }
}
