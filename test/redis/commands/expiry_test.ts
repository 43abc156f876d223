// Tests how expiry commands parse times and conditions, and round the time that remains.

import { assertEquals, assertThrows } from "@std/assert";
import { INT64_MAX } from "../../../src/redis/commands/arguments.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { handle, recordWith } from "./calls.ts";

const NOW_MS = 1000;
const plan = (request) =>
  handle("operations", request, {
    context: { clock: { wallMs: () => NOW_MS } },
  });

Deno.test("a time becomes a deadline or a TTL, clamped to the safe integers from 0", () => {
  const at = (timeMs) => ({ kind: "at", timeMs });
  const wall = (timeMs) => ({ kind: "wall", timeMs });
  const after = (ttlMs) => ({ kind: "after", ttlMs });
  const secondsMax = INT64_MAX / 1000n;
  for (
    const [request, expiry] of [
      ["EXPIRE k 2", after(2000)],
      ["PEXPIRE k 1", after(1)],
      ["PEXPIRE k 0", at(0)],
      ["EXPIREAT k 2", wall(2000)],
      ["PEXPIREAT k -1", at(0)],
      [`EXPIRE k -${secondsMax}`, at(0)],
      [`EXPIREAT k ${secondsMax}`, wall(Number.MAX_SAFE_INTEGER)],
      [`PEXPIREAT k ${INT64_MAX}`, wall(Number.MAX_SAFE_INTEGER)],
      [`PEXPIRE k ${INT64_MAX - BigInt(NOW_MS)}`, after(Number.MAX_SAFE_INTEGER)],
      ["SET k v EXAT 2", wall(2000)],
      ["SET k v PX 1 PX 2", after(2)],
    ]
  ) assertEquals(plan(request).operations[0].expiry, expiry, request);
  const overflow = `PEXPIRE k ${INT64_MAX - BigInt(NOW_MS) + 1n}`;
  assertThrows(() => plan(overflow), CommandError, "invalid expire time in 'pexpire'");
});

Deno.test("the time that remains is rounded to the nearest unit, and is never negative", () => {
  const remaining = (expiresAtMs) =>
    ["TTL k", "PTTL k"].map((request) =>
      plan(request).reply([{ kind: "get", record: recordWith("", { expiresAtMs }) }], NOW_MS)
    );
  assertEquals([2499, 2500, 1, undefined].map(remaining), [[1, 1499], [2, 1500], [0, 0], [-1, -1]]);
});
