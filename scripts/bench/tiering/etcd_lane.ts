// Sends the workload to etcd over gRPC. Puts share transactions, as a pipeline's puts share log
// entries in Pontoon. Replies are not decoded, so values are not verified.

import { Buffer } from "node:buffer";
import { sleep } from "../../support/wait.ts";
import { GrpcConnection } from "../support/grpc_connection.ts";
import type { Dataset } from "./dataset.ts";
import type { Lane } from "./workload.ts";

/** The largest message that `GrpcConnection` sends, less the framing of one put. */
const MESSAGE_BYTES_MAX = 16_000;
const PUT_FRAMING_BYTES = 64;
/** A call fails if it times out in etcd, as it does while the disk or the CPU is saturated. */
const RETRIES_MAX = 10;
const RETRY_MS = 500;
export const ETCD_VALUE_BYTES_MAX = MESSAGE_BYTES_MAX - PUT_FRAMING_BYTES;

/** Encodes a length-delimited protobuf field of less than 16 KiB. */
function encodeField(field: number, ...parts: Uint8Array[]): Buffer {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  const varint = length < 0x80 ? [length] : [length & 0x7f | 0x80, length >>> 7];
  return Buffer.concat([Uint8Array.of(field << 3 | 2, ...varint), ...parts]);
}

async function sumRetries(calls: readonly Promise<number>[]): Promise<number> {
  return (await Promise.all(calls)).reduce((sum, retries) => sum + retries, 0);
}

export class EtcdLane implements Lane {
  readonly #connection: GrpcConnection;
  readonly #data: Dataset;

  private constructor(connection: GrpcConnection, data: Dataset) {
    this.#connection = connection;
    this.#data = data;
  }

  static async open(host: string, data: Dataset): Promise<EtcdLane> {
    return new EtcdLane(await GrpcConnection.open(host), data);
  }

  async put(numbers: readonly number[]): Promise<number> {
    const value = Buffer.alloc(this.#data.valueBytes);
    // A transaction must not name a key twice.
    const puts = [...new Set(numbers)].map((n) => {
      this.#data.writeValue(n, value, 0);
      return encodeField(2, encodeField(2, this.#encodeKey(n), encodeField(2, value)));
    });
    const each = Math.floor(MESSAGE_BYTES_MAX / (value.length + PUT_FRAMING_BYTES));
    const calls = [];
    while (puts.length > 0) calls.push(this.#call("Txn", puts.splice(0, each)));
    return await sumRetries(calls);
  }

  get(numbers: readonly number[]): Promise<number> {
    return sumRetries(numbers.map((n) => this.#call("Range", [this.#encodeKey(n)])));
  }

  [Symbol.dispose](): void {
    this.#connection.close();
  }

  #encodeKey(n: number): Buffer {
    return encodeField(1, Buffer.from(this.#data.formatKey(n)));
  }

  /** Repeats a call until it succeeds, and returns the number of retries. */
  async #call(method: string, fields: readonly Uint8Array[]): Promise<number> {
    const message = Buffer.concat([Buffer.alloc(5), ...fields]);
    message.writeUInt32BE(message.length - 5, 1);
    const body = message.toString("latin1");
    for (let retries = 0; retries <= RETRIES_MAX; retries++) {
      if (await this.#connection.call(`/etcdserverpb.KV/${method}`, body)) return retries;
      await sleep(RETRY_MS);
    }
    throw new Error(`etcd keeps failing a ${method} call`);
  }
}
