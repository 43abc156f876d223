// Checks that keys and values of every encoding survive each way of writing and reading them.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { latin1FromBytes, utf8Bytes } from "../../../../../src/base/bytes.ts";
import { Feature } from "../../../../../src/base/levels.ts";
import type { Key } from "../../../../../src/client/encoding/key.ts";
import type { Entry } from "../../../../../src/client/types.ts";
import { encodeBase64Url } from "../../../../../src/base/base64url.ts";
import { SMALL_VALUES } from "../../../limits/ranges.ts";
import type { SeededRandom } from "../../../world/random.ts";
import { limit } from "../../../reach/recorder.ts";
import { TIMEOUT_MS } from "../environment.ts";
import { NodeClient, type Round } from "./round.ts";

const TEXT = "text/plain; charset=utf-8";
const BYTES = "application/octet-stream";
const JSON_TYPE = "application/json";
/** Endings of keys that a URL, JSON or UTF-8 could mangle. One character stands for one byte. */
const SUFFIXES = [
  "a b+c",
  "%2F?#&=",
  "/ttl",
  "/../x",
  '"\\\n',
  "\0",
  "\xc3\xa9",
  "\xff\xfe",
  "\xc3",
];

interface Sample {
  readonly written: unknown;
  /** Value that a read returns. */
  readonly read: unknown;
  readonly contentType: string;
  readonly bytes: Uint8Array;
}

function drawSample(random: SeededRandom): Sample {
  const text = (value: string, contentType = TEXT) => ({
    written: value,
    read: value,
    contentType,
    bytes: utf8Bytes(value),
  });
  const json = (value: unknown) => ({
    ...text(JSON.stringify(value), JSON_TYPE),
    written: value,
    read: value,
  });
  const binary = (bytes: Uint8Array, written: unknown = bytes, contentType = BYTES) => ({
    written,
    read: bytes,
    contentType,
    bytes,
  });
  const bytes = Uint8Array.from(random.bytes(8 + random.int(300)));
  const nested = { a: [1.5e-9, -2, null, true, false, {}], 'é"\n': "\u2028\0\\😀", z: [[]] };
  return random.pick<() => Sample>([
    () => text(random.pick(["", "null", "\ufeffa", 'é😀\r\n\0"\\', "data: x\n\n"])),
    () => text("a,é\n".repeat(random.int(400)), "text/csv"),
    () => json(random.pick([null, 0, false, [], nested, 2 ** 53 - 1])),
    () => json(random.chance(0.3) ? Array(600).fill(nested) : [nested]),
    () => ({ ...text('{ "a":\n1 }', "application/ld+json"), read: { a: 1 } }),
    () => binary(bytes.subarray(random.int(bytes.length + 1))),
    () => binary(bytes, bytes.buffer, "image/png"),
    () => binary(bytes.subarray(2, 8), new DataView(bytes.buffer, 2, 6)),
    () => binary(utf8Bytes("valid UTF-8")),
  ])();
}

/** Returns the form in which the SDK reports a key: a string if it is valid UTF-8. */
function toKey(latin1: string): Key {
  const bytes = Uint8Array.from(latin1, (byte) => byte.charCodeAt(0));
  const text = new TextDecoder().decode(bytes);
  return latin1FromBytes(utf8Bytes(text)) === latin1 ? text : bytes;
}

async function write({ env, kv }: Round, key: Key, sample: Sample): Promise<number> {
  const { written: value, contentType } = sample;
  const options = [TEXT, BYTES, JSON_TYPE].includes(contentType) ? {} : { contentType };
  switch (env.random.pick(["set", "atomic", "batch"])) {
    case "set":
      return (await kv.set(key, value, options)).revision;
    case "atomic": {
      const result = await kv.atomic().check({ key, revision: 0 }).set(key, value, options)
        .commit();
      assert(result.ok, "an absent key failed its check");
      return result.results[0].revision;
    }
    default: {
      const [result] = await kv.batch([{ op: "put", key, value, ifRevision: 0, ...options }]);
      if (result.op === "error") throw result.error;
      assert(result.op === "put" && result.result.ok, "an absent key failed its condition");
      return result.result.revision;
    }
  }
}

