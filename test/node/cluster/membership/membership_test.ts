// Tests of the membership protocol of one node, against scripted peers.

import { assertEquals } from "@std/assert";
import {
  decodeControl,
  encodeControl,
} from "../../../../src/node/cluster/membership/control_messages.ts";
import { Membership } from "../../../../src/node/cluster/membership/membership.ts";
import { failure } from "../../../../src/node/api/errors.ts";
import { encodeMap } from "../../../../src/partition/mod.ts";
import {
  A,
  B,
  C,
  CLUSTER_ID,
  createDetails,
  createLevelLog,
  createMap,
  createMemberHealth,
  createMembers,
  createTopology,
  D,
  E,
} from "../../fake_members.ts";
import { createVirtualTime } from "../../job_harness.ts";
import { FAILURE } from "../../peer/peer_messages.ts";
import { createControlNetwork, createMetadata } from "./control_network.ts";

const OTHER_CLUSTER = "2".repeat(32);
const ACCEPTED = { ok: true, epoch: 9 };
const NAME_TAKEN = { ok: false, code: "conflict", detail: "the name is taken" };
/** The options of a node that belongs to no cluster. */
const NEW = { map: null, clusterId: "" };

const refused = (reason) => ({ ok: false, reason });
const formatMap = (map) => new TextDecoder().decode(encodeMap(map));

function createMapResponse(changes) {
  const map = createMap(undefined, changes);
  return { ok: true, clusterId: map.clusterId, map: formatMap(map) };
}

/** Creates the membership of node a, which leads the meta group unless `state` says otherwise. */
function createMembership(
  { map = createMap(), clusterId = CLUSTER_ID, role, respond, initial = [] } = {},
) {
  const { scheduler, clock } = createVirtualTime();
  const { log, lines } = createLevelLog();
  const network = createControlNetwork(clock, respond ?? (() => {}));
  const state = { leader: A, result: ACCEPTED, isConnected: false, isLost: false, meta: undefined };
  const proposed = [];
  const deps = {
    clock,
    log,
    config: { name: "a", initial, join: ["seed:1"] },
    details: { ...createDetails("a"), ...role && { role } },
    metadata: createMetadata({ nodeId: A, clusterId, bootNonce: 7 }),
    topology: createTopology(map ?? undefined),
    stopping: { aborted: false },
    wal: { isExhausted: false },
    hosting: { meta: () => state.meta, mapWasAt() {} },
    leaders: { metaLeader: () => state.leader },
    nodeId: A,
    memberHealth: { ...createMemberHealth(), isDead: () => state.isLost },
    transport: { ...network, isConnected: () => state.isConnected, isUp: () => false, seenAt() {} },
    metaProposals: {
      propose(command) {
        proposed.push(command);
        return state.result;
      },
    },
  };
  const membership = new Membership(deps);
  const ask = async (request, caller = { clusterId: "" }) =>
    decodeControl(await membership.onControl(encodeControl(request), caller));
  return { membership, ask, state, proposed, scheduler, lines, ...network, ...deps };
}

Deno.test("a node states its identity and its map, and rejects what it cannot understand", async () => {
  const { ask } = createMembership();
  const identity = { nodeId: A, details: createDetails("a"), clusterId: CLUSTER_ID, bootNonce: 7 };
  assertEquals(await ask({ ask: "identity" }), { ok: true, identity });
  assertEquals(await ask({ ask: "map" }), createMapResponse());
  assertEquals(await ask(7), refused("malformed control request"));
  assertEquals(await ask({ ask: "dance" }), refused("unknown control request"));
  const genesis = await ask({ ask: "genesis", genesis: "{}" });
  assertEquals(genesis, refused(`this node belongs to cluster ${CLUSTER_ID}`));
  const { reason } = await ask({ ask: "adopt", clusterId: CLUSTER_ID, map: "{" });
  assertEquals(reason.startsWith("Cannot"), true);
});

Deno.test("a node outside a cluster has no map and admits nobody", async () => {
  const { ask } = createMembership(NEW);
  assertEquals(await ask({ ask: "map" }), refused("this node does not have the cluster map yet"));
  assertEquals(await ask({ ask: "join" }), refused("the seed node does not belong to a cluster"));
});

