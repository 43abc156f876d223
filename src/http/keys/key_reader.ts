// Handles GET and HEAD on `/key/KEY`, for a node and for an edge proxy. The handler never rejects:
// it returns every error as a problem response.

import type { StreamedResponse } from "../../node/api/response_budget.ts";
import type { Failure, ItemsResponse } from "../../node/service.ts";
import { clusterIdSuffix, suffixForNewCursors } from "../cluster_id_suffix.ts";
import { canResume, encodeItemsCursor, parsePageQuery } from "./items.ts";
import { readTag, renderRead } from "./key_responses.ts";
import { GET_PARAMETERS, parseTarget } from "./key_request.ts";
import type { RouteDeps } from "../context.ts";
import { errorResponse, failureResponse, RequestError, RESPONSE_MEMORY_FULL } from "../problem.ts";
import type { RouteContext } from "../route_context.ts";
import {
  acceptsZstd,
  parseRequestOptions,
  prefersBytes,
  readCondition,
  RequestHeaders,
} from "../request_headers.ts";
import { parseFlag } from "../scalar_parameters.ts";
import { appendStaleness, parseConsistency } from "../staleness.ts";
import { plainLength } from "../../store/mod.ts";
import { chunked } from "../chunked_body.ts";
import type { RecordSource } from "../read_sources.ts";

/** Number of copies of a value that rendering it as JSON makes. */
const RENDERING_COPIES = 5;

/** Returns the uncompressed length of the value in a read result. */
function lengthOf(response: ItemsResponse | Failure): number {
  const value = response.ok ? response.record?.value : undefined;
  return value === undefined ? 0 : plainLength(value);
}

type KeyReaderDeps = Pick<RouteDeps, "ledger" | "log" | "requestTimeoutMs" | "responseBudget">;

export class KeyReader {
  readonly #options: KeyReaderDeps;
  /** The last read that had to wait for memory. A crowd repeats it, and need not copy the value. */
  #lastDelayed: { readonly target: string; readonly length: number } | undefined;

  constructor(options: KeyReaderDeps) {
    this.#options = options;
  }

  async get(
    request: Request,
    service: RecordSource,
    { path, query, client }: RouteContext,
  ): Promise<Response> {
    let room: StreamedResponse | undefined;
    try {
      const { key, pathAndQuery, parameters } = parseTarget(path, query, GET_PARAMETERS);
      const headers = new RequestHeaders(request.headers);
      const bounds = parseConsistency(parameters, headers.minApplied);
      const raw = parseFlag(parameters, "raw") || prefersBytes(headers.accept);
      const form = !raw ? "json" : acceptsZstd(headers.acceptEncoding) ? "zstd" : "bytes";
      const { responseBudget } = this.#options;
      const isConditional = headers.ifMatch !== null || headers.ifNoneMatch !== null;
      // Reject malformed conditions before reading.
      if (isConditional) readCondition(headers, 0, "", clusterIdSuffix(service));
      const options = parseRequestOptions(headers, this.#options.requestTimeoutMs, client.permit);
      const page = parsePageQuery(parameters);
      if (page !== undefined && (raw || bounds !== undefined)) {
        throw new RequestError(
          "invalid-parameter",
          "Paginated reads cannot be combined with raw or stale reads",
        );
      }
      const read = (): Promise<ItemsResponse | Failure> =>
        page !== undefined
          ? service.readItems({ key, ...page }, options)
          : bounds === undefined
          ? service.read(key, options)
          : service.readStale(key, bounds, options);
      const last = responseBudget.buffers.waitingCount > 0 ? this.#lastDelayed : undefined;
      const isRepeated = last?.target === pathAndQuery;
      let result = isRepeated ? RESPONSE_MEMORY_FULL : await read();
      const length = isRepeated ? last.length : lengthOf(result);
      if (isRepeated || !responseBudget.maySendWhole(client, length)) {
        const started = responseBudget.beginSized(client, length, options.timeoutMs);
        if (started instanceof Promise || isRepeated) {
          this.#lastDelayed = { target: pathAndQuery, length };
          // Drop the value while waiting for response memory, and read it again afterwards.
          result = RESPONSE_MEMORY_FULL;
          room = await started;
          if (room !== undefined) result = await read();
        } else room = started;
      }
      if (!result.ok) {
        room?.end();
        return failureResponse(result, pathAndQuery, options.forward === "redirect");
      }
      if (room !== undefined) this.#options.ledger?.announce(RENDERING_COPIES * length);
      const { record, stale } = result;
      const revision = record?.revision ?? 0;
      const coded = form === "zstd" && typeof record?.value === "string" ? "bytes" : form;
      const mark = request.method === "HEAD" ? "" : suffixForNewCursors(service);
      const tag = readTag(revision, coded, mark);
      const verdict = !canResume(page, record)
        ? "failed"
        : isConditional
        ? readCondition(headers, revision, tag, clusterIdSuffix(service))
        : "send";
      const response = renderRead(result, verdict, form, tag, page && encodeItemsCursor(result));
      // Only a linearizable read has a position in the partition's order (invariant:
      // applied-index-order).
      if (stale === undefined) {
        response.headers.append("pontoon-applied", String(result.appliedIndex));
      } else response.headers.append("pontoon-applied-at", String(result.appliedIndex));
      if (bounds !== undefined) {
        appendStaleness(response.headers, stale);
      }
      return room === undefined ? response : await chunked(response, room);
    } catch (error) {
      room?.end();
      return errorResponse(error, request.method, this.#options.log);
    }
  }
}