export async function checkValues(round: Round): Promise<void> {
  const { env: { random }, kv, name } = round;
  const prefix = random.pick([`${name}/`, `{${name}}`]);
  const names = [...new Set([1, 2, 3, 4].map(() => prefix + random.pick(SUFFIXES)))].sort();
  const [keys, samples] = [names.map(toKey), names.map(() => drawSample(random))];
  const lossy = random.pick([new Map([[1, 2]]), [1n], "\ud800", undefined]);
  await assertRejects(() => kv.set(keys[0], { a: new Set([1]) }), TypeError);
  await assertRejects(async () => await kv.set(keys[0], lossy), TypeError);
  const { cursor: after } = await kv.changes({ prefix });
  const revisions: number[] = [];
  for (const [i, key] of keys.entries()) revisions.push(await write(round, key, samples[i]));

  const expected = samples.map((
    { read, contentType },
    i,
  ) => [keys[i], read, contentType, revisions[i]]);
  const show = (entries: readonly unknown[]) =>
    (entries as Entry[]).map((
      { key, value, contentType, revision },
    ) => [key, value, contentType, revision]);
  assertEquals(show(await kv.getMany(keys)), expected);
  const pageSize = 1 + random.int(4);
  assertEquals(show(await Array.fromAsync(kv.list({ prefix }, { pageSize }))), expected);
  assertEquals(await kv.count({ prefix }), keys.length);
  const at = random.int(keys.length);
  const options = { keysOnly: true, reverse: true, limit: 2, pageSize };
  const below = await Array.fromAsync(kv.list({ prefix, end: keys[at] }, options));
  assertEquals(below.map(({ key }) => key), keys.slice(0, at).reverse().slice(0, 2));
  if (samples[at].contentType.endsWith("json")) {
    const { value } = await kv.get<string>(keys[at], { json: "text" });
    assertEquals(utf8Bytes(value!), samples[at].bytes);
  }

  const http = await NodeClient.find(round);
  const path = `/key?key64=${encodeBase64Url(names[at])}`;
  const { bytes, headers } = await http.send({ method: "GET", path: `${path}&raw` }, 200);
  assertEquals(
    [bytes, headers.get("content-type"), headers.get("etag")],
    [samples[at].bytes, samples[at].contentType, `"${revisions[at]}"`],
  );
  await checkReplay(http, `/key/${name}`);
  await checkEditedJson(round, `${name}.edited`);

  // A retry counts only the keys that were left.
  const { deletedCount } = await kv.clear({ prefix }, { timeoutMs: TIMEOUT_MS });
  // A partition forgets the count if enough other deletions start before it responds.
  const mayBeForgotten = limit("CLEARINGS_MAX") <= Math.max(...SMALL_VALUES.CLEARINGS_MAX);
  assert(
    deletedCount === undefined ? mayBeForgotten : deletedCount <= keys.length,
    `${deletedCount} of ${keys.length} keys were deleted`,
  );
  assertEquals(await kv.count({ prefix }), 0);
  // A shrunk history may have dropped the changes, so this check comes last.
  const { changes, complete } = await kv.changes({ prefix }, { after });
  for (const [i, key] of complete ? keys.entries() : []) {
    const own = changes.filter((change) => String(change.key) === String(key));
    assertEquals(own.map(({ type }) => type), ["put", "delete"]);
    assertEquals(show([own[0]]), [expected[i]]);
  }
}

/** Checks that a JSON value stays readable after a write in place, whether or not that breaks it. */
async function checkEditedJson({ env, kv }: Round, key: string): Promise<void> {
  if (env.featureLevel() < Feature.editedTypes) return;
  const [value, expected] = env.random.pick([[",2]", [1, 2]], [']},{"a":', '[1]},{"a":']] as const);
  await kv.set(key, [1]);
  await kv.txn({ then: [{ op: "splice", key, offset: 2, value }] });
  const entries = await Array.fromAsync(kv.list({ prefix: key }));
  assertEquals(entries.map((entry) => entry.value), [expected]);
}

/** Checks that an idempotency key replays its result, and rejects a different request. */
async function checkReplay(http: NodeClient, path: string): Promise<void> {
  // A jump of a clock can end the retention of the idempotency key.
  if (http.round.env.hasClockFaults) return;
  const put = { method: "PUT", path, headers: { "idempotency-key": path }, body: "first" };
  const first = await http.send(put, 201);
  const replay = await http.send(put, 201);
  assertEquals([replay.text, replay.headers.get("pontoon-replayed")], [first.text, "true"]);
  await http.send({ ...put, body: "second" }, 422);
  const { value, revision } = await http.get(path);
  assertEquals([value, revision], ["first", JSON.parse(first.text).revision]);
}