Deno.test("a node that is joining a cluster takes no part in founding another", async () => {
  const { ask, membership } = createMembership({ ...NEW, initial: [createDetails("a")] });
  for (const stage of ["searching", "founding", "joining"]) {
    membership.founding.stage = stage;
    assertEquals((await ask({ ask: "identity" })).ok, stage === "founding");
    // A member may add the node at any stage.
    assertEquals((await ask({ ask: "identity" }, { clusterId: CLUSTER_ID })).identity.nodeId, A);
  }
  const response = await ask({ ask: "genesis", genesis: "{}" });
  assertEquals(response, refused("this node is joining an existing cluster"));
});

Deno.test("a node adopts a map only of its own cluster, or of its first", async () => {
  const { ask, metadata, topology } = createMembership(NEW);
  const adopt = (clusterId, epoch) =>
    ask({ ask: "adopt", clusterId, map: createMapResponse({ epoch }).map });
  assertEquals(await adopt(OTHER_CLUSTER, 5), refused("the map belongs to a different cluster"));
  for (const epoch of [6, 7]) assertEquals(await adopt(CLUSTER_ID, epoch), { ok: true });
  assertEquals(
    await adopt(OTHER_CLUSTER, 8),
    refused(`this node belongs to cluster ${CLUSTER_ID}`),
  );
  assertEquals(
    [topology.epoch, metadata.saved.map(({ clusterId }) => clusterId)],
    [7, [
      CLUSTER_ID,
    ]],
  );
});

Deno.test("a join gets the map once the meta group has added the node", async () => {
  const { ask, proposed } = createMembership();
  const newcomer = { nodeId: D, details: createDetails("d") };
  assertEquals(await ask({ ask: "join", ...newcomer }), createMapResponse());
  assertEquals(proposed, [{ kind: "addMember", ...newcomer }]);
});

/** Lets a new node join under the name b. Returns the reason, and whether b's removal started. */
async function joinAsB(node, state, changes = {}) {
  Object.assign(node.state, { result: NAME_TAKEN, ...state });
  const { reason } = await node.ask({
    ask: "join",
    nodeId: E,
    details: createDetails("b"),
    ...changes,
  });
  return [reason, node.proposed.some(({ kind, nodeId }) => kind === "leaveMember" && nodeId === B)];
}

const ELSEWHERE = { details: { ...createDetails("b"), peer: "new:1" } };

Deno.test("a lost member is removed for a namesake at its address, or once it is dead", async () => {
  const rows = [
    [{}, { namesake: B }],
    [{ isLost: true }, { ...ELSEWHERE, namesake: "" }],
  ];
  for (const [state, changes] of rows) {
    const node = createMembership();
    assertEquals(await joinAsB(node, state, changes), [NAME_TAKEN.detail, true]);
    assertEquals(node.lines, [["warn", { event: "member.data_lost", name: "b", nodeId: B }]]);
  }
});

Deno.test("a join that may be older than the member at its address expels nobody", async () => {
  for (const namesake of ["", D]) {
    const node = createMembership();
    assertEquals(await joinAsB(node, { leader: C }, { namesake }), [NAME_TAKEN.detail, false]);
    // A leader of an earlier release would trust the request.
    assertEquals(node.calls, []);
  }
});

Deno.test("a wiped node displaces its former self, although responses are lost", async () => {
  const seed = createMembership();
  seed.state.result = NAME_TAKEN;
  let count = 0;
  const respond = async (_address, request) => {
    const response = await seed.ask({ ...request, nodeId: E, details: createDetails("b") });
    const isLeaving = seed.proposed.some(({ kind }) => kind === "leaveMember");
    return isLeaving ? createMapResponse() : count++ % 2 === 0 ? undefined : response;
  };
  const node = createMembership({ ...NEW, respond });
  await node.scheduler.settle(node.membership.join(["a:1"]), 10_000);
  assertEquals(seed.proposed.at(-1), { kind: "leaveMember", nodeId: B });
});

Deno.test("no member is removed if it is connected, leaving or not the cause of the conflict", async () => {
  const rows = [
    [{ isConnected: true }, {}],
    [{ result: { ...NAME_TAKEN, code: "invalid" } }, {}],
    [{ result: { ...NAME_TAKEN, outcome: "none" } }, {}],
    [{}, { nodeId: B }],
    [{}, { details: createDetails("e") }],
  ];
  for (const row of rows) {
    assertEquals(await joinAsB(createMembership(), ...row), [NAME_TAKEN.detail, false]);
  }
  const map = createMap(undefined, { members: createMembers("abc", { b: { state: "leaving" } }) });
  assertEquals(await joinAsB(createMembership({ map })), ["the lost member b is leaving", false]);
});

