// Differential property test: the hand-written validation of `/key` and its OpenAPI schemas must
// accept the same random requests. The further spellings of `scalar_parameters.ts` are left out.

import { assert } from "@std/assert";
import * as fc from "fast-check";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { KEY_SIZE_BYTES_MAX } from "../../src/base/limits.ts";
import { toRouteConfigs } from "../../src/http/openapi/spec.ts";
import { KEY_PATH } from "../../src/http/route.ts";
import { ROUTES } from "../../src/http/routes.ts";
import { testSeed } from "../store/support.ts";
import { IS_FULL_SCALE, scale } from "../support/scale.ts";
import { Api, rawRequest } from "./harness.ts";

/** The part of a zod object schema that this test uses. */
interface ObjectSchema {
  readonly shape: Readonly<Record<string, ValueSchema>>;
}

interface ValueSchema {
  safeParse(value: unknown): { success: boolean };
}

interface Asked {
  readonly method: "GET" | "HEAD" | "PUT" | "DELETE";
  /** Key in the path. If undefined, the query has `key64`. */
  readonly key: string | undefined;
  readonly query: Readonly<Record<string, string>>;
  readonly headers: Readonly<Record<string, string>>;
}

/** Error codes that mean that a request is malformed. */
const REFUSALS = [
  "invalid-key",
  "key-too-long",
  "invalid-parameter",
  "invalid-condition",
  "invalid-header",
];

// ------------------------------------------------------------------------------------------- the schemas

/** Reports whether a parameter matches its schema, either as a string or as a number. */
function meets(schema: ValueSchema, text: string): boolean {
  if (schema.safeParse(text).success) return true;
  return /^\d+(?:\.\d+)?(?:e\d+)?$/.test(text) && schema.safeParse(Number(text)).success;
}

function allMeet(
  schema: ObjectSchema | undefined,
  values: Readonly<Record<string, string>>,
  closed: boolean,
): boolean {
  const shape = Object.fromEntries(
    Object.entries(schema?.shape ?? {}).map((
      [name, value],
    ) => [closed ? name : name.toLowerCase(), value]),
  );
  return Object.entries(values).every(([name, text]) => {
    const member = shape[name];
    return member === undefined ? !closed : meets(member, text);
  }) &&
    Object.entries(shape).every(([name, member]) =>
      name in values || member.safeParse(undefined).success
    );
}

const keyRouteConfigs = ROUTES.filter(({ path }) => path === KEY_PATH)
  .flatMap((route) => toRouteConfigs(route));

/**
 * Reports whether the OpenAPI description allows a request, including the rules that it states only
 * in prose.
 */
function isDescribed({ method, key, query, headers }: Asked): boolean {
  const path = key === undefined ? "/key" : "/key/{key}";
  const config = keyRouteConfigs.find((one) =>
    one.path === path && one.method === method.toLowerCase()
  );
  assert(config?.request !== undefined);
  const request = config.request as unknown as {
    params?: ObjectSchema;
    query?: ObjectSchema;
    headers?: ObjectSchema;
  };
  if (key !== undefined) {
    if (!allMeet(request.params, { key }, true)) return false;
    if (utf8Bytes(key).length > KEY_SIZE_BYTES_MAX) return false;
  }
  if ("maxStaleness" in query && query.consistency !== "stale") return false;
  if ("idempotency-key" in headers && "pontoon-session" in headers && method !== "GET") {
    if (method !== "HEAD") return false;
  }
  if (method === "PUT" && "if-match" in headers && "if-none-match" in headers) return false;
  if (method === "DELETE" && "if-none-match" in headers) return false;
  return allMeet(request.query, query, true) && allMeet(request.headers, headers, false);
}

// -------------------------------------------------------------------------------------------- the requests

const pick = (...texts: string[]) => fc.constantFrom(...texts);

