// POST /lock and /election with /renew, /wait, /release and /holder below them: locks and elections by name.

import { z } from "@hono/zod-openapi";
import { linePrefix, placePrefix } from "../../base/lock_keys.ts";
import { KEY_SIZE_BYTES_MAX, REQUEST_TIMEOUT_MS_MAX, TTL_MS_MAX } from "../../base/limits.ts";
import type { Failure, WriteAnswer } from "../../node/service.ts";
import type { Key } from "../../store/types.ts";
import { type DocumentRequest, schemaRoute } from "../description/checked_route.ts";
import { idempotencyOf } from "../idempotency.ts";
import { storedValueOf } from "../json_members.ts";
import { refusedWrite } from "../keys/key_answers.ts";
import { json, KeyedHeaders, problemResponse } from "../keys/openapi_keys.ts";
import { failureResponse, problem, RequestError } from "../problem.ts";
import { requestOptionsOf } from "../request_headers.ts";
import type { RouteHost } from "../route.ts";
import { storedMembers, ttlLeftMs } from "../value_format.ts";
import { type Holder, Lines } from "./lines.ts";

const Name = z.string().min(1).max(255).openapi({ description: "Any text; one lock a name." });
const Token = z.int().min(1).openapi({
  description: "Of this holder: greater than that of each earlier one.",
});
const Seconds = z.number().min(0.5).max(TTL_MS_MAX / 1000);

const AcquireSchema = z.strictObject({
  name: Name,
  ttl: Seconds.default(10).openapi({
    description: "Seconds that it is held unless it is renewed.",
  }),
  wait: z.number().min(0).max(REQUEST_TIMEOUT_MS_MAX / 1000).default(0).openapi({
    description: "Seconds to wait in line if another one holds it.",
  }),
  value: z.unknown().optional().openapi({ description: "JSON that others are shown." }),
});
const HolderSchema = z.strictObject({ name: Name });
const TokenSchema = z.strictObject({ name: Name, token: Token });
const TurnSchema = z.strictObject({
  // The place is there: its key was short enough.
  name: z.string().min(1).max(KEY_SIZE_BYTES_MAX),
  token: Token,
  wait: z.number().min(0).max(REQUEST_TIMEOUT_MS_MAX / 1000).default(0).openapi({
    description: "Seconds to wait for its turn.",
  }),
  leave: z.boolean().default(false).openapi({
    description: "Whether the place is given up if the client hangs up meanwhile.",
  }),
});
const FrontSchema = z.object({
  front: z.boolean().openapi({ description: "Whether no other one is ahead of it." }),
}).openapi("Turn");
const HeldSchema = z.object({
  name: Name,
  token: Token,
  ttlMs: z.int(),
  guard: z.object({ prefix: z.string(), exists: z.literal(true) }).openapi({
    description:
      "Holds as long as the lock is held: an `if` for transactions on keys with its {tag}.",
  }),
}).openapi("Held");
const ReleasedSchema = z.object({
  released: z.boolean().openapi({ description: "False if it had ended before." }),
});
const ShownSchema = z.object({
  name: Name,
  token: Token,
  ttlMs: z.int(),
  value: z.unknown(),
}).openapi("Holder");

const common = {
  400: problemResponse("The request is malformed."),
  415: problemResponse("The body is not application/json."),
  421: problemResponse("Another node leads, and Pontoon-Forward: never forbids forwarding."),
  429: problemResponse("Too many leases in its partition, or no outcome can be remembered."),
  503: problemResponse("Definitely not applied."),
  504: problemResponse("The outcome is unknown; a place that was taken ends with its time."),
};

/** Throws RequestError. */
export function prefixOf(kind: string, name: string): Key {
  if (name.isWellFormed()) return linePrefix(kind, name);
  throw new RequestError("invalid-body", "name holds half a surrogate pair");
}

