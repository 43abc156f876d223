// Replication without consensus, for the servers that show what Deno allows. Each of three nodes
// leads a log and follows the other two. As in Pontoon, the logs share one file and one link per
// peer, and a node forwards requests to their leader. There is no election, checksum or recovery.
//
// A frame is a u8 type, a u32 round or request number, a u32 length and the payload. A round
// without a payload needs no sync, like the round that confirms a read in Raft.

import { Buffer } from "node:buffer";
import fs from "node:fs";
import { setImmediate } from "node:timers";
import { promisify } from "node:util";

/** The file is allocated in advance and reused, so that a sync changes no metadata. */
const FILE_SIZE_BYTES = 64 * 1024 * 1024;
const HEADER_SIZE_BYTES = 9;
const READ_SIZE_BYTES = 64 * 1024;

const Frame = { append: 0, acknowledge: 1, write: 2, read: 3, reply: 4 } as const;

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

/** Group commit: collects texts while `flush` runs, and then passes them on together. */
class Batcher {
  readonly #flush: (text: string) => Promise<unknown>;
  #text = "";
  #next: PromiseWithResolvers<void> | undefined;
  #isBusy = false;

  constructor(flush: (text: string) => Promise<unknown>) {
    this.#flush = flush;
  }

  /** Resolves when `text` has been flushed. */
  add(text: string): Promise<void> {
    this.#text += text;
    if (this.#next === undefined && !this.#isBusy) setImmediate(() => this.#run());
    return (this.#next ??= Promise.withResolvers()).promise;
  }

  async #run(): Promise<void> {
    this.#isBusy = true;
    while (this.#next !== undefined) {
      const [text, { resolve }] = [this.#text, this.#next];
      [this.#text, this.#next] = ["", undefined];
      await this.#flush(text);
      resolve();
    }
    this.#isBusy = false;
  }
}

function encodeU32(n: number): string {
  return String.fromCharCode(n >>> 24, n >>> 16 & 255, n >>> 8 & 255, n & 255);
}

function send(link: Batcher, type: number, id: number, payload = ""): void {
  link.add(String.fromCharCode(type) + encodeU32(id) + encodeU32(payload.length) + payload);
}

/** One of three nodes. Requests and replies are bytes in Latin-1 strings. */
export class BaselineNode {
  readonly index: number;
  readonly #execute: (request: string) => string;
  readonly #file: Batcher;
  readonly #rounds = new Batcher((payload) => this.#replicate(payload));
  /** The links by the index of the peer. */
  readonly #links = new Map<number, Batcher>();
  /** The callbacks of the rounds and forwarded requests in flight, by number. */
  readonly #awaited = new Map<number, (reply: string) => void>();
  #lastId = 0;

  private constructor(index: number, dir: string, execute: (request: string) => string) {
    const append = openFile(dir);
    this.index = index;
    this.#execute = execute;
    this.#file = new Batcher((text) => append(Buffer.from(text, "latin1")));
  }

  /**
   * Starts a node from the arguments `DIR PEER_PORT EARLIER_PEER_PORT…`. The nodes start in the
   * order of their indexes. `execute` serves the requests that others forward.
   */
  static async start(
    [dir, port, ...earlierPorts]: readonly string[],
    execute: (request: string) => string = () => "",
  ): Promise<BaselineNode> {
    const node = new BaselineNode(earlierPorts.length, dir, execute);
    const toAddress = (port: string) => ({ hostname: "127.0.0.1", port: Number(port) });
    for (const [peer, port] of earlierPorts.entries()) {
      node.#addLink(peer, await Deno.connect(toAddress(port)));
    }
    void (async () => {
      let peer = node.index;
      for await (const connection of Deno.listen(toAddress(port))) {
        node.#addLink(++peer, connection);
      }
    })();
    return node;
  }

  /** Waits until a majority has synced `entry`, or has replied if it is empty. */
  commit(entry: string): Promise<void> {
    return this.#rounds.add(entry);
  }

  /** Has another node commit and execute a request. */
  forward(leader: number, request: string, isWrite: boolean): Promise<string> {
    send(this.#links.get(leader)!, isWrite ? Frame.write : Frame.read, ++this.#lastId, request);
    return new Promise((resolve) => this.#awaited.set(this.#lastId, resolve));
  }

  async #replicate(payload: string): Promise<void> {
    const round = ++this.#lastId;
    for (const link of this.#links.values()) send(link, Frame.append, round, payload);
    const acknowledged = new Promise((resolve) => this.#awaited.set(round, resolve));
    if (payload !== "") await this.#file.add(payload);
    await acknowledged;
  }

  #addLink(peer: number, connection: Deno.TcpConn): void {
    const link = new Batcher((text) => writeAll(connection, Buffer.from(text, "latin1")));
    this.#links.set(peer, link);
    readAll(connection, (input) => {
      let at = 0;
      while (at + HEADER_SIZE_BYTES <= input.length) {
        const end = at + HEADER_SIZE_BYTES + input.readUInt32BE(at + 5);
        if (end > input.length) break;
        const payload = input.toString("latin1", at + HEADER_SIZE_BYTES, end);
        this.#receive(link, input[at], input.readUInt32BE(at + 1), payload);
        at = end;
      }
      return at;
    });
  }

  #receive(link: Batcher, type: number, id: number, payload: string): void {
    if (type === Frame.append) {
      const acknowledge = () => send(link, Frame.acknowledge, id);
      if (payload === "") acknowledge();
      else this.#file.add(payload).then(acknowledge);
    } else if (type === Frame.write || type === Frame.read) {
      const reply = () => send(link, Frame.reply, id, this.#execute(payload));
      // The sender of a read and its leader are a majority already.
      if (type === Frame.read) reply();
      else this.commit(payload).then(reply);
    } else {
      this.#awaited.get(id)?.(payload);
      this.#awaited.delete(id);
    }
  }
}
