// Tests TTLs while one node's clock is wrong or drifts, through elections, restarts, idle periods and
// downtime of the whole cluster (invariants: partition-time, clock-lag).

import { assert, assertEquals } from "@std/assert";
import { testSeed } from "../../../support/seed.ts";
import { SIMULATION_EPOCH_MS } from "../../world/clock.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withCluster } from "../checked_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import { RedisUser } from "../../drivers/redis_user.ts";
import type { SimNode } from "../../world/sim_node.ts";

const HOUR_MS = 3_600_000;
/** Error that network delay may cause. */
const EARLY_MS_MAX = 20;
const LATE_MS_MAX = 300;
/** Error of a leader whose clock drifts by a tenth, which it corrects after a few pings. */
const DRIFTING_EARLY_MS_MAX = 100;

/** One partition on three nodes, of which the last has the wrong clock. */
class Scene {
  readonly keys = [];
  /** Additional time for which keys may live, after a leader had to guess the time. */
  lagMsMax = 0;
  earlyMsMax = EARLY_MS_MAX;

  constructor(readonly cluster: IdleCluster) {}

  get wrong(): SimNode {
    return this.cluster.nodes[2];
  }

  get live(): SimNode[] {
    return this.cluster.nodes.filter(({ process }) => process !== undefined);
  }

  get nowMs(): number {
    return this.cluster.scheduler.nowMs;
  }

  dataOf(node: SimNode) {
    return node.process?.running?.node.hosting.data(1)?.data;
  }

  get leader(): SimNode {
    return this.live.find((node) => this.dataOf(node)?.replica.isLeader);
  }

  async start(nodes: readonly SimNode[]): Promise<void> {
    for (const node of nodes) node.start();
    await this.recover();
  }

  async recover(): Promise<void> {
    const isReady = ({ process }) => process.running?.node.api.ready().ready;
    await this.cluster.until("a leader", 30_000, () => this.live.every(isReady) && !!this.leader);
    await this.cluster.run(300);
  }

  async crash(node: SimNode): Promise<void> {
    node.crash();
    await this.recover();
  }

  /** Stops all nodes for `downMs`, and then starts `nodes`. */
  async restart(downMs: number, nodes: readonly SimNode[]): Promise<void> {
    for (const node of this.live) node.crash();
    await this.cluster.run(downMs);
    await this.start(nodes);
  }

  async lead(to: SimNode): Promise<void> {
    for (let i = 0; this.leader !== to; i++) {
      assert(i < 20, `${to.name} did not become the leader`);
      await this.cluster.post(to, "/cluster/transfer", { partition: 1, to: to.name });
      await this.recover();
    }
  }

  async put(ttlMs: number): Promise<void> {
    const key = `k${this.keys.length}`;
    const sentMs = this.nowMs;
    const init = { method: "PUT", body: "v" };
    const response = await this.cluster.fetch(this.leader, `/key/${key}?ttl=${ttlMs / 1000}`, init);
    assertEquals(response.status, 201);
    this.keys.push({ key, fromMs: sentMs + ttlMs, toMs: this.nowMs + ttlMs });
  }

  /** Writes a key that expires at an absolute time, `afterMs` from now by the correct clocks. */
  async putUntil(afterMs: number): Promise<void> {
    const key = `k${this.keys.length}`;
    const atMs = Math.ceil(this.nowMs + afterMs);
    const user = await RedisUser.connect(this.cluster, this.leader);
    assertEquals(await user.call("SET", key, "v", "PXAT", SIMULATION_EPOCH_MS + atMs), "OK");
    this.keys.push({ key, fromMs: atMs, toMs: atMs });
  }

