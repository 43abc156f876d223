// Tests the cold values that a batch fetches from the local replica.

import { assertEquals } from "@std/assert";
import { REDIS_BATCH_SIZE_BYTES_MAX, VALUE_SCOPE_BYTES_MAX } from "../../../src/base/limits.ts";
import type { AppliedState } from "../../../src/node/service.ts";
import { FetchedValues } from "../../../src/redis/speculation/fetched_values.ts";
import { failureOf } from "../../http/fake_node.ts";
import { asyncSpy, record } from "../doubles.ts";

Deno.test("cold values are fetched a batch at a time, within a deadline and a total size", async () => {
  const requests: (readonly string[])[] = [];
  let revision = 1;
  const state = {
    coldSizeBytes: (key: string) =>
      key === "huge" ? VALUE_SCOPE_BYTES_MAX : REDIS_BATCH_SIZE_BYTES_MAX / 2,
    metadata: (key: string) => record(key, { value: "", revision, expiresAtMs: 7 }),
    fetch: (keys: readonly string[]) => {
      requests.push(keys);
      if (keys.includes("moved")) return Promise.resolve(failureOf("not-leader"));
      const isBad = keys.includes("bad");
      return Promise.resolve(isBad ? failureOf("timeout") : keys.map((key) => record(key)));
    },
  } as unknown as AppliedState;
  const values = new FetchedValues(10);
  for (
    const [keys, nowMs, code, expected] of [
      ["a b c", 9, undefined, ["a b"]],
      ["c", 10, "unavailable", []],
      ["d bad", 0, undefined, ["d bad", "d"]],
      ["bad", 0, "timeout", ["bad"]],
      ["moved", 0, undefined, ["moved"]],
      ["huge", 0, "read-too-large", []],
    ] as const
  ) {
    assertEquals((await values.fetch(state, keys.split(" "), nowMs))?.code, code, keys);
    assertEquals(requests.splice(0).map((request) => request.join(" ")), [...expected]);
  }
  assertEquals(values.find(state, "a"), record("a", { expiresAtMs: 7 }));
  assertEquals(values.find(state, "c"), undefined);
  revision++;
  assertEquals(values.find(state, "a"), undefined);
});

/** Returns a replica whose keys end with their size in MiB, and a function that fetches from it. */
function createFetcher() {
  const sizeOf = (key: string) => Number(key.slice(1)) * 2 ** 20;
  const toRecord = (key: string) => record(key, { value: { zstd: { length: sizeOf(key) } } });
  const state = { coldSizeBytes: sizeOf, fetch: asyncSpy((keys) => keys.map(toRecord)) };
  const values = new FetchedValues(10);
  return async (keys: string) => {
    const failure = await values.fetch(state, keys.split(" "), 0);
    return failure?.code ?? state.fetch.calls.splice(0).map(([keys]) => keys.join(" ")).join();
  };
}

Deno.test("a fetch grows with the values that are held, and always includes its first key", async () => {
  const fetch = createFetcher();
  assertEquals(await fetch("a2 b1"), "a2");
  assertEquals(await fetch("b1 c1 d1"), "b1 c1");
  assertEquals(await fetch("d1 e3 f1"), "d1 e3");
});

Deno.test("values may fill the total size exactly, and a value that is fetched again counts once", async () => {
  const fetch = createFetcher();
  const quarter = VALUE_SCOPE_BYTES_MAX / 2 ** 20 / 4;
  for (const key of [`a${quarter}`, `a${quarter}`, `b${3 * quarter}`]) {
    assertEquals(await fetch(key), key);
  }
  assertEquals(await fetch("c1"), "read-too-large");
});
