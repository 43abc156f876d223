// Tests that the model rejects wrong histories and accepts the documented exceptions.

import { assert } from "@std/assert";
import { History, type Outcome } from "./history.ts";
import type { Request } from "./model/specification.ts";

type Step = readonly [timeMs: number, request: Request, outcome: Outcome];

function isLegal(...steps: Step[]): boolean {
  let nowMs = 0;
  const history = new History(["k"], () => nowMs);
  for (const [timeMs, request, outcome] of steps) {
    nowMs = timeMs;
    history.end(history.begin("client", "test", request), outcome);
  }
  return history.check({ lagMs: 10, lingerMs: 100, stableFromMs: 0 }).violation === undefined;
}

function redis(
  timeMs: number,
  command: string,
  reply: string | number | null,
  watcher?: string,
): Step {
  return [timeMs, { kind: "redis", commands: [command.split(" ")], watcher }, { reply: [reply] }];
}

Deno.test("a write that was reported as not applied must stay invisible", () => {
  const [, write] = redis(0, "SET k v", "OK");
  assert(isLegal([0, write, "unknown"], redis(1, "GET k", "v")));
  assert(!isLegal([0, write, "none"], redis(1, "GET k", "v")));
});

Deno.test("a key expires neither early nor late, and does not reappear", () => {
  const set = redis(1000, "SET k v PX 500", "OK");
  assert(isLegal(set, redis(1480, "GET k", "v"), redis(1500, "GET k", null)));
  assert(!isLegal(set, redis(1480, "GET k", null)));
  assert(!isLegal(set, redis(1700, "GET k", "v")));
  assert(!isLegal(set, redis(1100, "PTTL k", 450)));
  assert(!isLegal(set, redis(1500, "GET k", null), redis(1501, "GET k", "v")));
});

Deno.test("WATCH notices that an absent key was set and deleted again", () => {
  const watch: Step = [0, { kind: "watch", watcher: "w", key: "k" }, { reply: "OK" }];
  const [set, exec] = [redis(1, "SET k v", "OK"), redis(3, "GET other", null, "w")];
  assert(isLegal(watch, exec));
  assert(!isLegal(watch, set, redis(2, "DEL k", 1), exec));
  assert(!isLegal(watch, set, exec));
});

Deno.test("a comparison with an observed revision holds until the key is written", () => {
  const document = { then: [{ op: "put", key: "k", value: "a" }] } as const;
  const observed = { key: "k", revision: 7 };
  const put: Step = [0, { kind: "txn", document, observed }, { reply: [1, ["created"]] }];
  const compare = (
    held: number,
  ): Step => [2, { kind: "txn", document: { if: [observed] } }, { reply: [held] }];
  assert(isLegal(put, compare(1)));
  assert(!isLegal(put, compare(0)));
  assert(!isLegal(put, redis(1, "SET k b", "OK"), compare(1)));
});
