// Simulated network of TCP-like streams, with random delays and fragmentation and per-link faults.
//
// Hosts may also be far apart, or behind a link with a bandwidth (`geography.ts`).
//
// The directed link from A to B consists of all connections that A dialled to B. On it, "forward"
// means from A to B and "backward" means from B to A.
//
// As with TCP, a blackhole loses no data while the connection is open. Bytes are held and delivered
// when the path heals, unless either side has closed the connection.

import type { Address, Connection, Listener, Network } from "../../../src/platform/ports.ts";
import type { Incarnation, Scheduler } from "./clock.ts";
import { SimConnection, type Wire } from "./connection.ts";
import { Geography } from "./geography.ts";
import { DirectedLink } from "./link.ts";
import type { SeededRandom } from "./random.ts";

export { DirectedLink } from "./link.ts";

export interface SimNetworkOptions {
  /** Minimum delay of a chunk. */
  readonly delayMsMin: number;
  /** Mean of the exponentially distributed delay added to the minimum. */
  readonly delayMsMean: number;
  /**
   * Probability that a write is fragmented, and that a read returns only part of the available
   * data.
   */
  readonly splitChance: number;
  /** Whether a read returns all writes that have arrived, as a real socket does, or only one. */
  readonly mergesWrites?: boolean | undefined;
  /** Bytes that a connection buffers before its writer blocks. */
  readonly bufferBytes: number;
  /** Probability that a write completes in a later event although the buffer has space. */
  readonly slowWriteChance: number;
  /** Whether links keep Raft frames for redelivery. See `DirectedLink.lateFrameChance`. */
  readonly keepFrames: boolean;
}

const DEFAULT_OPTIONS: SimNetworkOptions = {
  delayMsMin: 0.05,
  delayMsMean: 0.2,
  splitChance: 0.1,
  bufferBytes: 1024 * 1024,
  slowWriteChance: 0.1,
  keepFrames: false,
};

interface ListenerEntry {
  readonly incarnation: Incarnation;
  /** All open connections of the listening process. */
  readonly connections: Set<SimConnection>;
  readonly onConnection: (connection: Connection) => void;
}

export class SimNetwork {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly options: SimNetworkOptions;
  readonly geography: Geography;
  readonly #links = new Map<string, DirectedLink>();
  readonly #listeners = new Map<Address, ListenerEntry>();
  /** Name of the node that last listened at each address. */
  readonly #owners = new Map<Address, string>();
  /** Nodes whose machine is off. They send nothing, not even a connection refusal. */
  readonly #silent = new Set<string>();
  #nextPort = 40_000;
  /** Observer of the complete frames sent on a link. `forward` is true if the dialler sent them. */
  onSend: Wire["onSend"];

  constructor(
    scheduler: Scheduler,
    random: SeededRandom,
    options: Partial<SimNetworkOptions> = {},
  ) {
    this.scheduler = scheduler;
    this.geography = new Geography(scheduler);
    this.random = random.stream("network");
    this.options = { ...DEFAULT_OPTIONS, ...options };
  }

  /** Returns the `Network` port for one incarnation of a node. */
  forNode(incarnation: Incarnation): Network {
    const { name } = incarnation;
    this.#silent.delete(name);
    const connections = new Set<SimConnection>();
    const listening = new Set<Address>();
    incarnation.onDeath((silently) => {
      if (silently) this.#silent.add(name);
      for (const address of listening) {
        if (this.#listeners.get(address)?.incarnation === incarnation) {
          this.#listeners.delete(address);
        }
      }
      for (const connection of [...connections]) connection.ownerDied(silently);
    });
    return {
      listen: (address, onConnection) => {
        const bound = this.#bind(address, { incarnation, connections, onConnection });
        if (bound instanceof Error) return Promise.reject(bound);
        listening.add(bound.address);
        return Promise.resolve(bound);
      },
      dial: (address, timeoutMs) => this.#dial(incarnation, connections, address, timeoutMs),
    };
  }

  /** Returns the directed link between two nodes, creating it if needed. */
  link(from: string, to: string): DirectedLink {
    const key = `${from}>${to}`;
    let link = this.#links.get(key);
    if (link === undefined) {
      link = new DirectedLink(from, to);
      link.keepsFrames = this.options.keepFrames;
      this.#links.set(key, link);
    }
    return link;
  }

  // ---------------------------------------------------------------------------------------- faults

  /** Returns the links that are broken, or that add more than `delayMs`. */
  listFaultyLinks(delayMs: number): DirectedLink[] {
    return this.#links.values().filter((link) => link.isBroken || link.extraDelayMs > delayMs)
      .toArray();
  }

  /** Silently holds all traffic of one directed link, in both directions. */
  blackhole(from: string, to: string): void {
    this.#setBlocked(this.link(from, to), true, true);
  }

  /** Holds all traffic from `from` to `to`, regardless of which side dialled. */
  dropPackets(from: string, to: string): void {
    const own = this.link(from, to);
    const other = this.link(to, from);
    this.#setBlocked(own, true, own.backwardBlocked);
    this.#setBlocked(other, other.forwardBlocked, true);
  }

