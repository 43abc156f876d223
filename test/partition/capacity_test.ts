// Tests the planner with members of limited memory and disk space (invariant: moves-leave-room).

import { assert, assertEquals, assertMatch } from "@std/assert";
import * as fc from "fast-check";
import { MiB } from "../../src/base/limits/units.ts";
import { ALL_HEALTHY, Capacity, moveBlocker, planMoves } from "../../src/partition/mod.ts";
import { largeTest, scale } from "../support/scale.ts";
import {
  createCluster,
  genesisMember,
  memberDetails,
  mustApply,
  nodeId,
  testSeed,
} from "./support.ts";

/** A cluster whose moves complete at once. All sizes are in MiB, and nodes count from 1. */
class Model {
  moveCount = 0;
  status = ALL_HEALTHY;
  /** Factor by which a replica takes more space than its report says. */
  error = 1;
  #replicaId = 1000;

  constructor(readonly resource, readonly sizes, readonly limits, member = genesisMember) {
    this.map = createCluster(limits.length, sizes.length, 3, member);
  }

  join(limit, labels = {}) {
    const n = this.limits.push(limit);
    const details = memberDetails(n, labels);
    this.map = mustApply(this.map, { kind: "addMember", nodeId: nodeId(n), details });
    return n;
  }

  listHeld(n) {
    return this.map.partitions.slice(1)
      .filter(({ replicas }) => replicas.some((ref) => ref.nodeId === nodeId(n)))
      .map(({ partition }) => partition);
  }

  /** Returns the node's room. A disk also keeps the space for its largest snapshot. */
  measureRoom(n, partitions = this.listHeld(n)) {
    const sizes = partitions.map((partition) => this.error * this.sizes[partition - 1]);
    const debt = this.resource === "disk" ? Math.max(0, ...sizes) : 0;
    return this.limits[n - 1] - sizes.reduce((sum, size) => sum + size, debt);
  }

  get nodes() {
    return this.limits.map((_, i) => i + 1);
  }

  get fullNodes() {
    return this.nodes.filter((n) => this.measureRoom(n) < 0);
  }

  get capacity() {
    return new Capacity(
      new Map(this.nodes.map((n) => [nodeId(n), {
        [`${this.resource}RoomBytes`]: this.measureRoom(n) * MiB,
        replicas: new Map(
          this.listHeld(n).map((id) => [id, { keys: 1, dataBytes: this.sizes[id - 1] * MiB }]),
        ),
      }])),
    );
  }

  plan() {
    const full = new Set(this.fullNodes.map(nodeId));
    const status = { ...this.status, [this.resource === "disk" ? "full" : "memoryFull"]: full };
    const { steps, blocked } = planMoves(this.map, status, this.capacity);
    return { steps: steps.filter(({ command }) => command.partition > 0), blocked };
  }

  /** Makes up to `stepsMax` moves of each plan, until there are none. */
  settle(stepsMax = Infinity) {
    for (let steps; (steps = this.plan().steps.slice(0, stepsMax)).length > 0;) {
      if (this.error === 1) this.#checkTargets(steps);
      for (const { command } of steps) this.#apply(command);
      assert(this.moveCount < 20 * this.sizes.length, "the moves must end");
    }
  }

