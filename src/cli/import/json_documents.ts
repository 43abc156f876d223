// Parses the import formats that are one JSON document: a plain object of keys and values, the
// output of `etcdctl get -w json`, and the output of `consul kv export`.

import { utf8Bytes } from "../../base/bytes.ts";
import { BYTES_TYPE, TEXT_TYPE } from "../../base/content_type.ts";
import { skipSpace, skipString, skipValue } from "../../client/encoding/json_slices.ts";
import { JSON_TYPE } from "../../client/encoding/value.ts";
import { errorMessage } from "../exit.ts";
import { decodeBase64, preferText } from "../format.ts";
import { describeDocument } from "./foreign_formats.ts";
import { KeyTally } from "./key_tally.ts";
import type { DocumentOptions, ImportFormat, ImportRecord, ParsedDocument } from "./records.ts";

type Members = Readonly<Record<string, unknown>>;

/** Field names that mark an object as a line of NDJSON instead of a map of keys. */
export const NDJSON_NAME =
  /^(key|key64|value|json|encoding|contentType|ttl|ttlMs|expiresAt|revision|createRevision|part|more|done|op)$/i;

function isObject(value: unknown): value is Members {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Parses a JSON document in the given format, or in the format that its shape suggests. */
export function parseJsonDocument(text: string, options: DocumentOptions): ParsedDocument {
  const { format } = options;
  let root: unknown;
  try {
    root = JSON.parse(text);
  } catch (cause) {
    rejectLines(text);
    const hint = /\}\s*\{/.test(text)
      ? '. Several objects must be one per line, each with "key" and "value": see jq -c . FILE'
      : /[{,]\s*[\u201c\u201e\u00ab]/.test(text)
      ? '. JSON needs straight quotes: "'
      : /,\s*[\]}]\s*[\]}]?\s*$/.test(text.slice(-200))
      ? ". Remove the comma after the last item"
      : "";
    const reason = errorMessage(cause).replace(/\s+/g, " ");
    throw new TypeError(`The input is not valid JSON: ${reason}${hint}`);
  }
  switch (format ?? detectFormat(root)) {
    case "ndjson":
      // This is the end line of an empty export whose fields were reordered.
      return { records: () => [], warnings: [] };
    case "etcd":
      return parseEtcd(root, options);
    case "consul":
      return parseConsul(root, options);
    default:
      return parseObject(root, text);
  }
}

