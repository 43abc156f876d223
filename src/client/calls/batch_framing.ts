// NDJSON framing for `POST /calls`: callbacks for a batch in flight, and a splitter for the
// response stream.

import type { Progress } from "./progress.ts";
import type { CallResponse } from "./retry_policy.ts";

export interface BatchReceiver {
  /**
   * Delivers some of the batch's responses. `line` is the NDJSON line that they were parsed from,
   * and `isOverloaded` is its field `overloaded`.
   */
  onResponse(
    responses: readonly (readonly unknown[])[],
    line: string,
    isOverloaded?: boolean,
  ): void;
  /** Reports that the batch as a whole got a status other than 200. */
  refused(response: CallResponse): void;
  /** Reports that no more responses will arrive. */
  lost(error: unknown): void;
}

/** Handle of a batch in flight. */
export interface BatchHandle {
  /** Progress of the request or stream that carries the batch. */
  readonly progress: Progress;
  /** Stops waiting for the remaining responses. `isLate` is true if one of the calls timed out. */
  abandon(isLate: boolean): void;
}

const LF = 0x0a;
const decoder = new TextDecoder();

/** Splits a stream of UTF-8 chunks into lines. */
export class LineReader {
  readonly #onLine: (line: string) => void;
  /** Chunks of the current, incomplete line. */
  #pieces: Uint8Array[] = [];

  constructor(onLine: (line: string) => void) {
    this.#onLine = onLine;
  }

  push(piece: Uint8Array): void {
    const end = piece.lastIndexOf(LF);
    this.#pieces.push(end < 0 ? piece : piece.subarray(0, end));
    if (end < 0) return;
    const text = decoder.decode(concatChunks(this.#pieces));
    this.#pieces = end + 1 < piece.length ? [piece.subarray(end + 1)] : [];
    for (const line of text.split("\n")) this.#onLine(line);
  }
}

export function concatChunks(pieces: readonly Uint8Array[]): Uint8Array {
  if (pieces.length === 1) return pieces[0];
  const all = new Uint8Array(pieces.reduce((length, piece) => length + piece.length, 0));
  let at = 0;
  for (const piece of pieces) {
    all.set(piece, at);
    at += piece.length;
  }
  return all;
}