  /** Checks that the targets accept writes even if no replica is dropped before all have arrived. */
  #checkTargets(steps) {
    for (const n of this.nodes) {
      const added = steps.map(({ command }) => command).filter(({ add }) =>
        add.includes(nodeId(n))
      );
      const held = [...this.listHeld(n), ...added.map(({ partition }) => partition)];
      assert(added.length === 0 || this.measureRoom(n, held) >= 0, `n${n} must not fill up`);
    }
  }

  #apply({ partition, add, remove }) {
    const entry = this.map.partitions[partition];
    const replicas = [
      ...entry.replicas.filter(({ replicaId }) => !remove.includes(replicaId)),
      ...add.map((nodeId) => ({ nodeId, replicaId: this.#replicaId++ })),
    ];
    const partitions = this.map.partitions.with(partition, { ...entry, replicas });
    this.map = { ...this.map, partitions };
    this.moveCount++;
  }

  kill(...numbers) {
    const dead = new Set(numbers.map(nodeId));
    this.status = { ...ALL_HEALTHY, down: dead, dead };
  }
}

const RESOURCES = ["memory", "disk"];
const fill = (count, value) => Array(count).fill(value);
const check = (...args) =>
  fc.assert(fc.property(...args), { seed: testSeed(), numRuns: scale(15, 150) });
const anyResource = fc.constantFrom(...RESOURCES);
const anySizes = fc.array(fc.integer({ min: 0, max: 300 }), { minLength: 1, maxLength: 16 });
const anyLimits = (minLength, maxLength) =>
  fc.array(fc.integer({ min: 0, max: 3000 }), { minLength, maxLength });

Deno.test("one more node relieves three full ones, before it is proven", () => {
  for (const [resource, limit] of [["memory", 790], ["disk", 890]]) {
    const model = new Model(resource, fill(8, 100), fill(3, limit));
    assertEquals([model.fullNodes, model.plan()], [[1, 2, 3], { steps: [], blocked: [] }]);
    model.status = { ...ALL_HEALTHY, unproven: new Set([nodeId(model.join(limit))]) };
    assertEquals(model.plan().steps[0].reason, "relieve");
    model.settle();
    assertEquals(model.fullNodes, []);
  }
});

Deno.test("nodes without a free byte give their replicas away", () => {
  const model = new Model("disk", fill(4, 1), fill(3, -300));
  const exhausted = new Set([1, 2, 3].map(nodeId));
  model.status = { ...ALL_HEALTHY, down: exhausted, exhausted };
  for (let i = 0; i < 3; i++) model.join(1000);
  model.settle(1);
  assertEquals(model.nodes.map((n) => model.listHeld(n).length), [0, 0, 0, 4, 4, 4]);
});

Deno.test("new nodes get a majority early only from nodes that would be full even if empty", () => {
  for (const [limit, countMax] of [[300, 1], [-1, 3]]) {
    const model = new Model("disk", fill(6, 100), fill(3, limit));
    const added = [1, 2, 3].map(() => model.join(5000));
    model.status = { ...ALL_HEALTHY, unproven: new Set(added.map(nodeId)) };
    model.settle();
    assertEquals(added.flatMap((n) => model.listHeld(n)).length, 6 * countMax);
  }
});

Deno.test("a node that is filling up gives replicas away before it rejects writes", () => {
  const model = new Model("memory", fill(8, 100), [620, 5000, 5000, 5000]);
  assertEquals([model.listHeld(1).length, model.fullNodes], [6, []]);
  model.settle();
  assertEquals(model.listHeld(1).length, 5);
});

Deno.test("only a node that rejects writes gives a replica to a zone that has one", () => {
  const inZone = (n) => genesisMember(n, { zone: `z${n}` });
  for (const [limit, isMoved] of [[820, false], [790, true]]) {
    const model = new Model("memory", fill(8, 100), [limit, 5000, 5000], inZone);
    model.join(5000, { zone: "z2" });
    model.settle();
    assertEquals(model.listHeld(1).length < 8, isMoved);
  }
});

Deno.test("a repair that does not fit says how much is missing, and that much is enough", () => {
  for (const resource of RESOURCES) {
    const model = new Model(resource, [1, 240], fill(3, 1000));
    const successor = model.join(100);
    model.kill(1);
    model.settle();
    assertEquals(model.listHeld(successor), [1]);
    const [{ partition, reason, missingBytes }] = model.plan().blocked;
    const missing = Math.ceil(missingBytes / MiB);
    assertEquals(partition, 2);
    assertMatch(reason, new RegExp(`n4 has no ${resource}.* of 240 MiB, and needs ${missing} MiB`));
    model.limits[successor - 1] += missing - 1;
    assertEquals(model.plan().steps, []);
    model.limits[successor - 1]++;
    model.settle();
    assertEquals(model.listHeld(successor), [1, 2]);
  }
});

Deno.test("a successor of the same size gets all replicas of an almost full cluster", () => {
  const model = new Model("memory", fill(8, 100), fill(3, 810));
  const successor = model.join(810);
  model.kill(1);
  model.settle();
  assertEquals(model.listHeld(successor).length, 8);
});

Deno.test("a full node whose replicas fit nowhere is reported", () => {
  const model = new Model("memory", [100, 200], [290, 1000, 1000]);
  model.join(50);
  const [{ partition, reason }, ...rest] = model.plan().blocked;
  assertEquals([partition, rest], [1, []]);
  assertMatch(reason, /^n1 is full, and keeps its replica: n4 has no memory/);
});

Deno.test("an operator may use a node's last room, but no more", () => {
  for (const [limit, fits] of [[200, true], [199, false]]) {
    const model = new Model("disk", [100], fill(3, 1000));
    const add = [nodeId(model.join(limit))];
    const expected = model.map.partitions[1].replicas.map(({ replicaId }) => replicaId);
    const move = {
      kind: "beginMove",
      partition: 1,
      add,
      remove: [expected[0]],
      replace: [],
      expected,
    };
    assertEquals(moveBlocker(model.map, move, ALL_HEALTHY, model.capacity) === undefined, fits);
  }
});

Deno.test("no move fills its target, and the moves end, through joins, a loss and a return", async () => {
  const stepsMax = fc.constantFrom(1, 3, Infinity);
  await check(anyResource, anySizes, anyLimits(3, 6), anyLimits(0, 3), stepsMax, (...args) => {
    const [resource, sizes, limits, joining, stepsMax] = args;
    const model = new Model(resource, sizes, [...limits]);
    for (const limit of joining) model.join(limit);
    for (const dead of [[], [1], []]) {
      const before = model.fullNodes;
      model.kill(...dead);
      model.moveCount = 0;
      model.settle(stepsMax);
      assertEquals(model.fullNodes.filter((n) => !before.includes(n)), []);
    }
  });
});

largeTest(
  "a small node's share settles although replicas take far more than reported",
  async () => {
    const error = fc.double({ min: 1, max: 1.8, noNaN: true });
    await check(
      anyResource,
      anySizes,
      anyLimits(1, 1),
      error,
      (resource, sizes, [limit], error) => {
        const model = new Model(resource, sizes, fill(3, 100_000));
        model.error = error;
        const small = model.join(limit);
        model.settle(1);
        assert(model.measureRoom(small) >= 0 && model.moveCount <= sizes.length);
      },
    );
  },
);

Deno.test("three large nodes cure any full cluster", async () => {
  await check(anyResource, anySizes, anyLimits(3, 6), (resource, sizes, limits) => {
    const model = new Model(resource, sizes, [...limits]);
    for (let i = 0; i < 3; i++) model.join(100_000);
    model.settle(2);
    assertEquals([model.fullNodes, model.plan().blocked], [[], []]);
  });
});

Deno.test("deleted data that a stuck replica still holds does not block its repair", () => {
  const model = new Model("disk", [1], [500, 500, 500]);
  model.join(50);
  const stuck = new Set([nodeId(1)]);
  const status = { ...ALL_HEALTHY, down: stuck, failed: stuck };
  for (
    const [leaderMiB, isLeader, fits] of [[1, true, true], [1, false, false], [99, true, false]]
  ) {
    const sizes = [
      { dataBytes: 100 * MiB },
      { dataBytes: leaderMiB * MiB, isLeader },
      { dataBytes: MiB },
    ];
    const reports = model.nodes.map((n) => [nodeId(n), {
      diskRoomBytes: model.limits[n - 1] * MiB,
      replicas: new Map(n > 3 ? [] : [[1, { keys: 1, ...sizes[n - 1] }]]),
    }]);
    const { steps } = planMoves(model.map, status, new Capacity(new Map(reports)));
    assertEquals(steps.some(({ command }) => command.partition === 1), fits);
  }
});

Deno.test("the compressed keys of a tiered leader do not make a replica fit an untiered node", () => {
  for (const [keys, fits] of [[1000, false], [100, true]]) {
    const leader = { keys, dataBytes: MiB, coldIndexBytes: MiB, isLeader: true };
    const capacity = new Capacity(
      new Map([
        ["leader", { isTiered: true, replicas: new Map([[1, leader]]) }],
        ["follower", { replicas: new Map([[1, { keys: 1000, dataBytes: 5 * MiB }]]) }],
        ["target", { memoryRoomBytes: 4 * MiB, replicas: new Map() }],
      ]),
    );
    assertEquals(!capacity.findRoom("target", new Set()).findLack(1, "required"), fits);
  }
});
