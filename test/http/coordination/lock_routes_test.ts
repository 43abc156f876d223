// Tests how the routes of a lock render each result of a scripted node.

import { assertEquals, assertThrows } from "@std/assert";
import { lockRoutes, toQueuePrefix } from "../../../src/http/coordination/lock_routes.ts";
import { RequestError } from "../../../src/http/problem.ts";
import { failureOf } from "../fake_node.ts";
import { assertProblem, readResponse } from "../harness.ts";
import { entryOf, post, QueueNode, written } from "./support.ts";

const JOB = { name: "job" };
const MINE = { ...JOB, token: 20 };
const GUARD = { prefix: entryOf(20).key, exists: true };
const REQUESTS = [
  ["acquire", JOB],
  ["renew", MINE],
  ["release", MINE],
  ["wait", MINE],
  ["holder", JOB],
];

/** Sends a request to a node whose queue has `tokens`, and whose writes get `write`. */
async function send(action, document, tokens = [], ...write) {
  const node = new QueueNode(...tokens);
  node.scripts.write = write;
  return await readResponse(await post(lockRoutes("lock", node.host)[action], document));
}

Deno.test("a name must be well-formed Unicode", () => {
  assertEquals(toQueuePrefix("lock", "a}"), "{lock/a%7D}/");
  assertThrows(() => toQueuePrefix("lock", "\ud800"), RequestError, "unpaired surrogate");
});

Deno.test("a granted or renewed lock has its token, TTL and guard", async () => {
  const renewed = written({ results: [{ kind: "lease", ttlMs: 1500 }] });
  const held = { ...MINE, ttlMs: 1500, guard: GUARD };
  assertEquals((await send("acquire", { ...JOB, ttl: 1.5 })).json, held);
  assertEquals((await send("renew", MINE, [], renewed)).json, held);
});

Deno.test("a held lock is reported with its holder, if that is still known", async () => {
  for (const [tokens, expected] of [[[10], [10, 800]], [[], [undefined, undefined]]]) {
    const { json } = await send("acquire", JOB, tokens, written({ succeeded: false }));
    assertEquals([json.code, json.token, json.ttlMs], ["locked", ...expected]);
  }
});

Deno.test("an entry that is gone is reported as a missing lease", async () => {
  const replayThenRenewal = [written({}, true), written({ succeeded: false })];
  assertProblem(await send("acquire", JOB, [], ...replayThenRenewal), "no-lease", "was waiting");
  assertProblem(
    await send("renew", MINE, [], written({ succeeded: false })),
    "no-lease",
    "key was deleted",
  );
  assertProblem(await send("wait", MINE), "no-lease", "was removed");
});

Deno.test("a write that the partition rejects is reported with that reason", async () => {
  for (const [action, document] of REQUESTS.slice(0, 3)) {
    const rejected = { ok: true, applied: { result: { kind: "idempotency-key-reused" } } };
    assertProblem(await send(action, document, [], rejected), "idempotency-key-reused");
  }
});

Deno.test("each route redirects to its own path on the leader, but only on request", async () => {
  const elsewhere = failureOf("not-leader", "none", { leaderHttp: "n2:1" });
  for (const [action, document] of REQUESTS) {
    const path = action === "acquire" ? "" : `/${action}`;
    for (
      const [forward, location] of [["redirect", `http://n2:1/election${path}`], ["never", null]]
    ) {
      const node = new QueueNode();
      Object.assign(node.scripts, { write: [elsewhere], scanPage: [elsewhere] });
      const response = await post(lockRoutes("election", node.host)[action], document, {
        "pontoon-forward": forward,
      });
      assertEquals(
        [response.status, response.headers.get("location")],
        [location ? 307 : 421, location],
      );
    }
  }
});

Deno.test("a release, a wait and the holder report the state of the queue", async () => {
  for (const dropped of [true, false]) {
    const response = await send(
      "release",
      MINE,
      [],
      written({ results: [{ kind: "dropped", dropped }] }),
    );
    assertEquals(response.json, { released: dropped });
  }
  for (const [tokens, front] of [[[20], true], [[10, 20], false]]) {
    assertEquals((await send("wait", MINE, tokens)).json, { front });
  }
  assertEquals((await send("holder", JOB, [10, 20])).json, {
    ...JOB,
    token: 10,
    ttlMs: 800,
    value: 1,
  });
  assertProblem(await send("holder", JOB), "not-found", "no holder");
});
