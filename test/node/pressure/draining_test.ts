// Tests of which writes shrink, drain or grow the data of a full node.

import { assertEquals } from "@std/assert";
import {
  CLAIM_SIZE_BYTES_MAX,
  REDIS_DOCUMENT_SIZE_BYTES_MAX,
  RESULT_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { classifyWrite } from "../../../src/node/pressure/draining.ts";
import { joinMembers } from "../../../src/store/txn/batch.ts";
import { exists, get, txn } from "../doubles.ts";

const LIST = "application/x-redis-list+json";
const DOCUMENT_BYTES = REDIS_DOCUMENT_SIZE_BYTES_MAX;
const packed = (plainLength, length) => ({ plainLength, zstd: { length } });
const RECORDS = {
  text: { value: "v".repeat(10), contentType: "text/plain" },
  packed: { value: packed(100, 10), contentType: "text/plain" },
  list: { value: packed(DOCUMENT_BYTES, 10), contentType: LIST },
  longList: { value: packed(DOCUMENT_BYTES + 1, 10), contentType: LIST },
  large: { value: { long: "edits" }, contentType: LIST },
};
const STORE = {
  get: (key) => RECORDS[key],
  metadata: (key) => key === "cold" ? { contentType: "" } : RECORDS[key],
  coldSizeBytes: (key) => key === "cold" ? 10 : 0,
  measureValue: () => DOCUMENT_BYTES,
};
const TTL = { ttlMs: 1 };
const write = (key, length, rest = {}) => ({
  kind: "put",
  key,
  value: new Uint8Array(length),
  ...rest,
});
const splice = (key, offset) => ({ kind: "splice", key, offset, bytes: new Uint8Array(1) });
const remove = (key) => ({ kind: "delete", key });
const claiming = (...then) => txn(then, [exists("text")]);
const finishing = (bytes, ...jobs) => txn([...jobs.map(remove), write("new", bytes)]);
const LARGE = RESULT_SIZE_BYTES_MAX + 11;

const batch = (...txns) => ({ kind: "prepare", ...joinMembers(txns.map((txn) => ({ txn }))) });

const CASES = [
  ["a command without a value to compare", { kind: "time" }, "grows"],
  ["a new key", write("new", 0), "grows"],
  ["a new key that is marked as draining", write("new", 1, { isDraining: true }), "drains"],
  ["a shorter value", write("text", 9), "shrinks"],
  ["a prepared shorter value", { kind: "prepare", txn: txn([write("text", 9)]) }, "shrinks"],
  ["a value of the same length", write("text", 10), "grows"],
  ["a renewed lock", write("text", 10, TTL), "shrinks"],
  ["a lock renewed by its expiry", write("text", 10, { expiry: { kind: "at" } }), "shrinks"],
  [
    "an equal value that keeps its expiry",
    write("text", 10, { expiry: { kind: "keep" } }),
    "grows",
  ],
  ["a longer lock", write("text", 0, { ...TTL, value: packed(11, 1) }), "grows"],
  ["a shorter value that compresses worse", write("packed", 11), "grows"],
  ["a shorter list that compresses worse", write("list", 11), "shrinks"],
  ["a replaced large collection", write("large", 1), "grows"],
  ["a renewed cold lock", write("cold", 10, TTL), "drains"],
  ["a longer cold lock", write("cold", 11, TTL), "grows"],
  ["a shorter cold list", write("cold", 9, { contentType: LIST }), "drains"],
  ["a shorter cold value", write("cold", 9), "grows"],
  ["a splice of a cold value", txn([splice("cold", 0)]), "grows"],
  ["a splice within a list", txn([splice("list", DOCUMENT_BYTES - 1)]), "shrinks"],
  ["a splice beyond a list", txn([splice("list", DOCUMENT_BYTES)]), "grows"],
  ["a splice that unpacks a long list", txn([splice("longList", 0)]), "grows"],
  ["a splice within a string", txn([splice("text", 0)]), "grows"],
  ["an append", txn([{ kind: "append", key: "text" }]), "grows"],
  ["a transaction of draining writes", txn([write("text", 9), write("cold", 9, TTL)]), "drains"],
  ["a move", txn([remove("text"), write("new", 10)]), "drains"],
  ["a batch of a delete and a put", batch(txn([remove("text")]), txn([write("new", 10)])), "grows"],
  [
    "a batch of a delete and a move",
    batch(txn([remove("list")]), txn([remove("text"), write("new", 10)])),
    "drains",
  ],
  ["a job's largest result", finishing(LARGE - 1, "cold"), "drains"],
  ["a larger result", finishing(LARGE, "text", "none"), "outgrows"],
  ["the same result of two jobs", finishing(LARGE, "text", "cold"), "drains"],
  [
    "a batch with a large result",
    batch(finishing(1, "cold"), finishing(LARGE, "text")),
    "outgrows",
  ],
  ["the summary of a collection", finishing(DOCUMENT_BYTES, "large"), "drains"],
  ["a marked result", txn([write("new", 1, { isDraining: true, isOutgrowing: true })]), "outgrows"],
  ["a move of an absent key", txn([remove("none"), write("new", 10)]), "grows"],
  ["a copy", txn([get("text"), write("new", 10)]), "grows"],
  ["a move whose else branch stores", txn([remove("text")], [], [write("new", 1)]), "grows"],
  ["a claim of the largest size", claiming(write("c", CLAIM_SIZE_BYTES_MAX - 1, TTL)), "drains"],
  ["a larger claim", claiming(write("c", CLAIM_SIZE_BYTES_MAX, TTL)), "grows"],
  ...["text", "cold"].map((key) => [
    `a claim that rewrites a ${key} key`,
    claiming(write("c", 0, TTL), write(key, CLAIM_SIZE_BYTES_MAX + 9)),
    "drains",
  ]),
  ["a claim that has read nothing", txn([write("c", 1, TTL)], [exists("none")]), "grows"],
  ["a claim that does not expire", claiming(write("c", 1)), "grows"],
  ["a claim that also appends", claiming(write("c", 1, TTL), splice("text", 0)), "grows"],
  ["a rewrite without a claim", claiming(write("text", 11)), "grows"],
];

for (const [what, command, effect] of CASES) {
  Deno.test(`${what} ${effect} a full node's data`, () => {
    assertEquals(classifyWrite(command, STORE), effect);
  });
}

Deno.test("each stage of a low disk admits less growth for a finished job", () => {
  const marked = (...then) => txn(then.map((one) => ({ ...one, isDraining: true })));
  const commands = {
    result: finishing(2000, "text"),
    event: finishing(100, "text"),
    markedEvent: marked(write("new", 100)),
    move: finishing(10, "text"),
    markedMove: marked(remove("text"), write("new", 10)),
    claim: claiming(write("c", 100, TTL)),
    renewal: txn([write("cold", 10, TTL)]),
  };
  const listAdmitted = (stage) =>
    Object.keys(commands).filter((name) => classifyWrite(commands[name], STORE, stage) === "drains")
      .join(" ");
  assertEquals(["results", "bookkeeping", "none"].map(listAdmitted), [
    "result event markedEvent move markedMove claim renewal",
    "event markedEvent move markedMove claim renewal",
    "move markedMove claim renewal",
  ]);
});
