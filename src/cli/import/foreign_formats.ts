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

/** Fields that together identify a JSON document. */
const DOCUMENTS: readonly (readonly [readonly string[], string])[] = [
  [["action", "node"], `a response of etcd's v2 API: ${TO_LINES}`],
  [["Header", "Events"], `the output of etcdctl watch: ${FROM_ETCD}`],
  [["Items", "Count", "ScannedCount"], `a DynamoDB scan: ${TO_LINES}`],
  [["request_id", "lease_id", "data"], "a Vault response: extract the secret with jq .data"],
  [["apiVersion", "kind", "metadata"], "a Kubernetes object: extract its keys with jq .data"],
];

/** Returns a description of a text's format with advice, or undefined if it is unknown. */
export function describeText(text: string): string | undefined {
  const head = text.slice(0, 1000).trimStart();
  return TEXTS.find(([pattern]) => pattern.test(head))?.[1];
}

/** Works like `describeText`, for the fields of a JSON object. */
export function describeDocument(members: object): string | undefined {
  return DOCUMENTS.find(([names]) => names.every((name) => Object.hasOwn(members, name)))?.[1];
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