Deno.test("a namesake at another address waits, and is passed on once to the meta leader", async () => {
  const reason = "the name b belongs to a member at b:1 until that member is declared dead";
  const rows = [
    [C, {}, ["0 join c:1"]],
    [C, { passedOn: true }, []],
    [A, {}, []],
    [undefined, {}, []],
  ];
  for (const [leader, changes, calls] of rows) {
    const node = createMembership();
    assertEquals(await joinAsB(node, { leader }, { ...ELSEWHERE, ...changes }), [reason, false]);
    assertEquals([node.calls, node.requests.every(({ passedOn }) => passedOn)], [calls, true]);
  }
});

Deno.test("a fetched map must be a success from the same cluster", async () => {
  for (const wrong of [{ ok: false }, { clusterId: OTHER_CLUSTER }, { map: undefined }]) {
    const respond = () => ({ ...createMapResponse({ epoch: 6 }), ...wrong });
    const { membership, topology } = createMembership({ respond });
    await membership.newerMapExists(6, B);
    assertEquals(topology.epoch, 5);
  }
});

Deno.test("a meta replica fetches a newer map only if its log is exhausted", async () => {
  const respond = () => createMapResponse({ epoch: 6 });
  const { membership, state, topology, wal } = createMembership({ respond });
  state.meta = { replica: { serving: true }, machine: { map: topology.map } };
  for (const [isExhausted, epoch] of [[false, 5], [true, 6]]) {
    wal.isExhausted = isExhausted;
    await membership.newerMapExists(6, B);
    assertEquals(topology.epoch, epoch);
  }
});

Deno.test("an added node gets the map, unless it is silent, foreign or rejected", async () => {
  const foreign = failure("conflict", "none", `d:1 belongs to cluster ${OTHER_CLUSTER}`);
  const silent = failure("unknown-member", "none", "no Pontoon node responds at d:1");
  const adopt = { ask: "adopt", clusterId: CLUSTER_ID, map: createMapResponse().map };
  const rows = [
    ["", ACCEPTED, ACCEPTED, [adopt]],
    [CLUSTER_ID, ACCEPTED, ACCEPTED, [adopt]],
    ["", FAILURE, FAILURE, []],
    [OTHER_CLUSTER, ACCEPTED, foreign, []],
    [undefined, ACCEPTED, silent, []],
  ];
  for (const [clusterId, result, ...expected] of rows) {
    const identity = { nodeId: D, details: createDetails("d"), clusterId };
    const respond = () => clusterId === undefined ? undefined : { ok: true, identity };
    const { membership, state, requests } = createMembership({ respond });
    state.result = result;
    assertEquals([await membership.admit("d:1", 50), requests.slice(1)], expected);
  }
});

/** Returns the response of a seed whose map, at `epoch`, has node a at `peer`. */
const locateA = (peer, epoch) =>
  createMapResponse({ epoch, members: createMembers("abc", { a: { peer } }) });

/** Looks for a duplicate process. Each seed gives one of `maps`, and any address `identity`. */
async function findDuplicate(maps, identity = { nodeId: A, bootNonce: 8 }) {
  const respond = (address, { ask }) => ask === "map" ? maps[address] : { ok: true, identity };
  const { membership, scheduler } = createMembership({ respond });
  return await scheduler.settle(membership.otherLife(Object.keys(maps)));
}

Deno.test("a duplicate process is sought at this node's address in the newest map", async () => {
  const [old, newest] = [locateA("old:1", 6), locateA("new:1", 7)];
  assertEquals(await findDuplicate([old, newest, locateA("new:1", 5)]), "new:1");
  const useless = [
    undefined,
    new Promise(() => {}),
    { ...newest, ok: false },
    { ...newest, clusterId: OTHER_CLUSTER },
    { ...newest, map: "{" },
    { ...newest, map: formatMap(createMap(["bc", "bc"], { epoch: 7 })) },
  ];
  assertEquals(await findDuplicate([...useless, old]), "old:1");
  assertEquals(await findDuplicate(useless), undefined);
});

Deno.test("only a process with this node's ID and another boot nonce is a duplicate", async () => {
  for (
    const identity of [{ nodeId: A, bootNonce: 7 }, { nodeId: B, bootNonce: 8 }]
  ) {
    assertEquals(await findDuplicate([locateA("a:1", 6)], identity), undefined);
  }
});
