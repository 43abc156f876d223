// A `fetch` that calls the nodes' HTTP handlers. Connections are already open, and each request has
// its own. Its bytes take a short random time, or the path between two sites (`geography.ts`).

import { NO_BYTES } from "../../../src/base/bytes.ts";
import type { Incarnation } from "./clock.ts";
import type { SimNetwork } from "./network.ts";
import type { SeededRandom } from "./random.ts";
import type { Schedule } from "./runtime.ts";
import type { SimNode } from "./sim_node.ts";

/** Size of a request line or status line, with its headers. */
const HEAD_BYTES = 200;
/** Interval at which bytes that a blackhole has swallowed are sent again. */
const RETRANSMIT_MS = 200;

/** One direction of a request's connection. It keeps the order of its writes. */
interface Channel {
  /** Sends `bytes`, which `arrive` in one or more pieces. `proceed` requests the next write. */
  send(bytes: Uint8Array, arrive: (piece: Uint8Array) => void, proceed?: () => void): void;
  /** Discards the bytes that have not left yet. */
  drop(): void;
}

interface Path {
  readonly up: Channel;
  readonly down: Channel;
  /** Whether the node gets a request before all of its body has arrived. */
  readonly isNarrow: boolean;
  /** Whether a refusal takes time to return, and a machine that loses its power sends nothing. */
  readonly isRemote: boolean;
}

/**
 * Returns a `fetch` for a client that the network's faults do not affect.
 *
 * @param lossChance returns the probability that a connection breaks before a chunk of a response
 * @param findDelayMs returns the one-way delay to a node. By default, every node is local.
 */
export function simulatedFetch(
  schedule: Schedule,
  random: SeededRandom,
  nodes: readonly SimNode[],
  lossChance: () => number,
  findDelayMs: (host: string) => number = () => 0,
): typeof fetch {
  const findPath = (host: string): Path => {
    const delayMs = findDelayMs(host);
    const channel: Channel = {
      send: (bytes, arrive, proceed) =>
        void schedule(0.1 + random.float(), () => {
          if (delayMs === 0) arrive(bytes);
          else schedule(delayMs, () => arrive(bytes));
          proceed?.();
        }),
      drop() {},
    };
    return { up: channel, down: channel, isNarrow: false, isRemote: false };
  };
  return createFetch(nodes, findPath, () => random.chance(lossChance()));
}

/** Returns a `fetch` for the process `client`, subject to the delays and faults of `network`. */
export function createSiteFetch(
  network: SimNetwork,
  client: Incarnation,
  nodes: readonly SimNode[],
): typeof fetch {
  const open = (host: string, isUp: boolean): Channel => {
    const link = network.link(client.name, host);
    const [from, to] = isUp ? [client.name, host] : [host, client.name];
    const bottleneck = network.geography.findBottleneck(from, to);
    const delayMs = network.delayMs(link);
    const arrivals: (() => void)[] = [];
    const deliver = () => {
      const isLost = isUp ? link.forwardBlocked || network.isOff(host) : link.backwardBlocked;
      if (arrivals.length === 0) return;
      if (isLost) client.schedule(RETRANSMIT_MS, deliver);
      else arrivals.shift()!();
    };
    const channel: Channel = {
      send(bytes, arrive, proceed) {
        const onSegment = (start: number, end: number) => {
          arrivals.push(() => arrive(bytes.subarray(start, end)));
          client.schedule(delayMs, deliver);
          if (end >= bytes.length) proceed?.();
        };
        if (bottleneck === undefined) onSegment(0, bytes.length);
        else bottleneck.send(channel, bytes.length, onSegment);
      },
      drop: () => bottleneck?.drop(channel),
    };
    return channel;
  };
  const findPath = (host: string): Path => ({
    up: open(host, true),
    down: open(host, false),
    isNarrow: network.geography.findBottleneck(client.name, host) !== undefined,
    isRemote: true,
  });
  return createFetch(nodes, findPath, () => false);
}

function createFetch(
  nodes: readonly SimNode[],
  findPath: (host: string) => Path,
  isLost: () => boolean,
): typeof fetch {
  return (input, init = {}) =>
    new Promise((resolve, reject) => {
      const url = new URL(String(input));
      const node = nodes.find(({ config }) => config.http.startsWith(`${url.hostname}:`)) ??
        nodes.find(({ name }) => name === url.hostname);
      const path = findPath(node?.name ?? url.hostname);
      new Exchange(path, isLost, resolve, reject).start(node, url, init);
    });
}

const HEAD = new Uint8Array(HEAD_BYTES);

/** One request and its response. */
class Exchange {
  readonly #path: Path;
  readonly #isLost: () => boolean;
  readonly #resolve: (response: Response) => void;
  readonly #reject: (reason: unknown) => void;
  /** The body of the response at the client, once its head has arrived. */
  #stream: ReadableStreamDefaultController<Uint8Array> | undefined;
  /** Whether the client has its result. */
  #isOver = false;
  /** Notifies the node that the client has disconnected. */
  #hangUp = (): void => {};