/** Throws `TypeError` if a text has one object per line, but other fields than NDJSON has. */
function rejectLines(text: string): void {
  let first: Members;
  try {
    first = JSON.parse(/^\s*(\{.*)\s+\{/.exec(text)?.[1] ?? "");
  } catch {
    return;
  }
  const names = Object.keys(first).slice(0, 10).map((name) => JSON.stringify(name)).join(", ");
  const what = describeDocument(first) ??
    `NDJSON with the fields ${names}, but a line needs "key" and "value": convert it with ` +
      "jq -c '{key: .NAME, value: .}' FILE";
  throw new TypeError(`The input is ${what}`);
}

function detectFormat(root: unknown): ImportFormat {
  if (Array.isArray(root)) {
    if (root.every((entry) => isObject(entry) && ("flags" in entry || "Flags" in entry))) {
      return "consul";
    }
    throw new TypeError(
      "The input is an array, but not from consul kv export: for one object per line, convert " +
        "it with jq -c '.[]' FILE",
    );
  }
  const members = root as Members;
  const { header, kvs } = members;
  if (Array.isArray(kvs) || (isObject(header) && "cluster_id" in header)) return "etcd";
  const foreign = describeDocument(members);
  if (foreign !== undefined) {
    throw new TypeError(`The input is ${foreign}, or pass --format json to import each field`);
  }
  const names = Object.keys(members);
  const has = (pattern: RegExp) => names.some((name) => pattern.test(name));
  if (members.done === true && has(/^(count|watchCursor)$/) && names.length <= 4) return "ndjson";
  if (has(/^key(64)?$/i) && has(/^(value|json)$/i)) {
    throw new TypeError(
      "The input is one object with a key and a value: put it on one line with jq -c . FILE, " +
        "or pass --format json to import each of its fields as a key",
    );
  }
  return "json";
}

/** Yields the name and the range of the value of each field in a valid JSON object. */
function* readFields(text: string): Generator<readonly [name: string, start: number, end: number]> {
  for (let at = skipSpace(text, text.indexOf("{") + 1); text[at] === '"';) {
    const nameEnd = skipString(text, at);
    const start = skipSpace(text, skipSpace(text, nameEnd) + 1);
    const end = skipValue(text, start);
    yield [JSON.parse(text.slice(at, nameEnd)), start, end];
    at = skipSpace(text, skipSpace(text, end) + 1);
  }
}

/**
 * Imports each field as a key. A string becomes text, and any other value keeps its JSON source.
 */
function parseObject(root: unknown, text: string): ParsedDocument {
  if (!isObject(root)) throw new TypeError("The input is not a JSON object");
  // The parsed object is reused as the index of each name's last occurrence, which wins.
  const starts = root as Record<string, unknown>;
  for (const [name, start] of readFields(text)) starts[name] = start;
  function* records(): Generator<ImportRecord> {
    for (const [name, start, end] of readFields(text)) {
      if (starts[name] !== start) continue;
      const where = `Field ${JSON.stringify(name.slice(0, 100))}`;
      const key = utf8Bytes(requireText(name, where));
      const source = text.slice(start, end).trim();
      yield source.startsWith('"')
        ? { key, value: requireText(JSON.parse(source), where), contentType: TEXT_TYPE, where }
        : { key, value: source, contentType: JSON_TYPE, where };
    }
  }
  return { records, warnings: [] };
}

/** A record of etcd or Consul, with what an import cannot keep of it. */
interface ForeignRecord extends ImportRecord {
  /** What ends the key in its source, if anything does. */
  readonly lease: string | undefined;
  readonly hasFlags?: boolean;
}

/** Returns the records of an array's entries, after one pass that finds what is not kept. */
function parseEntries(
  entries: readonly unknown[],
  { leasedKeys }: DocumentOptions,
  parse: (entry: unknown, where: string) => ForeignRecord,
): ParsedDocument {
  const parseAll = () => entries.values().map((entry, i) => parse(entry, `Entry ${i + 1}`));
  const isSkipped = ({ lease }: ForeignRecord) => lease !== undefined && leasedKeys === "skip";
  const [leased, losses] = [new KeyTally(), new KeyTally()];
  for (const record of parseAll()) {
    const { key, lease, hasFlags } = record;
    const fate = isSkipped(record) ? "were skipped" : "would never expire";
    if (lease !== undefined) leased.add(`had ${lease}, and ${fate}`, key);
    if (hasFlags && !isSkipped(record)) losses.add("had Consul flags, which are not kept", key);
  }
  const warnings = leased.lines();
  if (leasedKeys === undefined && warnings.length > 0) {
    throw new TypeError(
      `${warnings[0]}. Pass --leased-keys skip to leave them out, or --leased-keys keep`,
    );
  }
  return {
    records: () => parseAll().filter((record) => !isSkipped(record)),
    warnings: leasedKeys === "skip" ? warnings : [],
    losses: losses.lines(),
  };
}

function requireText(value: unknown, where: string): string {
  if (typeof value !== "string") throw new TypeError(`${where} is missing or not a string`);
  if (!value.isWellFormed()) throw new TypeError(`${where} has an unpaired surrogate`);
  return value;
}

function requireBase64(value: unknown, where: string): Uint8Array<ArrayBuffer> {
  const text = requireText(value, where);
  try {
    return decodeBase64(text);
  } catch {
    throw new TypeError(`${where} is not base64`);
  }
}

/** Builds a record from a base64 value. Both tools omit an empty value, or write it as null. */
function toRecord(key: Uint8Array<ArrayBuffer>, base64: unknown, where: string): ImportRecord {
  const bytes = requireBase64(base64 ?? "", `${where}: the value`);
  const contentType = typeof preferText(bytes) === "string" ? TEXT_TYPE : BYTES_TYPE;
  return { key, value: bytes, contentType, where };
}

/** Returns an entry's fields with lower-case names. Rejects a field that `known` does not match. */
function readEntry(entry: unknown, known: RegExp, where: string): Members {
  if (!isObject(entry)) throw new TypeError(`${where} is not an object`);
  const unknown = Object.keys(entry).find((name) => !known.test(name));
  if (unknown !== undefined) throw new TypeError(`${where}: unknown field "${unknown}"`);
  return Object.fromEntries(
    Object.entries(entry).map(([name, value]) => [name.toLowerCase(), value]),
  );
}

const ETCD_FIELD = /^(key|value|create_revision|mod_revision|version|lease)$/;

function parseEtcd(root: unknown, options: DocumentOptions): ParsedDocument {
  const { header, kvs = [], more, count = 0, ...rest } = isObject(root) ? root : {} as Members;
  if (!isObject(header) || !Array.isArray(kvs)) {
    throw new TypeError(
      'The input lacks the "header" or "kvs" of etcdctl get -w json: for a plain object, pass ' +
        "--format json",
    );
  }
  const [other] = Object.keys(rest);
  if (other !== undefined && kvs.length === 0) {
    throw new TypeError(`The input has "${other}" instead of keys: it is not from etcdctl get`);
  }
  if (more === true || Number(count) > kvs.length) {
    throw new TypeError(
      `The etcd export has only ${kvs.length} of ${count} keys: repeat it without --limit and --count-only`,
    );
  }
  const document = parseEntries(kvs, options, (entry, where) => {
    const { key: key64, value, lease } = readEntry(entry, ETCD_FIELD, where);
    const key = requireBase64(key64, `${where}: the key`);
    const hasLease = Number(lease ?? 0) !== 0;
    return { ...toRecord(key, value, where), lease: hasLease ? "an etcd lease" : undefined };
  });
  if (options.format === undefined && kvs.length > 0 && kvs.every(({ value }) => !value)) {
    throw new TypeError(
      "The etcd export has no values: repeat it without --keys-only, or pass --format etcd to " +
        "import empty values",
    );
  }
  return document;
}

/** Fields of `consul kv export`, and of the HTTP API's `?recurse` listing. */
const CONSUL_FIELD = /^(key|value|flags|namespace|partition|session|(lock|create|modify)index)$/i;

function parseConsul(root: unknown, options: DocumentOptions): ParsedDocument {
  if (!Array.isArray(root)) throw new TypeError("The input is not the array of consul kv export");
  let firstScope: string | undefined;
  return parseEntries(root, options, (entry, where) => {
    const fields = readEntry(entry, CONSUL_FIELD, where);
    const scope = JSON.stringify([fields.partition, fields.namespace]);
    if (scope !== (firstScope ??= scope)) {
      throw new TypeError(`${where} is in another Consul namespace: export each one separately`);
    }
    if (!("value" in fields)) throw new TypeError(`${where}: the value is missing`);
    const key = utf8Bytes(requireText(fields.key, `${where}: the key`));
    return {
      ...toRecord(key, fields.value, where),
      lease: fields.session ? "a Consul session" : undefined,
      hasFlags: Number(fields.flags ?? 0) !== 0,
    };
  });
}