const keys = fc.oneof(
  pick(
    "a",
    ".",
    "..",
    "...",
    ".a",
    "a/b",
    "%",
    "ä",
    "k".repeat(4096),
    "k".repeat(4097),
    "ä".repeat(2049),
  ),
  fc.string({ unit: "grapheme", minLength: 1, maxLength: 20 }),
);
const key64s = pick("YQ", "_w", "YR", "A", "", "a+b=", "Li4", "YWJj".repeat(1366));
const queries = {
  ttl: pick("1", "0.001", "0.0005", "0", "-1", "1.5", "1e3", "x", "3162240000", "3162240000.5", ""),
  raw: pick("", "true", "false", "yes"),
  consistency: pick("linearizable", "stale", "eventual", ""),
  maxStaleness: pick("0", "250", "3600000", "3600001", "-1", "1e3", "x"),
  other: pick("1"),
};
const headerTexts = {
  "if-match": pick(
    "*",
    '"0"',
    '"7"',
    '"007"',
    "7",
    'W/"7"',
    '"7.json-gzip"',
    '"7-x"',
    '"7", "8"',
    '"12345678901234567"',
  ),
  "if-none-match": pick("*", '"7"', '"7", W/"8"', '"a b"', "7", ""),
  "pontoon-forward": pick("never", "redirect", "always"),
  "pontoon-timeout-ms": pick("1", "60000", "60001", "0", "-5", "x"),
  "pontoon-min-applied": pick("0", "17", "-1", "x"),
  "idempotency-key": pick("k", "a b", "k".repeat(255), "k".repeat(256)),
  "pontoon-session": pick(
    `${"0".repeat(32)};seq=1;ack=0`,
    `${"0".repeat(32)} ; seq=1 ; ack=0`,
    `${"0".repeat(32)};seq=0;ack=0`,
    "x",
  ),
};

/** Generates a subset of the fields. Each is rare enough that many requests are valid. */
function some(texts: Readonly<Record<string, fc.Arbitrary<string>>>) {
  const members = Object.entries(texts).map(([name, text]) =>
    fc.tuple(fc.nat(5), text).map(([die, value]) => die === 0 ? [name, value] as const : undefined)
  );
  return fc.tuple(...members).map((all) =>
    Object.fromEntries(all.filter((member) => member !== undefined))
  );
}

const asked: fc.Arbitrary<Asked> = fc.tuple(
  pick("GET", "HEAD", "PUT", "DELETE"),
  fc.oneof(keys.map((key) => ({ key })), key64s.map((key64) => ({ key64 }))),
  some(queries),
  some(headerTexts),
).map(([method, place, query, headers]) => ({
  method: method as Asked["method"],
  key: "key" in place ? place.key : undefined,
  query: "key64" in place ? { ...query, key64: place.key64 } : query,
  headers,
}));

function targetOf({ key, query }: Asked): string {
  const path = key === undefined ? "/key" : `/key/${encodeURIComponent(key)}`;
  const parts = Object.entries(query).map(([name, text]) => `${name}=${encodeURIComponent(text)}`);
  return parts.length === 0 ? path : `${path}?${parts.join("&")}`;
}

Deno.test("the /key handlers and their OpenAPI description accept the same requests", async () => {
  const seed = testSeed();
  let accepted = 0;
  let rejected = 0;
  await fc.assert(
    fc.property(asked, async (request) => {
      const api = new Api();
      const body = request.method === "PUT" ? utf8Bytes("v") : undefined;
      const response = await api.app.fetch(
        rawRequest(request.method, targetOf(request), { headers: request.headers, body }),
      );
      const text = request.method === "HEAD" ? "" : await response.text();
      const isRejected = request.method === "HEAD"
        ? response.status === 400 || response.status === 414
        : response.status >= 400 && REFUSALS.includes(JSON.parse(text).code);
      if (isRejected) rejected++;
      else accepted++;
      const described = isDescribed(request);
      assert(
        described === !isRejected,
        `the description ${
          described ? "accepts" : "rejects"
        } the request, but the handler returns ${response.status} ${text}`,
      );
    }),
    { seed, numRuns: scale(80, 800) },
  );
  if (!IS_FULL_SCALE) return;
  assert(accepted > 50 && rejected > 50, `${accepted} accepted, ${rejected} rejected`);
});
