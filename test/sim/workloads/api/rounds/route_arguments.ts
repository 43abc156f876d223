// Generates requests for the routes that access keys from their OpenAPI descriptions. The schemas
// give the structure and the enumerations, and other values come from small pools by field name.
// `coverage_test.ts` fails if a field has no pool.

import { encodeBase64Url } from "../../../../../src/base/base64url.ts";
import { ROUTES } from "../../../../../src/http/routes.ts";
import type { SeededRandom } from "../../../world/random.ts";
import { type HttpRequest, JSON_BODY } from "../http_user.ts";
import type { Json } from "./round.ts";

export interface Operation {
  readonly method: string;
  readonly path: string;
  readonly parameters: readonly Json[];
  /** Schema of the JSON body, if there is one. */
  readonly body: Json;
  /** The schemas that a `$ref` names. */
  readonly schemas: Json;
}

/** The state of a round that arguments refer to. */
export interface RouteContext {
  readonly random: SeededRandom;
  readonly name: string;
  /** Common prefix of all keys. The token may access `${root}a/`. */
  readonly root: string;
  /** The last value of each field in a response. */
  readonly seen: Json;
}

const KEY_SOURCES = ["path", "range", "operations", "lock", "election", "rate"];
/** Fields whose default would outlast the round. */
const ALWAYS_SENT = ["until", "wait"];

const keys = ({ root }: RouteContext) =>
  ["a/1", "a/1", "a/2", "a/2", "a/3", "b/named"].map((key) => root + key);
const bounds = (...names: string[]) => ({ root }: RouteContext) => names.map((name) => root + name);
const numbers = () => [1, 2, 5];
const revisions = ({ seen }: RouteContext) => [0, seen.revision ?? 1];
const tags = ({ seen }: RouteContext) => ["*", `"${seen.revision ?? 1}"`];
const cursors = ({ seen }: RouteContext) => [seen.watchCursor ?? seen.cursor];
const snapshots = ({ seen }: RouteContext) => ["new", seen.snapshot];

export const ROUTE_POOLS: Readonly<Record<string, (context: RouteContext) => unknown[]>> = {
  "Idempotency-Key": ({ name, random }) => [`${name}/${random.int(4)}`],
  "If-Match": tags,
  "If-None-Match": tags,
  "Last-Event-ID": cursors,
  "Pontoon-Min-Applied": () => [1],
  "Pontoon-Session": ({ random }) => [`${random.bytes(16).toHex()};seq=1;ack=0`],
  "Pontoon-Timeout-Ms": () => [2000],
  after: cursors,
  by: () => [-1, 1, "3"],
  contentType: () => ["text/plain", "application/json"],
  cost: numbers,
  createRevision: revisions,
  cursor: ({ seen }) => [seen.cursor],
  end: bounds("a/2", "a/~", "a0", "a0~", "c"),
  // A later deadline would outlast the round.
  expiresAt: () => [1],
  from: keys,
  ifRevision: revisions,
  initial: numbers,
  json: () => [1, { a: [null] }],
  key: keys,
  lease: ({ seen }) => [seen.lease ?? 1],
  leaseKey: keys,
  limit: numbers,
  max: () => [5, 9],
  maxStaleness: () => [1000],
  min: () => [-2, 0],
  moment: snapshots,
  name: ({ name }) => [`${name}a`, `${name}a`, `${name}b`],
  offset: () => [0, 3],
  prefix: bounds("a/", "a/", "a/", "a/1", "a", "b/", ""),
  release: ({ seen }) => [seen.reservation],
  reservation: ({ seen }) => [seen.reservation],
  revision: revisions,
  since: ({ seen }) => [seen.applied],
  snapshot: snapshots,
  start: bounds("a/", "a/", "a/1", "a.", ""),
  stream: () => ["none"],
  suffix: () => ["", "-x"],
  token: ({ seen }) => [seen.token ?? 1],
  ttl: () => [0.5, 0.7],
  value: () => ["1", "text"],
  wait: () => [0, 0.02],
  window: () => [1, 1000],
};

let operations: Promise<Operation[]> | undefined;