  /** Asserts that no key has expired early or is overdue. */
  async check(): Promise<void> {
    for (const entry of this.keys.filter(({ isGone }) => !isGone)) {
      const { key, fromMs, toMs } = entry;
      const lateMs = this.nowMs - toMs;
      const { status } = await this.cluster.fetch(this.leader, `/key/${key}`);
      assert(status === 200 || status === 404, `${key}: ${status}`);
      entry.isGone = status === 404;
      const earlyMs = fromMs - this.nowMs;
      if (entry.isGone) assert(earlyMs <= this.earlyMsMax, `${key} expired ${earlyMs} ms early`);
      else assert(lateMs <= LATE_MS_MAX + this.lagMsMax, `${key} is ${lateMs} ms overdue`);
    }
  }

  /** Lets the wrong clock drift from now on. */
  drift(rate: number): void {
    this.wrong.setRate(rate);
    this.earlyMsMax = DRIFTING_EARLY_MS_MAX;
  }

  /** Checks the keys so often that a small error shows. */
  async watch(durationMs: number): Promise<void> {
    for (const endMs = this.nowMs + durationMs; this.nowMs < endMs;) await this.wait(50);
  }

  async wait(durationMs: number): Promise<void> {
    await this.cluster.run(durationMs);
    await this.check();
  }
}

function withScene(offsetMs: number, body: (scene: Scene) => Promise<void>, seed = 1) {
  return withCluster({ nodes: 3, partitions: 1, redis: true, seed }, async (cluster) => {
    const scene = new Scene(cluster);
    scene.wrong.jumpWall(offsetMs);
    await scene.start(cluster.nodes);
    await body(scene);
  });
}

Deno.test("a slow clock that takes over an idle partition shortens no TTL", () =>
  withScene(-HOUR_MS, async (scene) => {
    await scene.lead(scene.cluster.nodes[0]);
    await scene.put(1000);
    await scene.wait(6000);
    await scene.lead(scene.wrong);
    await scene.put(4000);
    await scene.putUntil(4000);
    await scene.crash(scene.wrong);
    await scene.wait(0);
    await scene.wait(4000);
  }));

Deno.test("the last report of a dead node still outvotes a clock that goes wrong", () =>
  withScene(0, async (scene) => {
    const [dead, right] = scene.cluster.nodes;
    await scene.lead(right);
    await scene.put(HOUR_MS);
    await scene.crash(dead);
    scene.wrong.jumpWall(-3000);
    await scene.wait(7000);
    await scene.lead(scene.wrong);
    await scene.putUntil(1000);
    await scene.wait(900);
    await scene.wait(500);
  }));

for (const offsetMs of [-24 * HOUR_MS, 24 * HOUR_MS]) {
  Deno.test(`keys expire during downtime if only two nodes return, one off by ${offsetMs} ms`, () =>
    withScene(offsetMs, async (scene) => {
      await scene.put(60_000);
      await scene.put(2 * HOUR_MS);
      await scene.restart(HOUR_MS, scene.cluster.nodes.slice(1));
      await scene.put(1000);
      await scene.wait(0);
      await scene.wait(1400);
    }));
}

Deno.test("a TTL that was set by the slower of two clocks survives the third clock's return", () =>
  withScene(-20_000, async (scene) => {
    const [third, ...others] = scene.cluster.nodes;
    await scene.put(1000);
    await scene.restart(60_000, others);
    await scene.put(12_000);
    await scene.start([third]);
    // The lag must survive in the log and in a snapshot.
    scene.dataOf(third).replica.wantCheckpoint();
    await scene.wait(500);
    await scene.restart(2000, scene.cluster.nodes);
    await scene.lead(third);
    await scene.wait(0);
    assert(!scene.keys[1].isGone && scene.dataOf(third).store.clockLagMs > 19_000);
    await scene.wait(12_000);
    // Once no such TTL is left, the partition returns to the majority's time.
    assertEquals(scene.dataOf(scene.leader).store.clockLagMs, 0);
    await scene.putUntil(1000);
    await scene.wait(900);
    await scene.wait(500);
  }));

