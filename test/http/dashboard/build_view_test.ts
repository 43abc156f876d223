// Tests each field of the dashboard's members, partitions, moves and events.

import { composeView } from "../../../src/http/dashboard/build_view.ts";
import { assertRows, defined } from "../unit_fixtures.ts";

const MEMBERS = ["a", "b", "c"].map((nodeId, i) => ({ nodeId, name: `n${i + 1}` }));
const ROUTING = { partition: 1, slots: [], replicas: ["c", "b", "a"], leader: "a" };
const REACHABLE = MEMBERS.map((member) => ({ ...member, reachable: true }));
const MOVE = { partition: 1, adding: ["b"], removing: ["c"] };

const replica = (more) => ({ partition: 1, role: "voter", term: 2, commitIndex: 10, ...more });
const leader = (more) => replica({ role: "leader", ...more });
/** Returns one report for each node, with the given replica. */
const hosting = (replicas) =>
  Object.fromEntries(Object.entries(replicas).map(([id, one]) => [id, { replicas: [one] }]));

/** Composes the view of node "a". `reports` has the fields of each node's report. */
function compose({ cluster, reports = {}, links = [], ageMs = 0, ...rest } = {}) {
  return defined(composeView({
    cluster: {
      ...{ nodeId: "a", members: REACHABLE, partitions: [], routing: [ROUTING], moves: [] },
      ...cluster,
    },
    figures: { links },
    reports: new Map(
      Object.entries(reports).map((
        [nodeId, report],
      ) => [nodeId, { ageMs, report: { replicas: [], sends: [], uptimeMs: 0, ...report } }]),
    ),
    happenings: [],
    ...rest,
  }));
}

const pick = (object, ...names) => names.map((name) => object[name]);

Deno.test("distances and clocks come only from links that are up and measured", () =>
  assertRows((link) => {
    const measured = { to: "n2", up: true, distanceMs: 1.6, wallOffsetMs: 10 };
    const { members } = compose({ links: [measured, { ...measured, to: "n3", ...link }] });
    return pick(members[2], "distanceMs", "clockErrorMs");
  }, [
    [{ wallOffsetMs: 50 }, [2, 40]],
    [{ up: false }, [undefined, undefined]],
    [{ distanceMs: null, wallOffsetMs: null }, [undefined, undefined]],
  ]));

Deno.test("a member's lag is summed over partitions, and the meta group is not a lead", () => {
  const meta = { partition: 0, leaderNodeId: "a", replicas: MEMBERS };
  const cluster = { partitions: [meta], routing: [ROUTING, { ...ROUTING, partition: 2 }] };
  const leading = [0, 1].map((partition) => leader({ partition, behind: { b: 3 } }));
  return assertRows(
    (replicas) =>
      compose({ cluster, reports: { a: { replicas } } }).members
        .map((row) => pick(row, "leads", "lag")),
    [[leading, [[2, 0], [0, 6], [0, 0]]], [[], [[2, undefined], [0, undefined], [0, undefined]]]],
  );
});

Deno.test("a dead member is shown only while it has a replica or a vote in the meta group", () =>
  assertRows(({ replicas, role }) => {
    const members = [...MEMBERS, { nodeId: "d", name: "n4", dead: true, replicas }];
    const partitions = [{ partition: 0, replicas: [{ nodeId: "d", role }] }];
    return compose({ cluster: { members, partitions } }).members.length;
  }, [
    [{ replicas: 0, role: "learner" }, 3],
    [{ replicas: 1, role: "learner" }, 4],
    [{ replicas: 0, role: "voter" }, 4],
  ]));

Deno.test("a claim to lead counts from the local term on", () =>
  assertRows((claim) => {
    const cluster = { partitions: [{ partition: 1, term: 2 }] };
    const [row] = compose({ cluster, reports: hosting({ b: claim }) }).partitions;
    return pick(row, "leader", "term");
  }, [[leader({ term: 1 }), [0, 2]], [leader(), [1, 2]], [replica({ term: 3 }), [0, 2]]]));