/** Loads the descriptions. A simulated run must do so before it starts. */
export function loadOperations(): Promise<Operation[]> {
  return operations ??= Promise.all(
    ROUTES.filter(({ keys }) => KEY_SOURCES.includes(keys!)).map(async (route) => {
      const { describeApi, toRouteConfigs } = await import(
        "../../../../../src/http/openapi/spec.ts"
      );
      const description = "document" in route
        ? (await route.document())({ responseBudget: {} } as Json).description
        : undefined;
      const { paths, components }: Json = describeApi(toRouteConfigs(route, description));
      const { method, path } = route;
      const { parameters = [], requestBody } = paths[path][method.toLowerCase()];
      const body = requestBody?.content["application/json"]?.schema;
      return { method, path, parameters, body, schemas: components?.schemas };
    }),
  );
}

/** Returns the alternatives of a schema. */
function expand(schema: Json, schemas: Json): Json[] {
  if (schema.$ref) return expand(schemas[schema.$ref.split("/").at(-1)], schemas);
  return (schema.oneOf ?? schema.anyOf ?? schema.allOf)?.flatMap((part: Json) =>
    expand(part, schemas)
  ) ?? [schema];
}

/** Returns the values that a schema enumerates, if it does. */
function listConstants({ type, enum: values, const: value }: Json): unknown[] | undefined {
  if (type === "boolean" || type === "null") {
    return values ?? (type === "null" ? [null] : [true, false]);
  }
  return values ?? (value === undefined ? undefined : [value]);
}

/** Returns the names of the pools that an operation needs. */
export function listPooledFields({ parameters, body, schemas }: Operation): string[] {
  const visit = (name: string, outer: Json): string[] =>
    expand(outer, schemas).flatMap((schema) => {
      if (schema.items) return visit(name, schema.items);
      if (schema.properties) {
        return Object.entries(schema.properties).flatMap((field) => visit(...field));
      }
      return listConstants(schema) ? [] : [name.replace(/64$/, "")];
    });
  const fields = parameters.flatMap(({ name, schema }) => visit(name, schema));
  return [...fields, ...body?.$ref || body?.properties ? visit("", body) : []];
}

export function drawRequest(context: RouteContext, operation: Operation): HttpRequest {
  const { random } = context;
  const { method, parameters, body, schemas } = operation;
  const drawValue = (name: string, outer: Json): unknown => {
    const schema = random.pick(expand(outer, schemas));
    if (schema.items) {
      return Array.from({ length: 1 + random.int(2) }, () => drawValue(name, schema.items));
    }
    if (schema.properties) return drawFields(schema.properties, schema.required ?? []);
    return random.pick(listConstants(schema) ?? ROUTE_POOLS[name](context));
  };
  const drawFields = (properties: Json, required: readonly string[]): Json => {
    const fields: Json = {};
    const names = Object.keys(properties).filter((name) => !name.endsWith("64"));
    const usual = ["key", "prefix", "then", "value"];
    for (const name of names) {
      const isLockTtl = name === "ttl" && "wait" in properties;
      const isNeeded = required.includes(name) || ALWAYS_SENT.includes(name) || isLockTtl;
      const chance = usual.includes(name) ? 0.85 : Math.min(0.4, 1.5 / names.length);
      const value = isNeeded || random.chance(chance)
        ? drawValue(name, properties[name])
        : undefined;
      if (value === undefined) continue;
      if (`${name}64` in properties && random.chance(0.3)) {
        fields[`${name}64`] = encodeBase64Url(`${value}`);
      } else fields[name] = value;
    }
    return fields;
  };
  const [inPath, query, headers] = ["path", "query", "header"].map((place) => {
    const own = parameters.filter((parameter) => parameter.in === place);
    const required = own.filter((parameter) => parameter.required).map(({ name }) => name);
    return drawFields(Object.fromEntries(own.map(({ name, schema }) => [name, schema])), required);
  });
  const route = operation.path.replace("{key}", encodeURIComponent(inPath.key));
  const path = `${route}?${new URLSearchParams(query)}`;
  if (body?.$ref || body?.properties) {
    return {
      method,
      path,
      headers: { ...headers, ...JSON_BODY },
      body: JSON.stringify(drawValue("", body)),
    };
  }
  if (!operation.path.endsWith("/items")) {
    return { method, path, headers, ...method === "PUT" && { body: "1" } };
  }
  return {
    method,
    path,
    headers: { ...headers, "content-type": "application/x-redis-list+json" },
    body: '["1"]',
  };
}