Deno.test("an only replica that starts alone with a slow clock shortens no TTL", () =>
  withScene(-20_000, async (scene) => {
    const { cluster, wrong } = scene;
    await scene.lead(wrong);
    const change = await cluster.post(wrong, "/cluster/replicas", { copies: 1, force: true });
    assertEquals(change.status, 200);
    await cluster.run(4000);
    await cluster.waitForMoves(30_000);
    const holder = scene.leader;
    for (const node of cluster.nodes) node.jumpWall(node === holder ? -20_000 : 0);
    for (const node of cluster.nodes) node.crash();
    await cluster.run(60_000);
    holder.start();
    await cluster.until("a leader", 5000, () => scene.leader !== undefined);
    await cluster.run(200);
    await scene.put(15_000);
    await scene.start(cluster.nodes.filter((node) => node !== holder));
    holder.jumpWall(0);
    await scene.restart(0, cluster.nodes);
    await scene.wait(500);
    assert(!scene.keys[0].isGone);
  }));

for (const rate of [0.9, 1.1]) {
  Deno.test(`a leader whose clock runs at ${rate} keeps TTLs exact over a long term`, () =>
    withScene(0, async (scene) => {
      await scene.lead(scene.wrong);
      scene.drift(rate);
      await scene.put(42_000);
      await scene.wait(40_000);
      await scene.put(8000);
      await scene.putUntil(3000);
      await scene.watch(4000);
      await scene.crash(scene.wrong);
      await scene.watch(4500);
    }));

  Deno.test(`a lock that a leader at ${rate} has granted lasts as long as its TTL`, () =>
    withScene(0, async (scene) => {
      await scene.lead(scene.wrong);
      scene.drift(rate);
      const lock = async () =>
        (await scene.cluster.post(scene.wrong, "/lock", { name: "l", ttl: 20 })).status;
      assertEquals(await lock(), 200);
      await scene.wait(20_000 - DRIFTING_EARLY_MS_MAX);
      assertEquals(await lock(), 409);
      await scene.wait(DRIFTING_EARLY_MS_MAX + LATE_MS_MAX);
      assertEquals(await lock(), 200);
    }));

  Deno.test(`a lock excludes others through restarts after a long term at ${rate}`, () =>
    withScene(0, async (scene) => {
      await scene.lead(scene.wrong);
      scene.drift(rate);
      await scene.wait(60_000);
      const lock = async () =>
        (await scene.cluster.post(scene.leader, "/lock", { name: "l", ttl: 30 })).status;
      const endMs = scene.nowMs + 30_000;
      assertEquals(await lock(), 200);
      await scene.crash(scene.wrong);
      assertEquals(await lock(), 409);
      await scene.restart(0, scene.cluster.nodes);
      await scene.lead(scene.wrong);
      await scene.wait(endMs - DRIFTING_EARLY_MS_MAX - scene.nowMs);
      assertEquals(await lock(), 409);
      // The lock's lease does not count the time without a leader.
      await scene.wait(10_000);
      assertEquals(await lock(), 200);
    }));

  Deno.test(`a node that was cut off while its clock ran at ${rate} leads with exact TTLs`, () =>
    withScene(0, async (scene) => {
      const { cluster, wrong } = scene;
      await scene.lead(cluster.nodes[0]);
      cluster.network.partition([wrong.name], ["n0", "n1"]);
      scene.drift(rate);
      await cluster.run(15_000);
      cluster.network.healAll();
      await scene.recover();
      await scene.lead(wrong);
      await scene.put(2000);
      await scene.watch(4000);
      await scene.put(3000);
      await scene.crash(wrong);
      await scene.watch(3000);
    }));

  Deno.test(`a leader at ${rate} that keeps its term through a pause ends no TTL early`, () =>
    withScene(0, async (scene) => {
      const { cluster, wrong } = scene;
      await scene.lead(wrong);
      scene.drift(rate);
      scene.lagMsMax = 300;
      await scene.put(9000);
      await cluster.run(3000);
      for (const node of cluster.nodes) node.process.incarnation.pause();
      await cluster.run(2500);
      for (const node of cluster.nodes) node.process.incarnation.resume();
      await scene.recover();
      await scene.put(6000);
      await scene.watch(4000);
      await scene.crash(wrong);
      await scene.watch(2000);
    }));

  Deno.test(`a clock that begins to run at ${rate} while a node is down ends no TTL early`, () =>
    withScene(0, async (scene) => {
      const [third] = scene.cluster.nodes;
      await scene.lead(scene.wrong);
      await scene.crash(third);
      scene.drift(rate);
      scene.lagMsMax = 3000;
      await scene.wait(20_000);
      await scene.put(6000);
      await scene.start([third]);
      await scene.lead(third);
      await scene.watch(6000);
    }));
}

