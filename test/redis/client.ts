// Minimal RESP client for tests. It works over any connection and never retries or rewrites
// requests.

import { bytesFromLatin1, latin1FromBytes, utf8Bytes } from "../../src/base/bytes.ts";
import type { Connection } from "../../src/platform/ports.ts";
import {
  type ParsedReply,
  Push,
  ReplyParser,
  ServerError,
} from "../../src/redis_data/resp/reply_parser.ts";

export function encodeRequest(words: readonly (string | number | Uint8Array)[]): string {
  const texts = words.map((word) =>
    latin1FromBytes(word instanceof Uint8Array ? word : utf8Bytes(String(word)))
  );
  return `*${texts.length}\r\n${texts.map((text) => `$${text.length}\r\n${text}\r\n`).join("")}`;
}

interface Waiter {
  resolve(reply: ParsedReply): void;
  reject(error: Error): void;
}

/**
 * Client that returns replies as {@linkcode ReplyParser} parses them and rejects on error replies.
 */
export class TestClient {
  readonly #connection: Connection;
  readonly #waiters: Waiter[] = [];
  /** Replies that arrived before the test waited for them. */
  readonly #early: ParsedReply[] = [];
  readonly #parser = new ReplyParser();
  #writing: Promise<void> = Promise.resolve();
  readonly pushes: (readonly ParsedReply[])[] = [];
  /** Observer of all replies and push messages, in the order of their arrival. */
  onMessage: ((message: ParsedReply) => void) | undefined;
  /** Resolves when the server has closed the connection. */
  readonly closed: Promise<void>;

  constructor(connection: Connection) {
    this.#connection = connection;
    this.closed = this.#read();
  }

  async #read(): Promise<void> {
    const buffer = new Uint8Array(64 * 1024);
    try {
      for (;;) {
        const count = await this.#connection.read(buffer);
        if (count === null) break;
        for (const reply of this.#parser.take(buffer.subarray(0, count))) this.#take(reply);
      }
    } catch {
      // A read error is treated like a closed connection.
    }
    for (const waiter of this.#waiters.splice(0)) waiter.reject(new Error("connection closed"));
  }

  #take(reply: ParsedReply): void {
    this.onMessage?.(reply);
    if (reply instanceof Push) return void this.pushes.push(reply.items);
    const waiter = this.#waiters.shift();
    if (waiter === undefined) this.#early.push(reply);
    else if (reply instanceof ServerError) waiter.reject(reply);
    else waiter.resolve(reply);
  }

  /** Sends raw bytes, given as one character per byte. */
  send(text: string): void {
    this.#writing = this.#writing.then(() => this.#connection.write(bytesFromLatin1(text)))
      .catch(() => {});
  }

  /** Returns the next reply that no caller is waiting for yet. */
  reply(): Promise<ParsedReply> {
    const early = this.#early.shift();
    if (early !== undefined) {
      return early instanceof ServerError ? Promise.reject(early) : Promise.resolve(early);
    }
    const reply = new Promise<ParsedReply>((resolve, reject) =>
      this.#waiters.push({ resolve, reject })
    );
    reply.catch(() => {}); // The caller may await it later.
    return reply;
  }

  call(...words: (string | number | Uint8Array)[]): Promise<ParsedReply> {
    const reply = this.reply();
    this.send(encodeRequest(words));
    return reply;
  }

  /** Sends all requests in one write. Error replies are returned, not thrown. */
  pipeline(requests: readonly (readonly (string | number)[])[]): Promise<ParsedReply[]> {
    const replies = requests.map(() => this.reply().catch((error): ParsedReply => error));
    this.send(requests.map(encodeRequest).join(""));
    return Promise.all(replies);
  }

  close(): void {
    this.#connection.close();
  }
}

/** Pipelines space-separated commands and returns the replies, with errors as strings. */
export async function replies(client: TestClient, ...lines: string[]): Promise<unknown[]> {
  const all = await client.pipeline(lines.map((line) => line.split(" ")));
  return all.map((reply) => reply instanceof ServerError ? reply.message : reply);
}
