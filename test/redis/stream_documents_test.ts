// Tests the JSON document that stores an inline stream: entry IDs, format and partial updates.

import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { bytesFromLatin1, latin1FromBytes, utf8TextOrUndefined } from "../../src/base/bytes.ts";
import { Stream } from "../../src/redis_data/stream.ts";
import { ConsumerGroup } from "../../src/redis_data/stream_group.ts";
import { compareIds, idAfter, idBefore } from "../../src/redis_data/stream_id.ts";
import {
  CONTENT_TYPES,
  decodeStoredCollection,
  encodeCollection,
} from "../../src/redis_data/codec.ts";
import { expectInlineValue, plainValue } from "../../src/store/mod.ts";
import { scale } from "../support/scale.ts";
import { testSeed } from "../support/seed.ts";
import { replies } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

const GREATEST = "18446744073709551615";

Deno.test("stream IDs compare as pairs of integers and have a successor and predecessor", async () => {
  const number = fc.oneof(fc.bigInt(0n, 20n), fc.bigInt(0n, 2n ** 64n - 1n));
  const pair = fc.tuple(number, number);
  await fc.assert(
    fc.property(pair, pair, ([a, b], [c, d]) => {
      const order = a === c ? b - d : a - c;
      assertEquals(
        Math.sign(compareIds(`${a}-${b}`, `${c}-${d}`)),
        order < 0 ? -1 : Number(order > 0),
      );
      const next = idAfter(`${a}-${b}`);
      if (next !== undefined) assertEquals(idBefore(next), `${a}-${b}`);
    }),
    { seed: testSeed() },
  );
  assertEquals(idAfter(`5-${GREATEST}`), "6-0");
  assertEquals([idBefore("0-0"), idAfter(`${GREATEST}-${GREATEST}`)], [undefined, undefined]);
});

Deno.test("a stream round-trips through a UTF-8 JSON document", async () => {
  const text = fc.uint8Array({ maxLength: 6 }).map(latin1FromBytes);
  const record = fc.array(fc.tuple(text, text), { minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.property(fc.array(record, { maxLength: 8 }), fc.uniqueArray(text), (records, names) => {
      const stream = new Stream();
      for (const pairs of records) {
        const [fields, values] = [0, 1].map((side) => pairs.map((pair) => pair[side]));
        stream.add({ id: stream.idAt(7)!, fields, values });
      }
      const group = new ConsumerGroup("0-0", undefined);
      names.forEach((consumer, i) => {
        group.seenMs.set(consumer, i);
        group.put({ id: `${i}-1`, consumer, deliveredMs: i, deliveries: 2 });
        stream.groups.set(consumer, group);
      });
      const document = encodeCollection(stream);
      JSON.parse(utf8TextOrUndefined(bytesFromLatin1(document))!);
      const read = decodeStoredCollection("stream", document);
      assertEquals(read, stream);
    }),
    { seed: testSeed(), numRuns: scale(30, 300) },
  );
});

Deno.test("the document lists entries, groups and pending entries in readable form", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await test.setTime(client, 5000);
  await replies(
    client,
    "XADD s 1-1 name ann age 5",
    "XADD s 2-0 name bob age 6",
    "XADD s 3-0 gone Köln",
    "XDEL s 3-0",
    "XGROUP CREATE s team 0",
    "XREADGROUP GROUP team x COUNT 1 STREAMS s >",
  );
  const record = test.node.store.get("s")!;
  assertEquals(record.contentType, CONTENT_TYPES.stream);
  assertEquals(JSON.parse(plainValue(expectInlineValue(record.value))), {
    entries: [["1-1", 0, "ann", "5"], ["2-0", 0, "bob", "6"]],
    fields: [["name", "age"]],
    last: "3-0",
    added: 3,
    deleted: "3-0",
    groups: {
      team: {
        last: "1-1",
        read: null,
        consumers: { x: { seen: 5000, pending: [["1-1", 5000, 1]] } },
      },
    },
  });
});

Deno.test("a malformed stream document is rejected and left unchanged", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const whole = {
    entries: [["1-0", 0, "a"], ["2-0", 0, "b"]],
    fields: [["f"]],
    last: "2-0",
    added: 2,
    deleted: "0-0",
    groups: {
      g: { last: "0-0", read: 0, consumers: { c: { seen: 0, pending: [["1-0", 0, 1]] } } },
    },
  };
  const write = (document: unknown) =>
    test.node.write(
      {
        kind: "put",
        key: "s",
        value: bytesFromLatin1(JSON.stringify(document)),
        contentType: CONTENT_TYPES.stream,
      },
      undefined,
      { forward: "forward", timeoutMs: 1000 },
    );
  await write(whole);
  assertEquals(await client.call("XLEN", "s"), 2);
  const { g } = whole.groups;
  for (
    const wrong of [
      [],
      {},
      { ...whole, entries: [["1-0", 1, "a"]] },
      { ...whole, entries: [["1-0", 0]] },
      { ...whole, entries: [["1-0", 0, 5]] },
      { ...whole, entries: [["01-0", 0, "a"]] },
      { ...whole, entries: whole.entries.toReversed() },
      { ...whole, last: "1-0" },
      { ...whole, last: "9" },
      { ...whole, added: 1 },
      { ...whole, fields: [["f", "g"]] },
      { ...whole, groups: { g: { ...g, read: -1 } } },
      { ...whole, groups: { g: { ...g, consumers: { c: { seen: 0 } } } } },
      {
        ...whole,
        groups: { g: { ...g, consumers: { ...g.consumers, d: g.consumers.c } } },
      },
    ]
  ) {
    await write(wrong);
    const error =
      "ERR Cannot decode the stream: it was written through another API and is not in the form of a stream";
    assertEquals(await replies(client, "XLEN s", "XADD s * a b"), [error, error]);
    assertEquals(JSON.parse(plainValue(expectInlineValue(test.node.store.get("s")!.value))), wrong);
  }
});

Deno.test("an update to a large stream document is written as a splice", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("CONFIG", "SET", "structure-max-document-bytes", 1_000_000);
  await client.pipeline(
    Array.from({ length: 500 }, (_, i) => ["XADD", "s", `${i + 1}-0`, "name", "x".repeat(20)]),
  );
  await replies(client, "XGROUP CREATE s g 0", "EXPIRE s 100");
  const { writes } = test.node;
  const plain = () => plainValue(expectInlineValue(test.node.store.get("s")!.value));
  const shown = () => {
    const { entries, fields } = JSON.parse(plain());
    return entries.map(([id, place, ...values]: [string, number, ...string[]]) => [
      id,
      fields[place].flatMap((field: string, i: number) => [field, values[i]]),
    ]);
  };
  for (
    const line of [
      "XADD s 501-0 name new",
      "XREADGROUP GROUP g me COUNT 9 STREAMS s >",
      "XACK s g 1-0 2-0 3-0",
      "XADD s 502-0 other new",
    ]
  ) {
    writes.length = 0;
    await replies(client, line);
    const [{ command }] = writes;
    assertEquals(command.kind === "txn" && command.then.map(({ kind }) => kind), ["splice"], line);
    assertEquals(shown(), await client.call("XRANGE", "s", "-", "+"), line);
  }
  assertEquals(
    await replies(client, "XLEN s", "XACK s g 4-0 4-0 5-0", "TTL s", "XTRIM s MAXLEN 1", "XLEN s"),
    [502, 2, 100, 501, 1],
  );
  assertEquals(JSON.parse(plain()).entries, [["502-0", 0, "new"]]);
});
