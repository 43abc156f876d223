// Handles `POST /calls`, the SDK's batches. The copies serve a batch's stale gets at once, and its
// other calls are forwarded as one batch. The results of both are merged into one response.

import { utf8Bytes } from "../../base/bytes.ts";
import { CALLS_RESPONSE_LENGTH_MAX } from "../../base/limits.ts";
import { LineReader } from "../../client/calls/batch_framing.ts";
import { elementSlices, fieldSlices } from "../../client/encoding/json_slices.ts";
import {
  type Call,
  type CallResult,
  formatAnswer,
  NEEDS_SEPARATE_REQUEST,
  parseCall,
  problemResult,
  readResult,
} from "../../http/calls/call.ts";
import { checkDepth } from "../../http/json/document.ts";
import { failureResponse, RequestError } from "../../http/problem.ts";
import type { Failure } from "../../node/service.ts";
import { describeLoss, type Forwarded } from "../home/forwarder.ts";

const LINES_INIT: ResponseInit = {
  headers: { "content-type": "application/x-ndjson", "x-accel-buffering": "no" },
};

export interface CallsDeps {
  /** Serves a request from a copy. Returns undefined if only home can serve it. */
  readLocally(request: Request): Promise<Response | undefined>;
  /** Sends a batch home. Undefined if each call must come as a request of its own. */
  readonly forward: ((request: Forwarded) => Promise<Response | Failure>) | undefined;
}

interface Batch {
  readonly line: number;
  readonly session: unknown;
  readonly calls: readonly unknown[];
}

/** Throws `RequestError`. Home validates the calls that it gets, and the session. */
function parseBatch(body: Uint8Array | undefined): Batch {
  let document: Partial<Batch> | null;
  try {
    document = JSON.parse(new TextDecoder().decode(body));
  } catch (cause) {
    throw new RequestError("invalid-json", `The body is not JSON: ${(cause as Error).message}`);
  }
  checkDepth(document);
  const { line = 0, session, calls } = document ?? {};
  if (Array.isArray(calls) && calls.length > 0 && Number.isSafeInteger(line)) {
    return { line, session, calls };
  }
  throw new RequestError("invalid-body", 'The body must be {"calls":[CALL…]}');
}

/** Returns the request that a call stands for, if it is a well-formed get of one key. */
function toGet(given: unknown, origin: string, authorization: string | null): Request | undefined {
  try {
    const { method, path, query, headersGiven }: Call = parseCall(given);
    if (method !== "GET" || query === "" || path !== "/key" && !path.startsWith("/key/")) {
      return undefined;
    }
    const headers = new Headers(headersGiven);
    if (authorization !== null) headers.set("authorization", authorization);
    const request = new Request(`${origin}${path}?${query}`, { headers });
    return request.url.endsWith(`${path}?${query}`) ? request : undefined;
  } catch {
    return undefined;
  }
}

/** Serves a batch that was sent to `origin`. Rejects with `RequestError`. */
export async function serveCalls(
  request: Forwarded,
  origin: string,
  deps: CallsDeps,
): Promise<Response> {
  const { line, session, calls } = parseBatch(request.body);
  const formatLine = (answers: readonly string[], more = "") =>
    `{"line":${line},${more}"answers":[${answers.join(",")}]}\n`;
  const answers: string[] = [];
  /** The positions of the calls that go home. */
  const remote: number[] = [];
  let length = 0;
  for (const [position, call] of calls.entries()) {
    const get = toGet(call, origin, request.headers.get("authorization"));
    const response = get && await deps.readLocally(get);
    if (response === undefined && deps.forward !== undefined) {
      remote.push(position);
      continue;
    }
    const result = response === undefined ? NEEDS_SEPARATE_REQUEST : await readResult(response);
    // A separate request has backpressure.
    const fits = length + result.text.length <= CALLS_RESPONSE_LENGTH_MAX;
    if (fits) length += result.text.length;
    answers.push(formatAnswer(position, fits ? result : NEEDS_SEPARATE_REQUEST));
  }
  if (remote.length === 0) return new Response(formatLine(answers), LINES_INIT);
  // The batch loses its `forward`, because a redirect would name a node that the caller cannot
  // reach.
  const body = utf8Bytes(
    JSON.stringify({ line, session, calls: remote.map((position) => calls[position]) }),
  );
  const sent = deps.forward!({ ...request, body })
    .then((response) =>
      response instanceof Response ? response : failureResponse(response, "", false)
    );
  if (answers.length === 0) return await sent;
  async function* lines(): AsyncGenerator<Uint8Array> {
    yield utf8Bytes(formatLine(answers));
    for await (const [answers, more] of readAnswers(await sent, remote)) {
      yield utf8Bytes(formatLine(answers, more));
    }
  }
  return new Response(ReadableStream.from(lines()), LINES_INIT);
}

/**
 * Yields the results in home's response with the positions that the caller knows, and the other
 * fields of their lines. Every call gets a result, even if the response is an error or breaks off.
 */
async function* readAnswers(
  response: Response,
  positions: readonly number[],
): AsyncGenerator<[string[], string]> {
  const open = new Set(positions);
  const { code, detail, outcome } = describeLoss("the response broke off");
  let rest: CallResult = problemResult(code, detail, { outcome });
  try {
    if (response.status !== 200) rest = await readResult(response);
    const texts: string[] = [];
    const reader = new LineReader((text) => texts.push(text));
    for await (const chunk of response.status === 200 ? response.body! : []) {
      reader.push(chunk);
      for (const text of texts.splice(0)) {
        const fields = fieldSlices(text);
        // A result stays text, because parsing would change its value's numbers.
        const answers = elementSlices(text, fields.get("answers")!.start).map(({ start, end }) =>
          text.slice(start, end).replace(/\d+/, (own) => {
            open.delete(positions[Number(own)]);
            return String(positions[Number(own)]);
          })
        );
        yield [answers, fields.has("overloaded") ? '"overloaded":true,' : ""];
      }
    }
  } catch {
    // The calls without a result may have been applied.
  }
  if (open.size > 0) yield [[...open].map((position) => formatAnswer(position, rest)), ""];
}
