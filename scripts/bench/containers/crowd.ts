// A crowd of identical clients. They use raw sockets, so that one process can run thousands.

import { Buffer } from "node:buffer";
import { sleep } from "../../support/wait.ts";
import { KiB } from "./containers.ts";
import { send } from "./transfers.ts";

/** Number of clients that connect at once, which is below a listener's backlog. */
const CONNECTING_MAX = 100;
/** Pause in which the server empties its backlog. An overflow would delay a client by a second. */
const ACCEPTING_MS = 5;
/** Shared buffer for the input that clients discard. */
const SINK = new Uint8Array(256 * KiB);
/** Pattern of the responses that reject a request, or a call of a batch, for lack of memory. */
const REJECTION = /^HTTP\/1.1 503 |max number of clients|"overloaded"[,}]|\[0,0,0,null\]/;

/** Outcome of a request. Any text other than "served" and "rejected" describes a fault. */
export type Verdict = "served" | "rejected" | string;

/** Encodes a Redis command. */
export function encodeCommand(...words: string[]): Buffer {
  const parts = words.map((word) => `$${word.length}\r\n${word}\r\n`);
  return Buffer.from(`*${words.length}\r\n${parts.join("")}`, "latin1");
}

export class Crowd implements Disposable {
  /** Number of bytes that all clients have read. */
  receivedBytes = 0;
  readonly #connections = new Set<Deno.Conn>();

  /** Connects clients, which send `greeting`. Returns a verdict for each that is not served. */
  async join(port: number, count: number, greeting?: Uint8Array): Promise<(Deno.Conn | Verdict)[]> {
    const members: (Deno.Conn | Verdict)[] = [];
    const joinOne = async () => {
      const connection = await Deno.connect({ hostname: "127.0.0.1", port });
      this.#connections.add(connection);
      const verdict = greeting ? await this.exchange(connection, greeting, 1, true) : "served";
      return verdict === "served" ? connection : verdict;
    };
    while (members.length < count) {
      const length = Math.min(CONNECTING_MAX, count - members.length);
      members.push(...await Promise.all(Array.from({ length }, joinOne)));
      if (greeting === undefined) await sleep(ACCEPTING_MS);
    }
    return members;
  }

  /** Sends a request and reads at least `sizeBytes`. A client that is not served disconnects. */
  async exchange(
    connection: Deno.Conn,
    request: Uint8Array,
    sizeBytes: number,
    isGreeting = false,
  ): Promise<Verdict> {
    send(connection, request).catch(() => {});
    const verdict = await this.#receive(connection, sizeBytes, isGreeting).catch(() =>
      "disconnected"
    );
    if (verdict !== "served") connection[Symbol.dispose]();
    return verdict;
  }

  async #receive(connection: Deno.Conn, sizeBytes: number, isGreeting: boolean): Promise<Verdict> {
    const head = Buffer.alloc(KiB);
    let isLast = false;
    for (let receivedBytes = 0; receivedBytes < sizeBytes;) {
      const isHead = receivedBytes < head.length;
      const count = await connection.read(isHead ? head : SINK);
      if (count === null) return "disconnected";
      const text = isHead ? head.toString("latin1", 0, count) : "";
      if (REJECTION.test(text)) return "rejected";
      const error = /^(-[A-Z]+ |HTTP\/1.1 [45]).*/m.exec(text);
      if (error) return error[0];
      isLast ||= text.includes("\r\nconnection: close\r\n");
      receivedBytes += count;
      this.receivedBytes += count;
    }
    // Like an HTTP library, the client obeys that header. The stream of a watch goes on.
    if (isLast && !isGreeting) connection[Symbol.dispose]();
    return "served";
  }

  [Symbol.dispose](): void {
    for (const connection of this.#connections) connection[Symbol.dispose]();
  }
}
