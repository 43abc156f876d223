// Tests large collections in a partition's state: edits, moves and deletion against an array model,
// and the equality of replicas that loaded snapshots at different times.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { latin1FromRange } from "../../../src/base/bytes.ts";
import { CodecError } from "../../../src/base/codec.ts";
import { Level } from "../../../src/base/levels.ts";
import {
  CollectionEditBuilder,
  type Command,
  type CommandResult,
  encodeEnvelope,
  type Lists,
  mayGrow,
  NewItem,
  Store,
  type TxnCommand,
  txnLimits,
  type TxnOperation,
} from "../../../src/store/mod.ts";
import { largeTest } from "../../support/scale.ts";
import { generator } from "../random.ts";
import { Driver, imageOf, loaded, put, testSeed } from "../support.ts";
import { itemOf, plain, whole } from "./support.ts";

const contentType = "test/long";

function texts(lists: Lists | undefined): string[][] | undefined {
  return lists && Array.from(lists, (list) => {
    const found: string[] = [];
    list?.walk(0, ({ bytes, keyAt, valueAt, end }) =>
      found.push(
        latin1FromRange(bytes, keyAt, valueAt) + "=" + latin1FromRange(bytes, valueAt, end),
      ) > 0);
    return found;
  });
}

/** Builds a transaction that compares the current revision of each key that its operations name. */
function txnOn(store: Store, ...then: TxnOperation[]): TxnCommand {
  const keys = new Set(then.flatMap((one) => "key" in one ? one.key : []));
  return {
    kind: "txn",
    compares: Array.from(keys, (key) => ({
      target: "revision",
      operator: "=",
      key,
      revision: store.get(key)?.revision ?? 0,
    })),
    then,
    else: [],
  };
}

/** Builds an edit that replaces `removed` items of list 0 with `value`, if it is given. */
function splice(
  lists: Lists | undefined,
  key: string,
  place: number,
  removed: number,
  value?: string,
): TxnOperation {
  const builder = new CollectionEditBuilder(lists);
  builder.splice(0, place, removed, value === undefined ? undefined : whole(itemOf("", value)));
  return { kind: "edit", key, contentType, isNew: lists === undefined, edits: builder.take() };
}

largeTest(
  "large collections match an array model under random operations, on every replica",
  () => {
    const random = generator(testSeed());
    const driver = new Driver(Level.LargeCollections);
    const model = new Map<string, string[] | "plain">();
    const replicas: Store[] = [];
    const frozen: { state: ReturnType<Store["freeze"]>; expected: Map<string, string[]> }[] = [];
    const keys = ["a", "b", "c", "d"];
    const longOnes = () =>
      new Map([...model].flatMap(([key, held]) => held === "plain" ? [] : [[key, [...held]]]));
    for (let step = 0; step < 600; step++) {
      const { store } = driver;
      const key = keys[random(4)];
      const other = keys[random(4)];
      const held = model.get(key);
      const lists = store.lists(key);
      const apply = (command: Command): CommandResult["kind"] => {
        const { result } = driver.apply(command);
        const data = encodeEnvelope({ timeMs: driver.timeMs, command });
        for (const replica of replicas) replica.apply(driver.index, data, driver.term);
        return result.kind;
      };
      const commit = (...then: TxnOperation[]): CommandResult["kind"] => {
        const txn = txnOn(store, ...then);
        if (random(5) > 0 || then.some(({ kind }) => kind === "move")) return apply(txn);
        // Commits the transaction through two-phase commit instead.
        const attempt = { node: "a", boot: 1, number: step };
        const limited = { ...txn, limits: txnLimits() };
        const kind = apply({ kind: "prepare", attempt, participants: [1, 2], txn: limited });
        if (kind !== "prepared") return kind;
        if (replicas.length < 5 && random(9) === 0) replicas.push(loaded(imageOf(store)));
        return apply({ kind: "settle", attempt, commits: true });
      };
      const choice = random(100);
      if (choice < 75) {
        const items = held === undefined || held === "plain" ? [] : held;
        const place = random(items.length + 1);
        const removed = random(6) === 0 ? random(items.length - place + 1) : 0;
        const value = `${step}`.padEnd(random(20) === 0 ? 3000 : 30, "-");
        const edit = splice(lists, key, place, removed, value);
        if (random(10) === 0) {
          // A later operation fails, so the edit must be rolled back.
          const fails = { kind: "append", key, bytes: new Uint8Array(1), contentType } as const;
          assertEquals(commit(edit, fails), "txn-failed");
        } else {
          assertEquals(commit(edit), "txn");
          model.set(key, items.toSpliced(place, removed, `=${value}`));
        }
      } else if (choice < 80) {
        assertEquals(
          commit({ kind: "put", key, value: plain("v"), contentType: "text/plain" }),
          "txn",
        );
        model.set(key, "plain");
      } else if (choice < 84) {
        commit({ kind: "delete", key });
        model.delete(key);
      } else if (choice < 92) {
        commit({ kind: "move", key, from: other });
        const moved = model.get(other);
        if (moved !== undefined && other !== key) {
          model.set(key, moved);
          model.delete(other);
        }
      } else if (choice < 96) {
        commit({ kind: "touch", key, expiry: { kind: "after", ttlMs: 1_000_000 } });
      } else if (choice < 97) {
        commit({ kind: "touch", key, expiry: { kind: "at", timeMs: 0 } });
        model.delete(key);
      } else if (replicas.length < 5) {
        replicas.push(loaded(imageOf(store)));
        frozen.push({ state: store.freeze(), expected: longOnes() });
      }
      const now = model.get(key);
      assertEquals(texts(store.lists(key))?.[0] ?? [], now === "plain" ? [] : now ?? []);
      assertEquals(store.lists(key) !== undefined, now !== undefined && now !== "plain");
    }
    for (const replica of replicas) {
      assertEquals(replica.lists("a") && texts(replica.lists("a")), texts(driver.store.lists("a")));
      assertEquals(imageOf(replica), imageOf(driver.store));
    }
    for (const { state, expected } of frozen) {
      const found = [...state.records.longValues()].map(([key, lists]) => [key, texts(lists)![0]]);
      assertEquals(found, [...expected].sort(([a], [b]) => a < b ? -1 : 1));
      state.records.release();
    }
  },
);

