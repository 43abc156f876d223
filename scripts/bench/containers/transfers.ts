// Clients that send or fetch one value of the largest size over a raw socket, at a set pace.

import { randomBytes } from "node:crypto";
import type { TestNode } from "../../support/cluster.ts";
import { sleep } from "../../support/wait.ts";
import { KiB, MiB } from "./containers.ts";

const VALUE = randomBytes(8 * MiB);
const PIECE_BYTES = 64 * KiB;
const HEAD_BYTES = KiB;

export interface Transfer {
  readonly node: TestNode;
  readonly protocol: "http" | "redis";
  readonly key: string;
  readonly bytesPerSecond: number;
  /** Signal at which the client disconnects. */
  readonly signal: AbortSignal;
}

/** "ok", "aborted" if the signal ended the transfer, or what the server did instead. */
export type Outcome = string;

/** Returns the first line of a reply that is not the expected one, and the detail of its problem. */
function describeReply(reply: Uint8Array): Outcome {
  const text = new TextDecoder().decode(reply);
  return `${text.split("\r")[0]} ${/"detail":"([^"]*)/.exec(text)?.[1] ?? ""}`.trim();
}

/** Runs `talk` on a new connection, which stays open until the signal, as in a client's pool. */
async function connect(
  { node, protocol, signal }: Transfer,
  talk: (connection: Deno.Conn) => Promise<Outcome>,
): Promise<Outcome> {
  const port = protocol === "http" ? Number(node.http.split(":")[1]) : node.redis.plain;
  const connection = await Deno.connect({ hostname: "127.0.0.1", port }).catch(() => undefined);
  if (connection === undefined) return "no connection";
  const close = () => connection[Symbol.dispose]();
  signal.addEventListener("abort", close);
  try {
    return signal.aborted ? "aborted" : await talk(connection);
  } catch {
    return signal.aborted ? "aborted" : "disconnected";
  } finally {
    if (signal.aborted) close();
  }
}

export async function send(connection: Deno.Conn, data: Uint8Array | string): Promise<void> {
  const bytes = typeof data === "string" ? new TextEncoder().encode(data) : data;
  for (let at = 0; at < bytes.length;) at += await connection.write(bytes.subarray(at));
}

/** Returns a function that waits for as long as a line needs to carry some more bytes. */
function createPacer(bytesPerSecond: number): (sizeBytes: number) => Promise<void> {
  return async (sizeBytes) => {
    if (bytesPerSecond < Infinity) await sleep(1000 * sizeBytes / bytesPerSecond);
  };
}

/** Stores the value. */
export function upload(transfer: Transfer): Promise<Outcome> {
  const { node, protocol, key, bytesPerSecond } = transfer;
  return connect(transfer, async (connection) => {
    await send(
      connection,
      protocol === "http"
        ? `PUT /key/${key} HTTP/1.1\r\nhost: ${node.http}\r\ncontent-length: ${VALUE.length}\r\n\r\n`
        : `*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${VALUE.length}\r\n`,
    );
    const pace = createPacer(bytesPerSecond);
    for (let at = 0; at < VALUE.length; at += PIECE_BYTES) {
      await send(connection, VALUE.subarray(at, at + PIECE_BYTES));
      await pace(PIECE_BYTES);
    }
    if (protocol === "redis") await send(connection, "\r\n");
    const reply = new Uint8Array(HEAD_BYTES);
    const count = await connection.read(reply);
    if (count === null) return "disconnected";
    const head = describeReply(reply.subarray(0, count));
    return /^(\+OK|HTTP\/1.1 20)/.test(head) ? "ok" : head;
  });
}

/** Scans the keys that start with the transfer's key, whatever its protocol. */
export async function scan({ node, key, bytesPerSecond, signal }: Transfer): Promise<Outcome> {
  const pace = createPacer(bytesPerSecond);
  try {
    const headers = { accept: "application/x-ndjson" };
    const response = await fetch(`http://${node.http}/keys?prefix=${key}`, { headers, signal });
    if (!response.ok) return `${response.status} ${(await response.json()).code}`;
    let tail = "";
    for await (const piece of response.body!) {
      tail = tail.slice(-KiB) + new TextDecoder().decode(piece.subarray(-KiB));
      await pace(piece.length);
    }
    return tail.includes('{"done":true') ? "ok" : tail.split("\n").at(-2) ?? "truncated";
  } catch {
    return signal.aborted ? "aborted" : "disconnected";
  }
}

/** Fetches the value. */
export function download(transfer: Transfer): Promise<Outcome> {
  const { node, protocol, key, bytesPerSecond } = transfer;
  return connect(transfer, async (connection) => {
    await send(
      connection,
      protocol === "http"
        ? `GET /key/${key} HTTP/1.1\r\nhost: ${node.http}\r\n\r\n`
        : `*2\r\n$3\r\nGET\r\n$${key.length}\r\n${key}\r\n`,
    );
    const pace = createPacer(bytesPerSecond);
    const piece = new Uint8Array(PIECE_BYTES);
    for (let receivedBytes = 0; receivedBytes < VALUE.length;) {
      const count = await connection.read(piece);
      if (count === null) return "disconnected";
      const head = receivedBytes === 0 && describeReply(piece.subarray(0, HEAD_BYTES));
      if (head && !/^(\$\d|HTTP\/1.1 200)/.test(head)) return head;
      receivedBytes += count;
      await pace(count);
    }
    return "ok";
  });
}
