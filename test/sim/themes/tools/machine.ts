// The operator's machine: a disk, and processes that share one set of simulated globals.
//
// All microtasks run between two events, so the code that uses a global belongs to the process
// whose event ran last. A process must therefore wake another process only by an event.

import type { Disk, Network, TimerHandle } from "../../../../src/platform/ports.ts";
import { type Schedule, simulatedFetch, simulatedGlobals } from "../../world/runtime.ts";
import { Incarnation, type Scheduler } from "../../world/clock.ts";
import { SimDisk } from "../../world/disk.ts";
import type { SimNetwork } from "../../world/network.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimEvent } from "../../world/scheduler.ts";
import { ProcessEnded, type SimNode } from "../../world/sim_node.ts";
import { S3_ENV, type SimBucket } from "./bucket.ts";
import { fileGlobals } from "./files.ts";
import { instantSubtle } from "./subtle.ts";

const DIAL_TIMEOUT_MS = 2000;

/** The behaviour of a process's connections. */
export interface Wire {
  /** Returns the actual delay of a message that takes `delayMs` on a fast network. */
  delayMs(delayMs: number): number;
  /** Returns whether a connection breaks before the next chunk of its response. */
  breaks(): boolean;
  /** Callback for each request. The argument is its URL, or its bytes for Redis. */
  onRequest?(request: string): void;
  /** Returns the bytes that the server receives instead of the bytes that were sent. */
  rewrite?(bytes: Uint8Array): Uint8Array;
}

export interface MachineDeps {
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly random: SeededRandom;
  /** The nodes that can be reached by name. The array may change. */
  readonly nodes: readonly SimNode[];
}

export class Process extends Incarnation {
  readonly disk: Disk;
  readonly network: Network;
  readonly #machine: Machine;
  readonly #wire: Wire;
  readonly #fetch: typeof fetch;
  readonly #carry: Schedule;
  readonly #ended = new AbortController();

  constructor(machine: Machine, name: string, wire: Wire) {
    const { scheduler, network, random, nodes } = machine.deps;
    super(scheduler, name);
    this.#machine = machine;
    this.#wire = wire;
    this.disk = machine.disk.mount();
    this.network = network.forNode(this);
    // Messages outlive their sender, so their events have no owner.
    const carry = this.#carry = (delayMs: number, callback: () => void) =>
      scheduler.schedule(wire.delayMs(delayMs), () => {
        machine.current = this;
        callback();
      });
    this.#fetch = simulatedFetch(carry, random, nodes, () => Number(wire.breaks()));
    this.onDeath(() => this.#ended.abort(new ProcessEnded(`${name} has ended`)));
  }

  override enter(event: SimEvent): void {
    this.#machine.current = this;
    super.enter(event);
  }

  override run(callback: () => void): void {
    this.#machine.current = this;
    super.run(callback);
  }

  /** Returns a promise that settles like `promise`, unless the process has exited by then. */
  #whileAlive<T>(promise: Promise<T>): Promise<T> {
    return promise.finally(() => this.isDead ? new Promise(() => {}) : undefined);
  }

  fetch(url: string, init: RequestInit = {}): Promise<Response> {
    if (this.isDead) return new Promise(() => {});
    this.#wire.onRequest?.(url);
    const signal = AbortSignal.any([this.#ended.signal, ...init.signal ? [init.signal] : []]);
    const body = init.body instanceof InstantBlob ? init.body.part : init.body;
    const { bucket } = this.#machine;
    const response = bucket !== undefined && url.startsWith(S3_ENV.AWS_ENDPOINT_URL)
      ? bucket.fetch(this.#carry, url, { ...init, signal })
      : this.#fetch(url, { ...init, body, signal });
    return this.#whileAlive(response);
  }

  async connect({ hostname, port }: Deno.ConnectOptions) {
    const connection = await this.network.dial(`${hostname}:${port}`, DIAL_TIMEOUT_MS);
    return {
      read: (into: Uint8Array) => this.#whileAlive(connection.read(into)),
      write: async (bytes: Uint8Array) => {
        this.#wire.onRequest?.("redis");
        await new Promise<void>((resolve) => this.schedule(this.#wire.delayMs(1), resolve));
        if (this.#wire.breaks()) connection.close();
        await this.#whileAlive(connection.write(this.#wire.rewrite?.(bytes) ?? bytes));
        return bytes.length;
      },
      close: () => connection.close(),
    };
  }
}

/** Replacement for the `Blob` of a request body, because reading a real one takes real time. */
class InstantBlob {
  readonly part: string | Uint8Array<ArrayBuffer>;

  constructor([part]: readonly (string | Uint8Array<ArrayBuffer>)[]) {
    this.part = part;
  }
}

export class Machine {
  readonly deps: MachineDeps;
  readonly disk = new SimDisk();
  /** The process whose event ran last. */
  current!: Process;
  /** The object store, if the route has one. */
  bucket: SimBucket | undefined;

  constructor(deps: MachineDeps) {
    this.deps = deps;
  }

  /** Returns the replacements for `banAmbient`. */
  globals(): Record<string, unknown> {
    const { scheduler, random } = this.deps;
    return {
      ...simulatedGlobals(scheduler, (ms, callback) => this.current.schedule(ms, callback), random),
      ...fileGlobals(() => this.current.disk, random),
      fetch: (url: string, init?: RequestInit) => this.current.fetch(url, init),
      Blob: InstantBlob,
      "crypto.subtle": instantSubtle,
      "Deno.connect": (options: Deno.ConnectOptions) => this.current.connect(options),
      setInterval: (callback: () => void, delayMs: number): TimerHandle => {
        const { current } = this;
        const tick = () => {
          timer = current.schedule(delayMs, tick);
          callback();
        };
        let timer = current.schedule(delayMs, tick);
        return { cancel: () => timer.cancel() };
      },
      clearInterval: (timer: TimerHandle | undefined) => timer?.cancel(),
    };
  }

  exists(path: string): boolean {
    return this.disk.exists(path);
  }

  read(path: string): Uint8Array {
    return this.disk.dump().get(path)!;
  }

  /** Replaces a file durably, or removes it if `bytes` is undefined. */
  write(path: string, bytes: Uint8Array | undefined): void {
    this.disk.remove(path);
    if (bytes !== undefined) {
      const file = this.disk.open(path, { create: true });
      file.writeSync(bytes, 0);
      file.syncSync();
    }
    this.disk.syncDirectorySync("");
  }
}
