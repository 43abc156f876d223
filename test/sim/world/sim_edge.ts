// A simulated machine that runs the production edge proxy: a disk that survives restarts, a clock,
// and an HTTP client on the simulated network.

import type { EdgeConfig, EdgePlatform } from "../../../src/edge/config.ts";
import { runEdge, type RunningEdge } from "../../../src/edge/run.ts";
import {
  type HttpHandler,
  type HttpPool,
  type Log,
  NotSentError,
  type OutboundRequest,
} from "../../../src/platform/ports.ts";
import { Incarnation, SimClock } from "./clock.ts";
import { SimDigest } from "./digest.ts";
import { SimDisk } from "./disk.ts";
import { createSiteFetch } from "./fetch.ts";
import type { SimHost, SimNode } from "./sim_node.ts";

/** Exceptions that no input and no fault justifies. A failed `fetch` is a plain error here. */
const BUG =
  /(?:Type|Range|Reference|Assertion|Syntax)Error|Cannot read properties|is not (?:a function|iterable)/;
const NEVER = new Promise<never>(() => {});

interface EdgeProcess {
  readonly incarnation: Incarnation;
  readonly clock: SimClock;
  /** Rejects when the process ends. */
  readonly ended: Promise<never>;
  handler?: HttpHandler;
  running?: RunningEdge;
}

/** Something between the proxy and home. `send` passes the request on, each time that it is called. */
export type Gateway = (
  send: () => Promise<Response>,
  request: Pick<OutboundRequest, "method" | "headers" | "body"> & { readonly url: URL },
) => Promise<Response>;

export type EdgeHost =
  & Pick<SimHost, "scheduler" | "network" | "random" | "trace" | "syncDelayMsMean">
  & {
    readonly nodes: readonly SimNode[];
    onBug(description: string): void;
  };

export class SimEdge {
  config: EdgeConfig;
  readonly disk: SimDisk;
  /** The disk of `config.outbox`. */
  outboxDisk: SimDisk;
  /** The fields of every line that the proxy has logged. */
  readonly logged: Record<string, unknown>[] = [];
  /**
   * The node that each host name of `config.upstreams` leads to, if it is not the node of that
   * name.
   */
  readonly aliases = new Map<string, string>();
  /** Callback for each request to home. A response that it returns takes the place of home's. */
  intercept: (url: URL, request: { method: string; headers: Headers }) => Response | void =
    () => {};
  gateway: Gateway | undefined;
  readonly #host: EdgeHost;
  readonly #fetch: typeof fetch;
  /** The requests to home whose responses have not ended. */
  readonly #requests = new Map<AbortController, URL>();
  #process: EdgeProcess | undefined;
  #processCount = 0;
  #wallOffsetMs = 0;