largeTest("a collection's items are freed however its record is removed or replaced", () => {
  const ends: Record<string, (driver: Driver) => void> = {
    "put": (driver) => driver.put("k"),
    "delete": (driver) => driver.apply({ kind: "delete", key: "k" }),
    "delete range": (driver) =>
      driver.apply(txnOn(driver.store, { kind: "deleteRange", start: "j", end: "l" })),
    "expiry": (driver) => {
      driver.apply({ kind: "touch", key: "k", ttlMs: 10 });
      driver.apply({ kind: "expire", limit: 10 }, driver.timeMs + 10);
    },
    "a put after expiry": (driver) => {
      driver.apply({ kind: "touch", key: "k", ttlMs: 10 });
      driver.put("k", "new", {}, driver.timeMs + 10);
    },
    "a lease": (driver) => {
      driver.apply(txnOn(
        driver.store,
        { kind: "grant", key: "k", ttlMs: 10 },
        { kind: "touch", key: "k", expiry: { kind: "lease", lease: 0 } },
      ));
      assert(driver.store.lists("k"));
      driver.advance(driver.timeMs + 10);
    },
    "a clearing": (driver) => {
      driver.apply({ kind: "clear", start: "a", end: "z" });
      driver.apply({ kind: "clearStep", limit: 10 });
    },
    "a move onto it": (driver) => {
      driver.put("other");
      driver.apply(txnOn(driver.store, { kind: "move", key: "k", from: "other" }));
    },
  };
  for (const [name, end] of Object.entries(ends)) {
    const driver = new Driver(Level.LargeCollections);
    const builder = new CollectionEditBuilder();
    const item = whole(itemOf("", "an item of some length"));
    builder.append(0, 10_000, Array.from({ length: 10_000 }, () => item));
    const edits = builder.take();
    driver.apply(txnOn(driver.store, { kind: "edit", key: "k", contentType, isNew: true, edits }));
    const { sizeBytes } = driver.store;
    assertEquals(driver.store.lists("k")?.[0]?.size, 10_000);
    end(driver);
    assert(driver.store.sizeBytes < sizeBytes - 250_000, name);
    driver.apply(txnOn(driver.store, splice(undefined, "k", 0, 0, "new")));
    assertEquals(texts(driver.store.lists("k")), [["=new"]], name);
  }
});

Deno.test("edits that do not fit the existing items fail and change nothing", () => {
  const driver = new Driver(Level.LargeCollections);
  driver.apply(txnOn(driver.store, splice(undefined, "k", 0, 0, "one")));
  const before = driver.hash();
  const three = new CollectionEditBuilder();
  for (const value of ["1", "2", "3"]) three.splice(0, 0, 0, whole(itemOf("", value)));
  three.splice(0, 2, 1);
  const edits = three.take();
  const edit = { kind: "edit", key: "k", contentType, isNew: false } as const;
  const wrong: TxnOperation[][] = [
    [{ ...edit, edits: new Uint8Array([0, 4, 0, 0]).fill(9, 1, 2) }],
    [{ ...edit, edits: edits.slice(0, -2) }],
    [{ ...edit, edits: edits.slice(0, 6) }],
    [{ ...edit, edits: new Uint8Array([255, 2, 0, 0]) }],
    [{ ...edit, edits, contentType: "test/other" }],
    [{ ...edit, key: "absent", edits }],
    [{ kind: "delete", key: "k" }, { ...edit, edits }],
    [{ kind: "move", key: "j", from: "k" }, { ...edit, edits }],
    [
      { kind: "put", key: "k", value: plain("v"), contentType },
      { ...edit, edits },
    ],
  ];
  for (const then of wrong) {
    const { result } = driver.apply(txnOn(driver.store, ...then));
    assertEquals(result.kind === "txn-failed" && result.error, "no-such-items", String(then));
  }
  assertEquals(texts(driver.store.lists("k")), [["=one"]]);
  assertEquals(driver.hash(), before);
});

