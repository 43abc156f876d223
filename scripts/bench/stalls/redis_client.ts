// A Redis client that discards what it reads, so that replies of any size cost it little.

import { Buffer } from "node:buffer";

export type Words = readonly string[];

/** The beginning of an error reply, at any depth. The benchmark's data has no such line. */
const ERROR_LINE = /(?:^|\r\n)-([A-Z]{3,} [^\r]*)/;
const END = "end-of-replies";
const KEPT_BYTES = 4096;

export interface Outcome {
  /** The first error among the first and the last replies. */
  readonly error: string | undefined;
  /** The beginning of the replies. */
  readonly head: string;
}

export function encodeRequests(requests: readonly Words[]): Uint8Array {
  const parts: string[] = [];
  for (const words of requests) {
    parts.push(`*${words.length}\r\n`);
    for (const word of words) parts.push(`$${word.length}\r\n${word}\r\n`);
  }
  return Buffer.from(parts.join(""), "latin1");
}

/** Sends requests over a new connection, and reads until all are answered or it is closed. */
export async function send(port: number, requests: readonly Words[]): Promise<Outcome> {
  const bytes = encodeRequests([...requests, ["RESET"], ["ECHO", END]]);
  using connection = await Deno.connect({ hostname: "127.0.0.1", port });
  const written = (async () => {
    for (let at = 0; at < bytes.length;) at += await connection.write(bytes.subarray(at));
  })().catch(() => {});
  const buffer = Buffer.allocUnsafe(256 * 1024);
  let head = "";
  let tail = "";
  while (!tail.endsWith(`${END}\r\n`)) {
    const count = await connection.read(buffer).catch(() => null);
    if (count === null) break;
    if (head.length < KEPT_BYTES) head += buffer.toString("latin1", 0, Math.min(count, KEPT_BYTES));
    tail = (tail + buffer.toString("latin1", Math.max(0, count - KEPT_BYTES), count)).slice(
      -KEPT_BYTES,
    );
  }
  await written;
  return { head, error: (ERROR_LINE.exec(head) ?? ERROR_LINE.exec(tail))?.[1] };
}