  /** Blackholes every link between the two groups. */
  partition(left: readonly string[], right: readonly string[]): void {
    for (const a of left) {
      for (const b of right) {
        this.blackhole(a, b);
        this.blackhole(b, a);
      }
    }
  }

  /** Resets the link's connections and refuses new ones until the link is healed. */
  refuse(from: string, to: string): void {
    this.link(from, to).refusing = true;
    this.reset(from, to);
  }

  /** Resets the link's current connections. */
  reset(from: string, to: string): void {
    for (const connection of [...this.link(from, to).connections]) connection.reset();
  }

  /** Resets the connections that other hosts have dialled to the hosts `names`. */
  resetOutsiders(names: readonly string[]): void {
    for (const { from, to } of this.#links.values()) {
      if (names.includes(to) && !names.includes(from)) this.reset(from, to);
    }
  }

  /** Adds a delay to all traffic on one link. */
  slow(from: string, to: string, delayMs: number): void {
    this.link(from, to).extraDelayMs = delayMs;
  }

  /** Sets the probability that old Raft frames are redelivered on one link. */
  repeatFrames(from: string, to: string, chance: number): void {
    this.link(from, to).lateFrameChance = chance;
  }

  /** Removes the listener at `address`, so that another machine can listen there. */
  forget(address: Address): void {
    this.#listeners.delete(address);
  }

  /**
   * Marks a node's machine as replaced, so that frames to or from the old one are not redelivered.
   */
  replaced(name: string): void {
    for (const link of this.#links.values()) {
      if (link.from === name || link.to === name) link.forgetFrames();
    }
  }

  /** Blackholes a link for `durationMs`, then heals it. */
  clog(from: string, to: string, durationMs: number): void {
    this.blackhole(from, to);
    this.scheduler.schedule(durationMs, () => this.heal(from, to));
  }

  /** Heals all faults of one link. */
  heal(from: string, to: string): void {
    const link = this.link(from, to);
    link.refusing = false;
    link.extraDelayMs = 0;
    link.lateFrameChance = 0;
    this.#setBlocked(link, false, false);
  }

  /** Heals all links. */
  healAll(): void {
    for (const link of this.#links.values()) this.heal(link.from, link.to);
  }

  #setBlocked(link: DirectedLink, forward: boolean, backward: boolean): void {
    link.forwardBlocked = forward;
    link.backwardBlocked = backward;
    if (forward && backward) return;
    for (const connection of link.connections) {
      this.scheduler.schedule(this.delayMs(link), () => connection.pathOpened());
    }
  }

  // ----------------------------------------------------------------------------------- connections

  /** Returns a random one-way delay for `link`. */
  delayMs(link: DirectedLink): number {
    const { delayMsMin, delayMsMean } = this.options;
    const exponential = -Math.log(1 - this.random.float()) * delayMsMean;
    const distanceMs = this.geography.measureDelayMs(link.from, link.to);
    return delayMsMin + exponential + link.extraDelayMs + distanceMs;
  }

  #bind(address: Address, entry: ListenerEntry): Listener | Error {
    const separator = address.lastIndexOf(":");
    let bound = address;
    if (address.slice(separator + 1) === "0") {
      bound = `${address.slice(0, separator)}:${this.#nextPort++}`;
    }
    if (this.#listeners.has(bound)) return new Error(`Cannot listen on ${bound}: address in use`);
    this.#listeners.set(bound, entry);
    this.#owners.set(bound, entry.incarnation.name);
    return {
      address: bound,
      close: () => {
        if (this.#listeners.get(bound) === entry) this.#listeners.delete(bound);
      },
    };
  }

  #dial(
    dialler: Incarnation,
    connections: Set<SimConnection>,
    address: Address,
    timeoutMs: number,
  ): Promise<Connection> {
    return new Promise((resolve, reject) => {
      let done = false;
      const settle = (action: () => void, tooLate?: () => void) => {
        dialler.run(() => {
          if (done) return tooLate?.();
          done = true;
          timer.cancel();
          action();
        });
      };
      const fail = (reason: string) =>
        settle(() => reject(new Error(`Cannot reach ${address}: ${reason}`)));
      const timer = dialler.schedule(timeoutMs, () => fail(`no answer within ${timeoutMs} ms`));
      const owner = this.#owners.get(address);
      const link = this.link(dialler.name, owner ?? address);
      const isLost = () => link.forwardBlocked || link.backwardBlocked || this.isOff(link.to);
      this.scheduler.schedule(this.delayMs(link), () => {
        if (done || dialler.isDead || isLost()) return;
        const listener = link.refusing ? undefined : this.#listeners.get(address);
        if (listener === undefined) {
          this.scheduler.schedule(this.delayMs(link), () => fail("connection refused"));
          return;
        }
        const near = new SimConnection(this, link, dialler, connections, true, address);
        const far = near.accepted(listener.incarnation, listener.connections);
        listener.incarnation.run(() => listener.onConnection(far));
        this.scheduler.schedule(this.delayMs(link), () => {
          settle(() => resolve(near), () => near.close());
        });
      });
    });
  }

  /** Returns whether the node's machine is off. */
  isOff(name: string): boolean {
    return this.#silent.has(name);
  }
}
