// Sends pipelines of SET and GET to a node's Redis port, and verifies every value that it reads.

import { Buffer } from "node:buffer";
import { sleep } from "../../support/wait.ts";
import type { Dataset } from "./dataset.ts";
import { DEPTH, type Lane } from "./workload.ts";

/** Upper bound on the size of a request or a reply, apart from its value. */
const FRAMING_BYTES = 512;
const RETRY_MS = 50;
/** Time for which a node may keep rejecting an operation before the benchmark fails. */
const REJECTED_MS_MAX = 120_000;

export class RedisLane implements Lane {
  readonly #connection: Deno.TcpConn;
  readonly #data: Dataset;
  /** Holds a pipeline, and then its replies. */
  readonly #buffer: Buffer;
  #lastError = "";

  private constructor(connection: Deno.TcpConn, data: Dataset) {
    this.#connection = connection;
    this.#data = data;
    this.#buffer = Buffer.alloc(DEPTH * (data.valueBytes + FRAMING_BYTES));
  }

  static async open(port: number, data: Dataset): Promise<RedisLane> {
    const connection = await Deno.connect({ hostname: "127.0.0.1", port });
    connection.setNoDelay(true);
    return new RedisLane(connection, data);
  }

  put(numbers: readonly number[]): Promise<number> {
    const data = this.#data;
    return this.#retry(numbers, (n, at) => {
      const key = data.formatKey(n);
      const head = `*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${data.valueBytes}\r\n`;
      at = data.writeValue(n, this.#buffer, at + this.#buffer.write(head, at, "latin1"));
      return this.#buffer.writeUInt16BE(0x0d0a, at);
    });
  }

  get(numbers: readonly number[]): Promise<number> {
    return this.#retry(numbers, (n, at) => {
      const key = this.#data.formatKey(n);
      return at +
        this.#buffer.write(`*2\r\n$3\r\nGET\r\n$${key.length}\r\n${key}\r\n`, at, "latin1");
    });
  }

  [Symbol.dispose](): void {
    this.#connection.close();
  }

  /** Sends one request per key until all succeed. `encode` returns the offset after a request. */
  async #retry(
    numbers: readonly number[],
    encode: (n: number, at: number) => number,
  ): Promise<number> {
    const deadlineMs = performance.now() + REJECTED_MS_MAX;
    for (let rejections = 0;; rejections += numbers.length) {
      const end = numbers.reduce((at, n) => encode(n, at), 0);
      for (let at = 0; at < end;) {
        at += await this.#connection.write(this.#buffer.subarray(at, end));
      }
      numbers = await this.#readReplies(numbers);
      if (numbers.length === 0) return rejections;
      if (performance.now() > deadlineMs) throw new Error(`The node replies ${this.#lastError}`);
      await sleep(RETRY_MS);
    }
  }

  /** Reads one reply per key, and returns the keys whose reply is an error. */
  async #readReplies(numbers: readonly number[]): Promise<number[]> {
    const buffer = this.#buffer;
    const rejected: number[] = [];
    let [at, end] = [0, 0];
    const readMore = async () => {
      const count = await this.#connection.read(buffer.subarray(end));
      if (!count) throw new Error("The node closed the connection");
      end += count;
    };
    for (const n of numbers) {
      let lineEnd = at;
      for (;; lineEnd++) {
        if (lineEnd === end) await readMore();
        if (buffer[lineEnd] === 0x0a) break;
      }
      const line = buffer.toString("latin1", at, lineEnd - 1);
      at = lineEnd + 1;
      if (line[0] === "-") {
        this.#lastError = line;
        rejected.push(n);
      } else if (line !== "+OK") {
        const length = Number(line.slice(1));
        if (!(length >= 0)) throw new Error(`Missing value of ${this.#data.formatKey(n)}: ${line}`);
        while (end < at + length + 2) await readMore();
        this.#data.verify(n, buffer.subarray(at, at + length));
        at += length + 2;
      }
    }
    return rejected;
  }
}