  constructor(
    path: Path,
    isLost: () => boolean,
    resolve: (response: Response) => void,
    reject: (reason: unknown) => void,
  ) {
    this.#path = path;
    this.#isLost = isLost;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  start(node: SimNode | undefined, url: URL, { method, signal, ...init }: RequestInit): void {
    const body = typeof init.body === "string"
      ? new TextEncoder().encode(init.body)
      : init.body as Uint8Array<ArrayBuffer> | undefined;
    const headers = new Headers(init.headers);
    if (body !== undefined) headers.set("content-length", String(body.length));
    if (signal?.aborted) return this.#fail(signal.reason);
    signal?.addEventListener("abort", () => this.#fail(signal.reason));
    const { up, isNarrow } = this.#path;
    let upload: ReadableStreamDefaultController<Uint8Array> | undefined;
    const streamed = isNarrow && body?.length
      ? new ReadableStream<Uint8Array>({
        start: (controller) => void (upload = controller),
        cancel: () => void (upload = undefined),
      })
      : undefined;
    const endUpload = () => upload = void upload?.error(new TypeError("connection closed"));
    let server: Incarnation | undefined;
    // The request arrives even if its sender has aborted it in the meantime.
    up.send(HEAD, () => {
      const target = `http://localhost${url.pathname}${url.search}`;
      server = this.#serve(node, target, { method, headers, body: streamed ?? body }, endUpload);
    });
    if (streamed === undefined) return;
    let leftBytes = body!.length;
    up.send(body!, (piece) =>
      server?.run(() => {
        upload?.enqueue(piece.slice());
        if ((leftBytes -= piece.length) === 0) upload = void upload?.close();
      }));
  }

  /** Passes the request to the node. Returns the node's process, unless that refuses it. */
  #serve(
    node: SimNode | undefined,
    target: string,
    init: RequestInit,
    endUpload: () => void,
  ): Incarnation | undefined {
    const { down, isRemote } = this.#path;
    const process = node?.process;
    const handler = process?.handler;
    if (process === undefined || handler === undefined || node!.refusesFetches) {
      const refuse = () => this.#fail(new TypeError("client error (Connect): connection refused"));
      return void (isRemote ? down.send(NO_BYTES, refuse) : refuse());
    }
    const { incarnation } = process;
    const gone = new AbortController();
    let reader: ReadableStreamDefaultReader<Uint8Array> | undefined;
    this.#hangUp = () =>
      incarnation.run(() => {
        down.drop();
        endUpload();
        gone.abort();
        reader?.cancel().catch(() => {});
      });
    incarnation.onDeath((isSilent) => {
      if (!this.#isOver && !(isSilent && isRemote)) down.send(NO_BYTES, this.#reset);
    });
    process.fetchResets.push(this.#reset);
    const request = new Request(target, { ...init, signal: gone.signal });
    incarnation.run(async () => {
      const response = await handler(request);
      reader = response.body?.getReader();
      down.send(HEAD, () => this.#receive(response), () => this.#pump(incarnation, reader));
    });
    return incarnation;
  }

  #receive(response: Response): void {
    if (this.#isOver) return this.#hangUp();
    if (this.#isLost()) return this.#reset();
    if (response.body === null) return void (this.#isOver = true, this.#resolve(response));
    const carried = new ReadableStream<Uint8Array>({
      start: (controller) => void (this.#stream = controller),
      cancel: () => this.#leave(),
    });
    this.#resolve(new Response(carried, response));
  }

  /** Sends the next chunk of the response. */
  #pump(server: Incarnation, reader: ReadableStreamDefaultReader<Uint8Array> | undefined): void {
    const { down } = this.#path;
    if (this.#isOver || reader === undefined) return;
    server.run(() =>
      void reader.read().then(({ value }) => {
        if (value === undefined) return down.send(NO_BYTES, this.#end);
        // Copy the chunk, because the node may reuse its buffer.
        down.send(value.slice(), this.#take, () => this.#pump(server, reader));
      }, () => down.send(NO_BYTES, this.#reset))
    );
  }

  readonly #take = (piece: Uint8Array): void => {
    if (this.#isOver) return;
    if (this.#isLost()) this.#reset();
    else this.#stream!.enqueue(piece);
  };

  readonly #end = (): void => {
    if (!this.#isOver) this.#stream!.close();
    this.#isOver = true;
  };

  readonly #reset = (): void => this.#fail(new TypeError("connection reset"));

  #fail(reason: unknown): void {
    if (this.#isOver) return;
    this.#leave();
    if (this.#stream === undefined) this.#reject(reason);
    else this.#stream.error(reason);
  }

  /** Closes the connection. As with TCP, what the client has written still crosses first. */
  #leave(): void {
    this.#isOver = true;
    this.#path.up.send(NO_BYTES, () => this.#hangUp());
  }
}
