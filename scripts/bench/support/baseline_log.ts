// Replication without consensus, for the servers that show what Deno allows: group commit to a file,
// and two followers that sync over TCP. There is no election, checksum or recovery.
//
// A frame is a u32 round number, a u32 length and the payload. A follower acknowledges with the
// round number. A round without a payload needs no sync, like the round that confirms a read in Raft.
//
// Run as a program, this file is a follower: deno run -A baseline_log.ts PORT DIR

import { Buffer } from "node:buffer";
import fs from "node:fs";
import { setImmediate } from "node:timers";
import { promisify } from "node:util";

/** The file is allocated in advance and reused, so that a sync changes no metadata. */
const FILE_SIZE_BYTES = 64 * 1024 * 1024;
const HEADER_SIZE_BYTES = 8;
const READ_SIZE_BYTES = 64 * 1024;

const fdatasync = promisify(fs.fdatasync);

/** Creates the log file, and returns a function that appends to it and syncs. */
function openFile(dir: string): (bytes: Uint8Array) => Promise<void> {
  Deno.mkdirSync(dir, { recursive: true });
  const fd = fs.openSync(`${dir}/log`, "w+");
  fs.writeSync(fd, new Uint8Array(FILE_SIZE_BYTES));
  fs.fdatasyncSync(fd);
  let offset = 0;
  return (bytes) => {
    if (offset + bytes.length > FILE_SIZE_BYTES) offset = 0;
    offset += fs.writeSync(fd, bytes, 0, bytes.length, offset);
    return fdatasync(fd);
  };
}

export async function writeAll(connection: Deno.Conn, bytes: Uint8Array): Promise<void> {
  let count = await connection.write(bytes);
  while (count < bytes.length) count += await connection.write(bytes.subarray(count));
}

/**
 * Reads a connection until it ends. `consume` gets all unconsumed input, and returns the number of
 * bytes that it has consumed. The input stays unchanged until `consume` has finished.
 */
export async function readAll(
  connection: Deno.TcpConn,
  consume: (input: Buffer) => number | Promise<number>,
): Promise<void> {
  connection.setNoDelay(true);
  let buffer = Buffer.alloc(READ_SIZE_BYTES);
  let length = 0;
  for (;;) {
    if (length === buffer.length) buffer = Buffer.concat([buffer], 2 * length);
    const count = await connection.read(buffer.subarray(length));
    if (count === null) return;
    length += count;
    const consumed = await consume(buffer.subarray(0, length));
    buffer.copyWithin(0, consumed, length);
    length -= consumed;
  }
}

/** The leader's side. It starts a round when its own sync of the previous round has finished. */
export class BaselineLog {
  readonly #append: (bytes: Uint8Array) => Promise<void>;
  /** The last write to each follower. Writes to one connection must not overlap. */
  readonly #sends = new Map<Deno.Conn, Promise<void>>();
  /** The last round that each of the three processes has finished. The leader comes first. */
  readonly #finished = [0, 0, 0];
  readonly #inFlight: { round: number; resolve: () => void }[] = [];
  #round = 0;
  #parts: Uint8Array[] = [];
  #next: PromiseWithResolvers<void> | undefined;
  #isBusy = false;

  private constructor(dir: string, followers: readonly Deno.TcpConn[]) {
    this.#append = openFile(dir);
    followers.forEach((connection, i) => {
      this.#sends.set(connection, Promise.resolve());
      readAll(connection, (input) => {
        const end = input.length - input.length % 4;
        if (end > 0) this.#finish(1 + i, input.readUInt32BE(end - 4));
        return end;
      });
    });
  }

  static async open(dir: string, followerPorts: readonly string[]): Promise<BaselineLog> {
    const connect = (port: string) => Deno.connect({ hostname: "127.0.0.1", port: Number(port) });
    return new BaselineLog(dir, await Promise.all(followerPorts.map(connect)));
  }

  /** Waits until a majority has synced `bytes`. Without them, waits until a majority has replied. */
  commit(bytes?: Uint8Array): Promise<void> {
    if (bytes !== undefined) this.#parts.push(bytes);
    if (this.#next === undefined) {
      this.#next = Promise.withResolvers();
      setImmediate(() => this.#startRound());
    }
    return this.#next.promise;
  }

  async #startRound(): Promise<void> {
    if (this.#isBusy || this.#next === undefined) return;
    this.#isBusy = true;
    const round = ++this.#round;
    const frame = Buffer.concat([Buffer.alloc(HEADER_SIZE_BYTES), ...this.#parts]);
    frame.writeUInt32BE(round, 0);
    frame.writeUInt32BE(frame.length - HEADER_SIZE_BYTES, 4);
    const { promise, resolve } = this.#next;
    this.#inFlight.push({ round, resolve });
    this.#parts = [];
    this.#next = undefined;
    for (const [connection, sent] of this.#sends) {
      this.#sends.set(connection, sent.then(() => writeAll(connection, frame)));
    }
    const hasPayload = frame.length > HEADER_SIZE_BYTES;
    if (hasPayload) await this.#append(frame);
    this.#finish(0, round);
    if (!hasPayload) await promise;
    this.#isBusy = false;
    this.#startRound();
  }

  #finish(process: number, round: number): void {
    this.#finished[process] = round;
    const majority = this.#finished.toSorted((a, b) => a - b)[1];
    while (this.#inFlight[0]?.round <= majority) this.#inFlight.shift()!.resolve();
  }
}

/** Serves as a follower. All complete frames of one read share a sync. */
async function follow(port: number, dir: string): Promise<void> {
  const append = openFile(dir);
  for await (const connection of Deno.listen({ hostname: "127.0.0.1", port })) {
    readAll(connection, async (input) => {
      let last = 0;
      let end = 0;
      let hasPayload = false;
      while (end + HEADER_SIZE_BYTES <= input.length) {
        const length = input.readUInt32BE(end + 4);
        if (end + HEADER_SIZE_BYTES + length > input.length) break;
        hasPayload ||= length > 0;
        last = end;
        end += HEADER_SIZE_BYTES + length;
      }
      if (hasPayload) await append(input.subarray(0, end));
      if (end > 0) await writeAll(connection, input.subarray(last, last + 4));
      return end;
    }).catch(() => connection.close());
  }
}

if (import.meta.main) await follow(Number(Deno.args[0]), Deno.args[1]);
