// Streams large response bodies in chunks. This charges unread responses to the response memory
// budget, and lets the node free them if the client never reads them.

import { utf8Bytes } from "../base/bytes.ts";
import { RESPONSE_CHUNK_SIZE_BYTES } from "../base/limits.ts";
import type { StreamedResponse } from "../node/api/response_budget.ts";

function* splitIntoChunks(
  bytes: Uint8Array<ArrayBuffer>,
): Generator<Uint8Array<ArrayBuffer>, void> {
  for (let at = 0; at < bytes.length; at += RESPONSE_CHUNK_SIZE_BYTES) {
    yield bytes.subarray(at, at + RESPONSE_CHUNK_SIZE_BYTES);
  }
}

/** Converts `response` to a chunked response that releases `room` when it ends. */
export async function chunked(response: Response, room: StreamedResponse): Promise<Response> {
  if (response.body === null) {
    room.end();
    return response;
  }
  const bytes = await response.bytes();
  const given = new Response(chunkedBody(bytes, room), response);
  given.headers.set("content-length", String(bytes.length));
  return given;
}

function chunkedBody(bytes: Uint8Array<ArrayBuffer>, room: StreamedResponse): BodyInit {
  room.hold(bytes.length);
  return room.stream(splitIntoChunks(bytes), undefined, false);
}

/**
 * Returns a JSON body whose parts are generated as the client reads, because a compressed value may
 * expand a thousandfold. `heldBytes` is the size of the data from which the parts are generated.
 * `open` reserves response memory, and is called only if the body exceeds one chunk.
 */
export function documentBody(
  parts: Iterator<string, void>,
  heldBytes: number,
  open: () => StreamedResponse,
): BodyInit {
  let text = "";
  /** Appends parts until a chunk is full. Returns whether the body is complete. */
  const fill = (): boolean => {
    while (text.length <= RESPONSE_CHUNK_SIZE_BYTES) {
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
      yield* splitIntoChunks(utf8Bytes(text));
      text = "";
    }
  }
  return room.stream(chunks());
}