/** The routes of one kind of line. */
export function lineRoutes(
  kind: "lock" | "election",
  { service, scope, clock, digest, requestTimeoutMs }: RouteHost,
) {
  const lines = new Lines(service, clock, scope);
  const path = `/${kind}`;
  /** What a request asks for beside its document, and its answer where a write was decided otherwise. */
  const asked = (route: string, { headers, body, client }: DocumentRequest) => {
    const options = { ...requestOptionsOf(headers, requestTimeoutMs), client };
    const identity = { method: "POST", route, key: "", details: [], contentType: "" };
    return {
      options,
      idempotency: () => idempotencyOf(headers, digest, identity, body),
      refused: (answer: WriteAnswer | Failure) =>
        answer.ok
          ? refusedWrite(answer.applied)
          : failureResponse(answer, route, options.forward === "redirect"),
    };
  };
  const held = (name: string, token: number, ttlMs: number) => {
    const guard = { prefix: placePrefix(linePrefix(kind, name), token), exists: true };
    return Response.json({ name, token, ttlMs, guard });
  };

  const acquire = schemaRoute(
    {
      description:
        "Waiting clients stand in line. Only the token protects: a resource that refuses lower ones " +
        "than the highest it has seen can't be harmed by a holder that was paused.",
      responses: {
        ...common,
        200: json("It is held, for `ttlMs` from this answer on.", HeldSchema),
        409: problemResponse("locked: another one holds it; `token` and `ttlMs` are that one's."),
      },
    },
    AcquireSchema,
    KeyedHeaders,
    async ({ name, ttl, wait, value = null }, request) => {
      const { options, idempotency, refused } = asked(path, request);
      const prefix = prefixOf(kind, name);
      const ttlMs = Math.round(ttl * 1000);
      const stored = storedValueOf({ json: value }, prefix, service.valueSizeBytesMax);
      const place = { ...stored, ttlMs, waitMs: Math.round(wait * 1000) };
      const acquired = await lines.acquire(prefix, place, idempotency(), options);
      if ("ok" in acquired) return refused(acquired);
      switch (acquired.kind) {
        case "held":
          return held(name, acquired.token, acquired.ttlMs);
        case "lost":
          return problem("no-lease", "The place in the line has ended while it was waited for");
        case "refused":
          return refused(acquired.answer);
        case "locked": {
          const members = acquired.holder && holderMembers(acquired.holder);
          return problem("locked", "Another one holds it", { members });
        }
      }
    },
  );

  const renew = schemaRoute(
    {
      responses: {
        ...common,
        200: json("Done.", HeldSchema),
        409: problemResponse("no-lease: it has ended, and may be held by another one."),
      },
    },
    TokenSchema,
    KeyedHeaders,
    async ({ name, token }, request) => {
      const { options, idempotency, refused } = asked(`${path}/renew`, request);
      const answer = await lines.renew(
        { prefix: prefixOf(kind, name), token, options },
        idempotency(),
      );
      const result = answer.ok ? answer.applied.result : undefined;
      if (result?.kind !== "txn") return refused(answer);
      const [lease] = result.results;
      return lease?.kind === "lease"
        ? held(name, token, lease.ttlMs)
        : problem("no-lease", "Its key was deleted");
    },
  );

  const wait = schemaRoute(
    {
      description:
        "For a place that was taken by a transaction, as the SDK does; it is not renewed.",
      responses: {
        ...common,
        200: json("Its turn has come, or the time is over.", FrontSchema),
        409: problemResponse("no-lease: the place has ended."),
      },
    },
    TurnSchema,
    KeyedHeaders,
    async ({ name, token, wait, leave }, request) => {
      const { options, refused } = asked(`${path}/wait`, request);
      const standing = { prefix: prefixOf(kind, name), token, options };
      const turn = await lines[leave ? "turnOrLeave" : "turn"](standing, wait * 1000);
      if ("ok" in turn) return refused(turn);
      return turn.kind === "lost"
        ? problem("no-lease", "The place in the line has ended")
        : Response.json({ front: turn.kind === "front" });
    },
  );

  const release = schemaRoute(
    {
      responses: { ...common, 200: json("The next one in line has it now.", ReleasedSchema) },
    },
    TokenSchema,
    KeyedHeaders,
    async ({ name, token }, request) => {
      const { options, idempotency, refused } = asked(`${path}/release`, request);
      const answer = await lines.release(
        { prefix: prefixOf(kind, name), token, options },
        idempotency(),
      );
      const result = answer.ok ? answer.applied.result : undefined;
      const [dropped] = result?.kind === "txn" ? result.results : [];
      return dropped?.kind === "dropped"
        ? Response.json({ released: dropped.dropped })
        : refused(answer);
    },
  );

  const holder = schemaRoute(
    {
      responses: {
        ...common,
        200: json("The one in front.", ShownSchema),
        404: problemResponse("There is none."),
      },
    },
    HolderSchema,
    KeyedHeaders,
    async ({ name }, request) => {
      const { options, refused } = asked(`${path}/holder`, request);
      const found = await lines.holder(prefixOf(kind, name), options);
      if (found === undefined) return problem("not-found", "The line is empty");
      if ("ok" in found) return refused(found);
      const { record } = found;
      const value = storedMembers(record.value, record.contentType);
      const { token, ttlMs } = holderMembers(found);
      const body = `{"name":${JSON.stringify(name)},"token":${token},"ttlMs":${ttlMs},${value}}`;
      return new Response(body, { headers: { "content-type": "application/json" } });
    },
  );
  return { acquire, renew, wait, release, holder };
}

function holderMembers({ record, timeMs }: Holder): { token: number; ttlMs: number } {
  const { createRevision: token, expiresAtMs = timeMs } = record;
  return { token, ttlMs: ttlLeftMs(expiresAtMs, timeMs) };
}
