// Streams large response bodies in chunks. This charges unread responses to the response memory
// budget, and lets the node free them if the client never reads them.

import { utf8Bytes } from "../base/bytes.ts";
import { RESPONSE_CHUNK_SIZE_BYTES } from "../base/limits.ts";
import { splitIntoChunks, type StreamedResponse } from "../node/api/response_budget.ts";

/** Converts `response` to a chunked response that releases `room` when it ends. */
export async function chunked(response: Response, room: StreamedResponse): Promise<Response> {
  if (response.body === null) {
    room.end();
    return response;
  }
  const bytes = await response.bytes();
  const given = new Response(room.streamWhole(bytes), response);
  given.headers.set("content-length", String(bytes.length));
  return given;
}

/**
 * Returns a JSON body whose parts are generated as the client reads, because a compressed value may
 * expand a thousandfold. `heldBytes` is the size of the data from which the parts are generated.
 * `open` reserves response memory, and returns undefined if a body of that size may be sent whole.
 */
export function documentBody(
  parts: Iterator<string, void>,
  heldBytes: number,
  open: (sizeBytes?: number) => StreamedResponse | undefined,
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
  if (fill()) return open(text.length)?.streamWhole(text) ?? text;
  // The size of the rest is unknown.
  const room = open()!;
  room.hold(heldBytes + text.length);
  function* chunks(): Generator<Uint8Array<ArrayBuffer>, void> {
    for (let isComplete = false; text !== ""; isComplete ||= fill()) {
      const bytes = utf8Bytes(text);
      text = "";
      room.hold(heldBytes + bytes.length);
      yield* splitIntoChunks(bytes);
    }
  }
  return room.stream(chunks());
}