Deno.test("edits without an index insert by key or append, and reject existing or unsorted keys", () => {
  const driver = new Driver(Level.LargeCollections);
  const add = (isNew: boolean, ...keys: string[]) => {
    const items = keys.map((key) => [key.length + 2, key.length, ...plain(key), 33]);
    const edits = new Uint8Array([1, 0, 0, keys.length, ...items.flat(), 0, 1, 0, 1, 2, 0, 34]);
    return driver.apply(txnOn(driver.store, { kind: "edit", key: "k", contentType, isNew, edits }))
      .result.kind;
  };
  assertEquals(add(true, "b", "d"), "txn");
  assertEquals(add(false, "a", "c", "e"), "txn");
  assertEquals(texts(driver.store.lists("k")), [['="', '="'], ["a=!", "b=!", "c=!", "d=!", "e=!"]]);
  assertEquals(add(false, "f", "a"), "txn-failed");
  assertEquals(add(false, "d"), "txn-failed");
  assertEquals(driver.store.lists("k")?.[1]?.size, 5);
});

Deno.test("encoding rejects an edit without a comparison of its key's revision", () => {
  const edit = splice(undefined, "k", 0, 0, "one");
  const command: TxnCommand = { kind: "txn", compares: [], then: [edit], else: [] };
  const { compares } = txnOn(new Store(), edit);
  assertThrows(() => encodeEnvelope({ timeMs: 0, command }), CodecError);
  assertThrows(
    () => encodeEnvelope({ timeMs: 0, command: { ...command, compares, then: [], else: [edit] } }),
    CodecError,
  );
  assertEquals(
    encodeEnvelope({ timeMs: 0, command: { ...command, compares } })[0],
    Level.LargeCollections,
  );
});

Deno.test("mayGrow() is false for moves and for edits that only remove items", () => {
  const driver = new Driver(Level.LargeCollections);
  const first = splice(undefined, "k", 0, 0, "one");
  assertEquals(mayGrow(txnOn(driver.store, first)), true);
  driver.apply(txnOn(driver.store, first));
  assertEquals(mayGrow(txnOn(driver.store, splice(driver.store.lists("k"), "k", 0, 1))), false);
  assertEquals(mayGrow(txnOn(driver.store, { kind: "move", key: "a", from: "k" })), false);
});

Deno.test("computing with a large collection, or comparing it, fails with long-value", () => {
  const driver = new Driver(Level.LargeCollections);
  driver.apply(txnOn(driver.store, splice(undefined, "k", 0, 0, "one")));
  const operations: TxnOperation[] = [
    { kind: "append", key: "k", bytes: plain("x"), contentType },
    { kind: "splice", key: "k", offset: 0, bytes: plain("x"), contentType },
    { kind: "splice", key: "k", offset: 0, bytes: plain(""), contentType },
    { kind: "increment", key: "k", amount: 1n, contentType },
    { kind: "sum", key: "k", operand: 1n, contentType },
  ];
  for (const operation of operations) {
    const { result } = driver.apply(txnOn(driver.store, operation));
    assertEquals(result, { kind: "txn-failed", operation: 0, error: "long-value" });
  }
  const compare = { target: "value", key: "k", operator: "!=", value: plain("x") } as const;
  for (const then of [[], [{ kind: "grant", key: "k", ttlMs: 1 }] as const]) {
    const { result } = driver.apply({ kind: "txn", compares: [compare], then, else: [] });
    assertEquals(result, { kind: "long-value" });
  }
  driver.apply(put("k"));
  assertEquals(
    driver.apply({ kind: "txn", compares: [compare], then: [], else: [] }).result.kind,
    "txn",
  );
});

Deno.test("encoded scores sort in numeric order, and 0 equals -0", () => {
  const bytesOf = (score: number) => {
    const item = new NewItem().begin(8).score(score);
    return latin1FromRange(item.bytes, item.keyAt, item.end);
  };
  const scores = [-Infinity, -1e300, -1.5, -1e-300, 0, 5e-324, 1, 1e300, Infinity];
  assertEquals(scores.map(bytesOf).toSorted(), scores.map(bytesOf));
  assertEquals(bytesOf(-0), bytesOf(0));
});
