// Tests of the search for a pinned view that the partition's current leader does not have.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { failure, NOT_LEADER } from "../../../src/node/api/errors.ts";
import { decodeJsonResponse, encodeJsonResponse } from "../../../src/node/peer/peer_codec.ts";
import { readMaybePinned } from "../../../src/node/routing/pinned_reads.ts";
import { createStub, flush, OPTIONS, OVERLOADED, peek, responded } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const GONE = failure("history-gone", "none", "gone");
const FOUND = { ok: true, found: true };
const kind = {
  run: (_, __, deadlineMs, done) => done({ ok: true, deadlineMs }),
  encode: () => new Uint8Array(),
  decode: decodeJsonResponse,
};

async function read(fromLeader, query = { snapshotId: "s" }, view?) {
  const request = createStub((to, _, budgetMs) => `${to} ${budgetMs}`);
  const versions = { b: NEWEST_LEVEL, c: NEWEST_LEVEL };
  const deps = {
    clock: new VirtualClock(),
    router: { read: () => Promise.resolve(fromLeader) },
    hosting: { data: () => ({ data: { reads: { pinnedView: () => view } } }) },
    topology: { map: { members: [..."abcd"].map((nodeId) => ({ nodeId })) } },
    transport: { request, versionOf: (nodeId) => versions[nodeId] },
  };
  const result = readMaybePinned(deps, kind, 1, query, OPTIONS);
  await flush();
  return { request, result };
}

Deno.test("the leader's response is final unless it lacks the view that the read names", async () => {
  for (const [response, query] of [[FOUND], [OVERLOADED], [GONE, {}]]) {
    assertEquals(await peek((await read(response, query)).result), response);
  }
});

Deno.test("a view that the leader lacks is read locally if this node has it", async () => {
  const { request, result } = await read(GONE, undefined, {});
  assertEquals([await peek(result), request.open()], [{ ok: true, deadlineMs: 1000 }, []]);
});

Deno.test("the other members are asked for a view, and only its holder's response counts", async () => {
  const tooLarge = failure("read-too-large", "none", "large");
  const encode = (response) => responded(encodeJsonResponse(response));
  const rows = [
    [encode(NOT_LEADER), encode(FOUND), FOUND],
    [{ kind: "unknown" }, encode(tooLarge), tooLarge],
    [responded(Uint8Array.of(1)), encode(NOT_LEADER), GONE],
  ];
  for (const [first, second, expected] of rows) {
    const { request, result } = await read(GONE);
    assertEquals(request.open(), ["b 950", "c 950"]);
    await request.answer(first, second);
    assertEquals(await peek(result), expected);
  }
});
