// A cluster of one size, on which `bench growth` measures what its inputs cost.

import { fileURLToPath } from "node:url";
import { TestCluster } from "../../support/cluster.ts";
import { encodeRequests, send, type Words } from "../stalls/redis_client.ts";
import { expand } from "../stalls/redis_inputs.ts";
import { BASE_SIZES, FIXTURES, REDIS_LISTENERS, type Sizes } from "./axes.ts";
import type { Cost } from "./complexity.ts";
import { type Input, isConsuming, REQUEST_SIZE } from "./inputs.ts";

const PROBED_NODE = fileURLToPath(new URL("probed_node.ts", import.meta.url));
const LOAD_BATCH_SIZE = 5000;
const READY_MS_MAX = 180_000;
const ENDLESS_RESPONSE = /watch|events|changes/;

export interface Sample extends Cost {
  /** The first error among the responses. */
  readonly error: string | undefined;
}

/** Returns the CPU time of a process's main thread. Other sources count only whole ticks. */
function readCpuUs(pid: number): number {
  return parseInt(Deno.readTextFileSync(`/proc/${pid}/schedstat`)) / 1000;
}

export class Subject implements AsyncDisposable {
  readonly #cluster: TestCluster;
  readonly #sizes: Sizes;
  readonly #stack = new AsyncDisposableStack();
  readonly #probes: Deno.UnixConn[] = [];
  readonly #loaded = new Set<string>();
  /** Number of requests so far. It makes each name other members than the last. */
  #sentCount = 0;

  /** Starts the cluster. It is usable once `open` has resolved. */
  constructor(sizes: Sizes, nodes: number) {
    const options = { nodes, partitions: sizes.partitions, redis: true, main: [PROBED_NODE] };
    this.#cluster = this.#stack.use(TestCluster.start(options));
    this.#sizes = sizes;
  }

  get #port(): number {
    return this.#cluster.nodes[0].redis.plain;
  }

  get #url(): string {
    return `http://${this.#cluster.nodes[0].http}`;
  }

  async open(): Promise<void> {
    await this.#cluster.ready(READY_MS_MAX);
    for (const { dataDir } of this.#cluster.nodes) {
      const probe = await Deno.connect({ transport: "unix", path: `${dataDir}.probe` });
      this.#probes.push(this.#stack.use(probe));
    }
    await this.#require([["CONFIG", "SET", "notify-keyspace-events", "KEA"]]);
    for (let i = 0; i < this.#sizes.listeners; i++) await this.#addListeners(i);
  }

  /** Adds one listener of each kind, for keys and channels that no input uses. */
  async #addListeners(number: number): Promise<void> {
    for (const template of REDIS_LISTENERS) {
      const listener = await Deno.connect({ hostname: "127.0.0.1", port: this.#port });
      const requests = expand(template.replaceAll("%", `${number}`), 1);
      await this.#stack.use(listener).write(encodeRequests(requests));
    }
    const { body } = await fetch(`${this.#url}/watch?prefix=idle${number}:`);
    this.#stack.defer(() => body!.cancel());
  }

  async #require(requests: readonly Words[]): Promise<void> {
    const { error } = await send(this.#port, requests);
    if (error !== undefined) throw new Error(`Cannot run ${requests[0][0]}: ${error}`);
  }

  /** Removes the output of earlier inputs, and loads the fixtures that are missing. */
  async prepare(): Promise<void> {
    await this.#require([["DEL", "out"]]);
    for (const [name, listSteps] of Object.entries(FIXTURES)) {
      if (this.#loaded.has(name)) continue;
      await this.#require([["DEL", `@${name}`]]);
      for (const [template, count] of listSteps(this.#sizes)) {
        const named = template.replaceAll("@", `@${name}`);
        for (let offset = 0; offset < count; offset += LOAD_BATCH_SIZE) {
          await this.#require(expand(named, Math.min(LOAD_BATCH_SIZE, count - offset), offset));
        }
      }
      this.#loaded.add(name);
    }
  }

  /** Sends an input `count` times, and returns the cost of one. */
  async sample(input: Input, count: number): Promise<Sample> {
    const before = await this.#readProbes();
    const error = await (input.http ? this.#request(input, count) : this.#command(input, count));
    const after = await this.#readProbes();
    if (isConsuming(input)) {
      const lost = input.label.startsWith("flush") ? [...this.#loaded] : input.fixtures;
      for (const name of lost) this.#loaded.delete(name);
    }
    return {
      cpuUs: (after.cpuUs - before.cpuUs) / count,
      loggedBytes: (after.loggedBytes - before.loggedBytes) / count,
      error,
    };
  }

  async #command({ label }: Input, count: number): Promise<string | undefined> {
    const nextOffset = () => REQUEST_SIZE * this.#sentCount++ % BASE_SIZES.members;
    const requests = Array.from({ length: count }, () => expand(label, REQUEST_SIZE, nextOffset()));
    return (await send(this.#port, requests.flat())).error;
  }

  async #request({ http }: Input, count: number): Promise<string | undefined> {
    const { method, target, body, headers } = http!;
    let error: string | undefined;
    for (let i = 0; i < count; i++) {
      const response = await fetch(`${this.#url}${target}`, {
        method,
        body: body?.(REQUEST_SIZE),
        headers: { "content-type": "application/json", "pontoon-timeout-ms": "60000", ...headers },
      });
      if (!response.ok) error ??= `${response.status}`;
      if (ENDLESS_RESPONSE.test(target)) await response.body?.cancel();
      else await response.body?.pipeTo(new WritableStream());
    }
    return error;
  }

  async #readProbes(): Promise<Cost> {
    let loggedBytes = 0;
    for (const probe of this.#probes) {
      const numbers = new Float64Array(1);
      await probe.write(Uint8Array.of(0));
      if (await probe.read(new Uint8Array(numbers.buffer)) === null) {
        throw new Error("Cannot measure: a node has died");
      }
      loggedBytes += numbers[0];
    }
    const cpuUs = this.#cluster.nodes.reduce(
      (sum, { process }) => sum + readCpuUs(process!.pid),
      0,
    );
    return { cpuUs, loggedBytes };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#stack.disposeAsync();
  }
}
