// Simulates the sockets of the SDK's streaming `POST /calls`: the client side of `node:net`, and an
// HTTP/1.1 server in front of each node's handler. Both use the simulated network, which delays
// and splits their bytes. The server also cuts and stalls responses, as a proxy might.

import { bytesFromLatin1, latin1FromBytes } from "../../../../src/base/bytes.ts";
import type { Connection, Network } from "../../../../src/platform/ports.ts";
import type { SimNetwork } from "../../world/network.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimNode } from "../../world/sim_node.ts";

const DIAL_TIMEOUT_MS = 1000;
const READ_SIZE_BYTES = 4096;
/** Number of queued writes at which a socket signals backpressure. */
const WRITES_QUEUED_MAX = 2;
/** Durations of a stall: harmless, slow enough to start a probe, and longer than any call. */
const STALLS_MS = [20, 300, 3000];

type SimProcess = NonNullable<SimNode["process"]>;

async function* readChunks(connection: Connection): AsyncGenerator<Uint8Array, void> {
  const buffer = new Uint8Array(READ_SIZE_BYTES);
  for (let length; (length = await connection.read(buffer)) !== null;) {
    yield buffer.slice(0, length);
  }
}

/** The part of `net.Socket` that the SDK uses. */
class ClientSocket {
  readonly #listeners: [event: string, listener: (value?: unknown) => void][] = [];
  readonly #connection: Promise<Connection>;
  #written: Promise<void> = Promise.resolve();
  #queuedCount = 0;
  #isFull = false;
  #isClosed = false;

  constructor(connection: Promise<Connection>) {
    this.#connection = connection;
    this.#read().then(() => this.destroy(), (error) => this.destroy(error));
  }

  ref(): void {}
  unref(): void {}
  setNoDelay(): void {}

  on(event: string, listener: (value?: unknown) => void): void {
    this.#listeners.push([event, listener]);
  }

  #emit(event: string, value?: unknown): void {
    for (const [name, listener] of this.#listeners) if (name === event) listener(value);
  }

  async #read(): Promise<void> {
    for await (const bytes of readChunks(await this.#connection)) {
      if (!this.#isClosed) this.#emit("data", bytes);
    }
  }

  write(bytes: Uint8Array): boolean {
    this.#written = this.#written.then(async () => {
      await (await this.#connection).write(bytes);
      if (--this.#queuedCount > 0 || !this.#isFull || this.#isClosed) return;
      this.#isFull = false;
      this.#emit("drain");
    }).catch((error) => this.destroy(error));
    this.#isFull = ++this.#queuedCount >= WRITES_QUEUED_MAX;
    return !this.#isFull;
  }

  destroy(error?: unknown): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#connection.then((connection) => connection.close(), () => {});
    queueMicrotask(() => {
      if (error !== undefined) this.#emit("error", error);
      this.#emit("close");
    });
  }
}

/** Splits a request into its head and then the chunks of its body (RFC 9112 §7.1). */
async function* readRequestParts(connection: Connection): AsyncGenerator<string, void> {
  let text = "";
  let hasHead = false;
  for await (const bytes of readChunks(connection)) {
    text += latin1FromBytes(bytes);
    for (let end; (end = text.indexOf(hasHead ? "\r\n" : "\r\n\r\n")) >= 0; hasHead = true) {
      const length = hasHead ? Number(`0x${text.slice(0, end)}`) : 0;
      if (text.length < end + length + 4) break;
      if (!text.startsWith("\r\n", end + 2 + length)) throw new SyntaxError(`Bad chunk: ${text}`);
      yield hasHead ? text.slice(end + 2, end + 2 + length) : text.slice(0, end);
      text = text.slice(end + length + 4);
    }
  }
}

export class Sockets {
  readonly #network: SimNetwork;
  readonly #nodes: readonly SimNode[];
  readonly #random: SeededRandom;
  readonly #lossChance: () => number;
  readonly #served = new WeakSet<SimProcess>();