Deno.test("a partition has its leader's figures, or else the keys of any replica", () => {
  const locks = { count: 1, keys: ["k"] };
  return assertRows((replicas) => {
    const [row] = compose({ reports: hosting(replicas) }).partitions;
    return pick(row, "commitIndex", "keys", "dataBytes", "locks");
  }, [
    [{}, [undefined, undefined, undefined, undefined]],
    [{ b: replica(), c: replica({ keys: 3, dataBytes: 4 }) }, [10, 3, undefined, undefined]],
    [
      { b: replica({ keys: 3, commitIndex: 11 }), a: leader({ keys: 5, dataBytes: 6, locks }) },
      [11, 5, 6, { count: 1, keys: ['"k"'] }],
    ],
  ]);
});

Deno.test("a partition without a leader shows the longest wait of its replicas", () =>
  assertRows((routed, waits) => {
    const [b, c] = waits.map((leaderlessMs) => replica({ leaderlessMs }));
    const cluster = { routing: [{ ...ROUTING, leader: routed }] };
    return compose({ cluster, reports: hosting({ b, c }) }).partitions[0].leaderlessMs;
  }, [
    [undefined, [7.6, 2], 8],
    [undefined, [undefined, undefined], undefined],
    ["a", [7.6, 2], undefined],
  ]));

Deno.test("a replica's own report decides whether it is still a learner", () =>
  assertRows((moves, b) => {
    const cluster = { moves, routing: [{ ...ROUTING, replicas: ["gone", "b"] }] };
    return compose({ cluster, reports: b && hosting({ b }) }).partitions[0].replicas;
  }, [
    [[], undefined, [{ member: 1, role: "voter" }]],
    [[], replica({ role: "learner", load: 7 }), [{ member: 1, role: "learner", load: 7 }]],
    [[MOVE], undefined, [{ member: 1, role: "learner", change: "adding" }]],
    [[MOVE], replica(), [{ member: 1, role: "voter", change: "adding" }]],
  ]));

Deno.test("lags are not taken from a routed leader that no longer leads", () =>
  assertRows(
    (a) => compose({ reports: hosting({ a }) }).partitions[0].replicas[1].behind,
    [[leader({ behind: { b: 3 } }), 3], [replica({ behind: { b: 3 } }), undefined]],
  ));

Deno.test("a new replica is empty if it lacks the whole log and gets no snapshot", () => {
  const send = { partition: 1, to: "b", sentBytes: 5 };
  const whole = leader({ behind: { b: 10 } });
  return assertRows((replicas, sends, move) => {
    const cluster = { moves: [{ ...MOVE, partition: 0 }, { ...MOVE, ...move }] };
    const [row] = compose({ cluster, reports: { a: { replicas, sends } } }).moves;
    return pick(row, "behind", "empty", "sentBytes");
  }, [
    [[whole], [], {}, [10, true, undefined]],
    [[whole], [send], {}, [10, undefined, 5]],
    [[whole], [{ ...send, partition: 2 }, { ...send, to: "c" }], {}, [10, true, undefined]],
    [[leader({ behind: { b: 9 } })], [], {}, [9, undefined, undefined]],
    [[leader({ commitIndex: 0, behind: { b: 1 } })], [], {}, [1, undefined, undefined]],
    [[whole], [], { adding: [] }, [undefined, undefined, undefined]],
    [[{ ...whole, partition: 2 }, { ...whole, role: "voter" }], [], {}, Array(3).fill(undefined)],
  ]);
});

Deno.test("events name members, and former members by the start of their ID", () =>
  assertRows((event) => compose({ happenings: [{ ...event, partitions: [] }] }).happenings[0], [
    [
      { nodeId: "a", to: ["b"], from: ["0123456789"] },
      { member: "n1", partitions: [], to: ["n2"], from: ["01234567"] },
    ],
  ]));

Deno.test("a new replica's lag is unknown until it has joined its group", () =>
  assertRows((b) => {
    const reports = hosting({ a: leader({ behind: {} }), ...b && { b } });
    const { moves, partitions } = compose({ cluster: { moves: [MOVE] }, reports });
    return [moves[0].behind, partitions[0].replicas.find(({ member }) => member === 1).behind];
  }, [
    [undefined, [undefined, undefined]],
    [replica({ role: "none" }), [undefined, undefined]],
    [replica({ role: "learner" }), [0, 0]],
  ]));