Deno.test("one wrong clock ends no TTL early in random sequences of faults", async () => {
  const first = testSeed();
  for (let seed = first; seed < first + 4; seed++) {
    const random = new SeededRandom(seed);
    const drawOffsetMs = () => random.pick([-1, -1, 1]) * random.pick([400, 8000, 24 * HOUR_MS]);
    await withScene(drawOffsetMs(), async (scene) => {
      const { nodes } = scene.cluster;
      if (seed % 2 === 0) scene.drift(random.pick([0.9, 0.99, 1.01, 1.1]));
      let mayLag = false;
      for (let step = 0; step < 12; step++) {
        const down = nodes.find(({ process }) => process === undefined);
        const kind = random.pick(["idle", "lead", "lead", "node", "node", "all", "jump"]);
        if (kind === "idle") await scene.cluster.run(random.int(5000));
        else if (kind === "lead") await scene.lead(random.pick(scene.live));
        else if (kind === "jump") scene.wrong.jumpWall(random.chance(0.3) ? 0 : drawOffsetMs());
        else if (kind === "node" && !down) await scene.crash(random.pick(nodes));
        else {
          // Nodes that have just started may know only two clocks.
          const downMs = kind === "all" ? random.pick([0, 5000, HOUR_MS]) : 0;
          const absent = random.pick([undefined, ...nodes]);
          if (kind === "all") await scene.restart(downMs, nodes.filter((node) => node !== absent));
          else await scene.start([down]);
        }
        mayLag ||= scene.live.length < 3;
        if (mayLag) scene.lagMsMax = scene.nowMs;
        await scene.check();
        await scene.put(random.pick([500, 3000, 10_000, 2 * HOUR_MS]));
        if (random.chance(0.3)) await scene.putUntil(random.pick([3000, 2 * HOUR_MS]));
      }
    }, seed).catch((cause) => Promise.reject(new Error(`seed ${seed}`, { cause })));
  }
});

Deno.test("a leader whose clock begins to run fast on slow links shortens no TTL", () =>
  withScene(0, async (scene) => {
    const { nodes, network } = scene.cluster;
    for (const from of nodes) for (const to of nodes) network.slow(from.name, to.name, 50);
    await scene.lead(scene.wrong);
    await scene.wait(6000);
    await scene.put(10_000);
    scene.drift(1.1);
    scene.earlyMsMax = 150;
    await scene.watch(10_500);
  }));

Deno.test("a leader whose clock is far ahead shortens no TTL when all machines stall", () =>
  withScene(24 * HOUR_MS, async (scene) => {
    const { cluster } = scene;
    const { nodes, network } = cluster;
    for (const from of nodes) for (const to of nodes) network.slow(from.name, to.name, 60);
    scene.earlyMsMax = scene.lagMsMax = 150;
    // Some of the stalls catch a ping in flight, and so look like a long round trip.
    for (let offsetMs = 0; offsetMs < 200; offsetMs += 20) {
      await scene.lead(scene.wrong);
      await scene.put(2500);
      await cluster.run(offsetMs);
      for (const node of nodes) node.process.incarnation.pause();
      await cluster.run(1200);
      for (const node of nodes) node.process.incarnation.resume();
      await scene.watch(2000);
    }
  }));