  /** @param lossChance returns the probability of a cut or a stall before a chunk of a response */
  constructor(
    network: SimNetwork,
    nodes: readonly SimNode[],
    random: SeededRandom,
    lossChance: () => number,
  ) {
    this.#network = network;
    this.#nodes = nodes;
    this.#random = random;
    this.#lossChance = lossChance;
  }

  /** Returns the replacements for `banAmbient` that make the SDK stream over `client`. */
  globals(client: Network, lazyFetch: typeof fetch): Record<string, unknown> {
    const { getBuiltinModule } = process;
    const connect = ({ host, port }: { host: string; port: number }) => {
      this.#listen(host, port);
      return new ClientSocket(client.dial(`${host}:${port}`, DIAL_TIMEOUT_MS));
    };
    return {
      // The SDK recognizes the runtime's own `fetch` by this call in its source.
      fetch: (...[input, init]: Parameters<typeof fetch>) =>
        lazyFetch(input, { ...init, body: (init?.body as InstantBlob | undefined)?.part }),
      Blob: InstantBlob,
      "process.getBuiltinModule": (name: string) =>
        name === "net" ? { connect } : getBuiltinModule(name),
      // The proxy settings of the real machine would disable streams.
      "process.env": {},
    };
  }

  /** Starts the server of a node's current process, unless it is running. */
  #listen(name: string, port: number): void {
    const process = this.#nodes.find((node) => node.name === name)?.process;
    if (process?.handler === undefined || this.#served.has(process)) return;
    this.#served.add(process);
    this.#network.forNode(process.incarnation).listen(`${name}:${port}`, (connection) => {
      this.#serve(process, connection).catch((error) => {
        if (error instanceof SyntaxError) throw error;
      }).finally(() => connection.close());
    });
  }

  async #serve(process: SimProcess, connection: Connection): Promise<void> {
    const parts = readRequestParts(connection);
    const { value: head } = await parts.next();
    if (head === undefined || process.handler === undefined) return;
    const [first, ...fields] = head.split("\r\n");
    const [method, path] = first.split(" ");
    const headers = new Headers(
      fields.map((field) => field.split(/: (.*)/, 2) as [string, string]),
    );
    headers.delete("host");
    const gone = new AbortController();
    const body = new ReadableStream<Uint8Array>({
      pull: async (controller) => {
        const { value } = await parts.next().catch((error) => {
          // A malformed chunk is a bug of the SDK, so it becomes an unhandled rejection.
          if (error instanceof SyntaxError) Promise.reject(error);
          return { value: undefined };
        });
        if (value !== undefined) return controller.enqueue(bytesFromLatin1(value));
        controller.error(new Error("connection closed"));
        process.incarnation.run(() => gone.abort());
      },
    });
    const init = { method, headers, body, signal: gone.signal };
    const response = await process.handler(new Request(`http://localhost${path}`, init));
    const reader = response.body!.getReader();
    gone.signal.addEventListener("abort", () => void reader.cancel().catch(() => {}));
    const write = (text: string) => connection.write(bytesFromLatin1(text));
    try {
      await write(`HTTP/1.1 ${response.status} \r\ntransfer-encoding: chunked\r\n\r\n`);
      for (let isLast = false; !isLast;) {
        const { done, value = new Uint8Array() } = await reader.read();
        const chunk = `${value.length.toString(16)}\r\n${latin1FromBytes(value)}\r\n`;
        const isFaulty = this.#random.chance(this.#lossChance());
        const at = isFaulty ? this.#random.int(chunk.length) : chunk.length;
        if (at > 0) await write(chunk.slice(0, at));
        if (isFaulty && this.#random.chance(0.5)) return;
        if (isFaulty) {
          const stallMs = this.#random.pick(STALLS_MS);
          await new Promise<void>((resolve) => process.incarnation.schedule(stallMs, resolve));
          await write(chunk.slice(at));
        }
        isLast = done;
      }
    } finally {
      process.incarnation.run(() => gone.abort());
    }
  }
}

/** Replacement for the `Blob` of a request body, because reading a real one takes real time. */
class InstantBlob {
  readonly part: string | Uint8Array<ArrayBuffer>;

  constructor([part]: readonly (string | Uint8Array<ArrayBuffer>)[]) {
    this.part = part;
  }
}
