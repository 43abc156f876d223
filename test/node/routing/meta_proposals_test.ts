// Tests of where a meta command is proposed, when it is retried, and what its caller learns.

import { assertEquals } from "@std/assert";
import { Level, NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { failure, featureLevelError, unreadable } from "../../../src/node/api/errors.ts";
import { encodeJsonResponse } from "../../../src/node/peer/peer_codec.ts";
import { MetaProposals } from "../../../src/node/routing/meta_proposals.ts";
import { createStub, peek, responded } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const COMMAND = { kind: "raiseLevel", level: NEWEST_LEVEL, members: [] };
const ACCEPTED = { ok: true, epoch: 4 };

function createProposals({ meta, leader, nodeIds = "abc", level = Level.First } = {}) {
  const clock = new VirtualClock();
  const request = createStub((to, _, timeoutMs) => `${to} ${timeoutMs}`);
  const stopping = new AbortController();
  const nextChange = (atMs) => new Promise((wake) => clock.setTimer(atMs - clock.nowMs, wake));
  const proposals = new MetaProposals({
    clock,
    nodeId: "a",
    stopping: stopping.signal,
    hosting: { meta: () => meta },
    leaders: { metaLeader: () => leader, nextChange },
    transport: { request },
    topology: { map: { level, members: [...nodeIds].map((nodeId) => ({ nodeId })) } },
  });
  return { clock, request, stopping, proposals };
}

Deno.test("a meta command is sent only from its feature level on", async () => {
  const command = { kind: "assignZone", zone: "z", partitions: [1] };
  const below = createProposals({ level: Level.Reservations - 1, leader: "b" });
  const error = featureLevelError(Level.Reservations, Level.Reservations - 1);
  assertEquals(await peek(below.proposals.propose(command, 100)), error);
  const { proposals, request } = createProposals({ level: Level.Reservations, leader: "b" });
  proposals.propose(command, 100);
  assertEquals(request.open(), ["b 100"]);
});

Deno.test("a rejected meta command is final, unless an earlier response was unreadable", async () => {
  const rejected = { ok: false, detail: "stale" };
  const { clock, proposals, request } = createProposals({ leader: "b" });
  const first = proposals.propose(COMMAND, 1000);
  await request.answer(responded(encodeJsonResponse(rejected)));
  assertEquals(await peek(first), rejected);
  const second = proposals.propose(COMMAND, 1000);
  await request.answer(responded(Uint8Array.of(1)));
  await clock.advance(50);
  await request.answer(responded(encodeJsonResponse(rejected)));
  assertEquals(await peek(second), unreadable());
});

Deno.test("a local proposal of a meta command reports its outcome", async () => {
  const late = failure("timeout", "unknown", "the meta group did not commit the command in time");
  const rows = [
    [{ kind: "applied", result: ACCEPTED }, ACCEPTED],
    [{ kind: "applied" }, late],
    [{ kind: "unknown" }, late],
    [{ kind: "none", reason: "superseded" }, failure("not-leader", "none", "superseded")],
  ];
  for (const [outcome, expected] of rows) {
    const meta = { replica: { propose: (_, __, done) => done(outcome) } };
    assertEquals(await peek(createProposals({ meta }).proposals.proposeHere(null, 1)), expected);
  }
  assertEquals((await createProposals().proposals.proposeHere(null, 1)).code, "not-leader");
});
