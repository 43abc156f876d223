// Recognizes the output of other tools that `kv import` cannot read, so that it is named with the
// right advice instead of being read as CSV or as a plain JSON object.

const FROM_ETCD = 'import the output of etcdctl get "" --prefix -w json';
const FROM_REDIS = "load it into Redis and use import --redis HOST:PORT";
const TO_LINES = 'convert it to lines with "key" and "value"';

/** Patterns for the start of a text that has no CSV header. */
const TEXTS: readonly (readonly [RegExp, string])[] = [
  [/^(#TS:\d+\r\n)?\*\d+\r?\n\$\d+\r?\n/, `in the Redis protocol: ${FROM_REDIS}`],
  [/^file \S+ seq \d+ type [bih]/, `the manifest of a Redis append-only file: ${FROM_REDIS}`],
  [
    /^(SELECT \d+\s|(SET|MSET|HSET|HMSET|RPUSH|LPUSH|SADD|ZADD|XADD) \S+ (?!=)\S)/,
    "a list of Redis commands: pipe it into redis-cli, connected to a node's Redis port",
  ],
  [/^"ClusterID" : /, `the output of etcdctl -w fields: ${FROM_ETCD}`],
  [/^key=\S+ exp=-?\d+ /, "a Memcached metadump, which has no values"],
  [
    /^(-- .*dump|PRAGMA |BEGIN TRANSACTION;|CREATE TABLE |INSERT INTO )/im,
    "SQL: export the table as CSV",
  ],
  [/^<(\?xml|!DOCTYPE|html)/i, `XML or HTML: ${TO_LINES}`],
  [/^---\s*\n|^[\w.-]+:( .*)?\r?\n\s*[\w. -]+:/, "YAML: convert it to JSON, as with yq -o json"],
  [
    /^(export )?[\w.-]{4,} ?=.*\r?\n(export )?[\w.-]+ ?=/m,
    `a list of NAME=VALUE lines: ${TO_LINES}`,
  ],
];

/**
 * Fields that together identify a JSON document, each with a pattern for the start of its JSON. The
 * names alone also occur in ordinary objects, which must be imported.
 */
const DOCUMENTS: readonly (readonly [Readonly<Record<string, RegExp>>, string])[] = [
  [
    {
      action: /^"(get|set|create|update|delete|expire|compareAnd\w+)"/,
      node: /^\{("dir":true|"key":"\/)/,
    },
    `a response of etcd's v2 API: ${TO_LINES}`,
  ],
  [{ Header: /^\{"cluster_id":/, Events: /^\[/ }, `the output of etcdctl watch: ${FROM_ETCD}`],
  [
    { Items: /^\[(\]|\{"[^"]*":\{"[A-Z]+":)/, Count: /^\d/, ScannedCount: /^\d/ },
    `a DynamoDB scan: ${TO_LINES}`,
  ],
  [
    { request_id: /^"[\da-f-]{36}"/, lease_id: /^"/, lease_duration: /^\d/, data: /^\{/ },
    "a Vault response: extract the secret with jq .data",
  ],
  [
    { apiVersion: /^"v1"/, kind: /^"(ConfigMap|Secret)"/, metadata: /^\{/, data: /^\{/ },
    "a Kubernetes object: extract its keys with jq .data",
  ],
];

/** Returns a description of a text's format with advice, or undefined if it is unknown. */
export function describeText(text: string): string | undefined {
  const head = text.slice(0, 1000).trimStart();
  return TEXTS.find(([pattern]) => pattern.test(head))?.[1];
}

/** Returns whether a cell is a `DUMP` payload: a type, the value, the RDB version and a checksum. */
function isHexadecimalDump(cell: string): boolean {
  return cell.length % 2 === 0 && /^[01][\da-f]{23,}$/i.test(cell) &&
    /^0[6-9a-f]00/i.test(cell.slice(-20));
}

/** Works like `describeText`, for a table whose values are unusable as text. */
export function describeTable(text: string): string | undefined {
  const cells = text.trimStart().split(/[\r\n]+/, 2).flatMap((line) => line.split(/[,;\t|"]/));
  if (!cells.some((cell) => isHexadecimalDump(cell.trim()))) return undefined;
  return `a table of Redis DUMP payloads in hexadecimal: ${FROM_REDIS}, or pass --format csv to ` +
    "store its digits as text";
}

/** Works like `describeText`, for the fields of a JSON object. */
export function describeDocument(members: Readonly<Record<string, unknown>>): string | undefined {
  return DOCUMENTS.find(([fields]) =>
    Object.entries(fields).every(([name, start]) => start.test(JSON.stringify(members[name]) ?? ""))
  )?.[1];
}

/** Returns advice about a line of NDJSON that has unknown fields. */
export function adviseOnLine(members: object): string {
  const has = (name: string) => Object.hasOwn(members, name);
  if (!has("key") && !has("key64")) return "For a plain JSON object, pass --format json";
  if (has("type")) {
    return "If a Redis dump tool wrote it, use import --redis HOST:PORT, which keeps types and TTLs";
  }
  return "To drop the other fields, convert it with jq -c '{key, value}' FILE. For a plain JSON " +
    "object, pass --format json";
}