  constructor(host: EdgeHost, config: EdgeConfig) {
    this.#host = host;
    this.config = config;
    this.disk = this.createDisk("disk");
    this.outboxDisk = this.createDisk("outbox");
    // The machine's connections outlive its processes for long enough to be reset.
    this.#fetch = createSiteFetch(
      host.network,
      new Incarnation(host.scheduler, config.name),
      host.nodes,
    );
  }

  createDisk(label: string): SimDisk {
    const { scheduler, syncDelayMsMean } = this.#host;
    const random = this.#host.random.stream(`${label}/${this.config.name}`);
    return new SimDisk({
      schedule: (delayMs, callback) => void this.#process?.incarnation.schedule(delayMs, callback),
      nowMs: () => scheduler.nowMs,
      syncDelayMs: () => 0.05 + random.between(0, 2 * syncDelayMsMean),
    });
  }

  /** The clock of the running process. */
  get clock(): SimClock | undefined {
    return this.#process?.clock;
  }

  start(): void {
    if (this.#process !== undefined) return;
    const { scheduler, network, random, onBug } = this.#host;
    const { name } = this.config;
    const stream = random.stream(`${name}/${++this.#processCount}`);
    const incarnation = new Incarnation(scheduler, name);
    const clock = new SimClock(incarnation, stream.stream("turns"));
    clock.wallOffsetMs = this.#wallOffsetMs;
    const ended = new Promise<never>((_, reject) =>
      incarnation.onDeath(() => reject(new TypeError("connection reset")))
    );
    ended.catch(() => {});
    const process: EdgeProcess = this.#process = { incarnation, clock, ended };
    incarnation.onUncaught = (cause) => incarnation.isDead || onBug(`uncaught ${cause}`);
    const outboxDisk = this.outboxDisk.mount();
    const platform: EdgePlatform = {
      clock,
      random: stream,
      disk: this.disk.mount(),
      openDisk: () => outboxDisk,
      clients: network.forNode(incarnation),
      digest: new SimDigest(),
      log: this.#createLog(incarnation, {}),
      httpClient: { openPool: () => this.#openPool(incarnation) },
      http: {
        listen: (address, handler) => {
          process.handler = handler;
          return Promise.resolve({
            address,
            shutdown: () => Promise.resolve(process.handler = undefined),
          });
        },
      },
    };
    incarnation.run(() =>
      void runEdge(this.config, platform).then(
        (running) => process.running = running,
        (cause) => incarnation.isDead || onBug(`cannot start: ${cause?.stack ?? cause}`),
      )
    );
  }

  /** Kills the process like SIGKILL. The page cache survives. */
  crash(): void {
    this.#process?.incarnation.kill();
    this.#process = undefined;
    this.reset();
    this.disk.crashProcess();
    this.outboxDisk.crashProcess();
  }

  /** Cuts the power. A random part of the unsynced data survives. */
  powerCut(): void {
    this.crash();
    this.disk.powerCut(this.#host.random.stream(`power/${this.#processCount}`));
    this.outboxDisk.powerCut(this.#host.random.stream(`outbox-power/${this.#processCount}`));
  }

  async stop(): Promise<void> {
    await this.#process?.running?.stop();
    this.crash();
  }

  /** Resets the connections to home, or those of the requests that `selects` accepts. */
  reset(selects: (url: URL) => boolean = () => true): void {
    for (const [request, url] of this.#requests) {
      if (selects(url)) request.abort(new Error("connection reset"));
    }
  }

  jumpWall(offsetMs: number): void {
    this.#wallOffsetMs = offsetMs;
    if (this.#process !== undefined) this.#process.clock.wallOffsetMs = offsetMs;
  }

  /** The `fetch` of a program beside the proxy. */
  readonly fetch: typeof fetch = async (input, init = {}) => {
    const process = this.#process;
    if (process?.handler === undefined) {
      throw new TypeError("client error (Connect): connection refused");
    }
    const body = typeof init.body === "string" ? new TextEncoder().encode(init.body) : init.body;
    const headers = new Headers(init.headers);
    if (body instanceof Uint8Array) headers.set("content-length", String(body.length));
    const request = new Request(new URL(String(input), "http://localhost"), {
      ...init,
      headers,
      body,
    });
    const response = await Promise.race([process.handler(request), process.ended]);
    if (response.body === null) return response;
    const reader = response.body.getReader();
    const carried = new ReadableStream<Uint8Array>(
      {
        start: (controller) =>
          init.signal?.addEventListener("abort", () => {
            controller.error(init.signal!.reason);
            reader.cancel().catch(() => {});
          }),
        async pull(controller) {
          const { done, value } = await Promise.race([reader.read(), process.ended]);
          if (done) controller.close();
          else controller.enqueue(value);
        },
        cancel: () => reader.cancel(),
      },
      { highWaterMark: 0 },
    );
    return new Response(carried, response);
  };

  #openPool(incarnation: Incarnation): HttpPool {
    let isClosed = false;
    return {
      close: () => void (isClosed = true),
      send: async (target, { method, headers, body, signal }) => {
        if (incarnation.isDead) return NEVER;
        if (isClosed) this.#host.onBug("a request was sent through a closed pool");
        const url = new URL(target);
        const intercepted = this.intercept(url, { method, headers });
        if (intercepted) return intercepted;
        url.hostname = this.aliases.get(url.hostname) ?? url.hostname;
        const request = new AbortController();
        this.#requests.set(request, url);
        const init = { method, headers, body, signal: AbortSignal.any([signal, request.signal]) };
        const end = () => void this.#requests.delete(request);
        init.signal.addEventListener("abort", end);
        try {
          const send = () => this.#fetch(url, init);
          const response = await (this.gateway?.(send, { url, method, headers, body }) ?? send());
          if (response.body === null) return (end(), response);
          return new Response(
            response.body.pipeThrough(new TransformStream({ flush: end })),
            response,
          );
        } catch (error) {
          end();
          if (incarnation.isDead) return NEVER;
          const { message } = error as Error;
          throw signal.aborted
            ? signal.reason
            : new (message.includes("(Connect)") ? NotSentError : Error)(message);
        }
      },
    };
  }

  #createLog(incarnation: Incarnation, fields: Record<string, unknown>): Log {
    const { scheduler, trace, onBug } = this.#host;
    return {
      log: (level, message, more) => {
        if (incarnation.isDead) return;
        const all = { ...fields, ...more };
        this.logged.push(all);
        if (BUG.test(`${all.error} ${all.reason}`)) onBug(`${message}: ${JSON.stringify(all)}`);
        trace.note(
          scheduler.nowMs,
          this.config.name,
          `${level}: ${message} ${JSON.stringify(all)}`,
        );
      },
      with: (more) => this.#createLog(incarnation, { ...fields, ...more }),
    };
  }
}
