// Streams large response bodies in chunks. This charges unread responses to the response memory
// budget, and lets the node free them if the client never reads them.

import { utf8Bytes } from "../base/bytes.ts";
import { ANSWER_CHUNK_SIZE_BYTES } from "../base/limits.ts";
import type { LongAnswer } from "../node/response_budget.ts";

function* piecesOf(bytes: Uint8Array<ArrayBuffer>): Generator<Uint8Array<ArrayBuffer>, void> {
  for (let at = 0; at < bytes.length; at += ANSWER_CHUNK_SIZE_BYTES) {
    yield bytes.subarray(at, at + ANSWER_CHUNK_SIZE_BYTES);
  }
}

/** Converts `response` to a chunked response that releases `room` when it ends. */
export async function inPieces(response: Response, room: LongAnswer): Promise<Response> {
  if (response.body === null) {
    room.end();
    return response;
  }
  const bytes = await response.bytes();
  const given = new Response(bodyInPieces(bytes, room), response);
  given.headers.set("content-length", String(bytes.length));
  return given;
}

function bodyInPieces(bytes: Uint8Array<ArrayBuffer>, room: LongAnswer): BodyInit {
  room.hold(bytes.length);
  return room.stream(piecesOf(bytes), undefined, false);
}

/**
 * Returns a JSON body whose parts are generated as the client reads, because a compressed value may
 * expand a thousandfold. `heldBytes` is the size of the data from which the parts are generated.
 * `open` reserves response memory, and is called only if the body exceeds one chunk.
 */
export function documentBody(
  parts: Iterator<string, void>,
  heldBytes: number,
  open: () => LongAnswer,
): BodyInit {
  let text = "";
  /** Appends parts until a chunk is full. Returns whether the body is complete. */
  const fill = (): boolean => {
    while (text.length <= ANSWER_CHUNK_SIZE_BYTES) {
      const { done, value } = parts.next();
      if (done) return true;
      text += value;
    }
    return false;
  };
  if (fill()) return text;
  const room = open();
  room.hold(Math.max(heldBytes, text.length));
  function* chunks(): Generator<Uint8Array<ArrayBuffer>, void> {
    for (let isComplete = false; text !== ""; isComplete ||= fill()) {
      yield* piecesOf(utf8Bytes(text));
      text = "";
    }
  }
  return room.stream(chunks());
}
