// Tests each field of the dashboard's members, partitions, moves and events.

import { composeView } from "../../../src/http/dashboard/build_view.ts";
import { REPORT_AGE_MS_MAX } from "../../../src/node/report/report_collector.ts";
import { assertRows, defined } from "../unit_fixtures.ts";

const MEMBERS = ["a", "b", "c"].map((nodeId, i) => ({ nodeId, name: `n${i + 1}` }));
const ROUTING = { partition: 1, slots: [], replicas: ["c", "b", "a"], leader: "a" };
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
      ...{ nodeId: "a", members: MEMBERS, partitions: [], routing: [ROUTING], moves: [] },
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

Deno.test("the view has a reason to wait, a tolerance and a plan only if they exist", () =>
  assertRows((parts) => pick(compose(parts), "waitsFor", "tolerance", "plan", "deadAfterMs"), [
    [{ readiness: { ready: true, reason: "ok" } }, [undefined, undefined, undefined, 0]],
    [{
      readiness: { ready: false, reason: "no map" },
      tolerance: { silent: [] },
      cluster: { plan: { waiting: 1 } },
      reports: { a: { deadAfterMs: 7 } },
    }, ["no map", { silent: [] }, { waiting: 1 }, 7]],
  ]));

Deno.test("members are sorted by prefix and number, with the read replicas last", () =>
  assertRows((...names) => {
    const members = names.map((name) => (
      { nodeId: name, name, role: name.startsWith("a") ? "read-replica" : undefined }
    ));
    return compose({ cluster: { members } }).members.map(({ name }) => name).join();
  }, [["z1", "a1", "n10", "n9", "n9,n10,z1,a1"], ["n9", "z1", "m10", "m10,n9,z1"]]));

Deno.test("a member has the status that gossip gives it, except for the serving node", () =>
  assertRows((nodeId, gossip) => {
    const members = [{ nodeId, name: "n", gossip, gossipForMs: 5 }];
    return pick(compose({ cluster: { members } }).members[0], "status", "statusForMs");
  }, [["a", "dead", ["alive", undefined]], ["b", "dead", ["dead", 5]], ["b", undefined, [
    "alive",
    5,
  ]]]));

Deno.test("a recent report replaces the gossiped load, in which 0 bytes means unknown", () => {
  const figures = (n) => ({ requestsPerSecond: n, logBytes: n, diskFreeBytes: n });
  return assertRows((load, ageMs) => {
    const members = [{ ...MEMBERS[0], load }];
    const [row] = compose({ cluster: { members }, reports: { a: figures(7) }, ageMs }).members;
    return pick(row, "requestsPerSecond", "logBytes", "diskFreeBytes", "reportAgeMs");
  }, [
    [figures(3), REPORT_AGE_MS_MAX, [7, 7, 7, REPORT_AGE_MS_MAX]],
    [figures(3), REPORT_AGE_MS_MAX + 1, [3, 3, 3, undefined]],
    [figures(0), REPORT_AGE_MS_MAX + 1, [0, undefined, undefined, undefined]],
  ]);
});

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

Deno.test("the meta group comes first, with its read replicas as learners", () => {
  const replicas = [{ nodeId: "a" }, { nodeId: "b" }, { nodeId: "c", role: "read-replica" }];
  const meta = { partition: 0, term: 4, leaderNodeId: "b", replicas };
  const cells = ["voter", "leader", "learner"].map((role, member) => ({ member, role }));
  return assertRows((cluster) => compose({ cluster }).partitions[0], [
    [{ partitions: [meta] }, { partition: 0, slots: [], leader: 1, term: 4, replicas: cells }],
  ]);
});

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
    [[leader({ commitIndex: 0 })], [], {}, [0, undefined, undefined]],
    [[whole], [], { adding: [] }, [undefined, undefined, undefined]],
    [[{ ...whole, partition: 2 }, { ...whole, role: "voter" }], [], {}, Array(3).fill(undefined)],
  ]);
});

Deno.test("events name members, and former members by the start of their ID", () =>
  assertRows((event) => compose({ happenings: [event] }).happenings[0], [
    [{ nodeId: "a", to: ["b"], from: ["0123456789"] }, {
      member: "n1",
      to: ["n2"],
      from: ["01234567"],
    }],
  ]));
