// A simulated cluster whose clocks a test moves, with the requests that observe its time.

import { assertEquals } from "@std/assert";
import { formatSortableTime } from "../../../../src/client/coordination/delayed_messages.ts";
import { SIMULATION_EPOCH_MS } from "../../world/clock.ts";
import { withCluster } from "../checked_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";

export const MINUTE_MS = 60_000;
export const HOUR_MS = 3_600_000;

class Scene {
  /** Offset of the clocks that most nodes and the clients have. */
  offsetMs = 0;

  constructor(readonly cluster) {}

  get wallMs() {
    return Math.floor(SIMULATION_EPOCH_MS + this.cluster.scheduler.nowMs + this.offsetMs);
  }

  get live() {
    return this.cluster.nodes.filter(({ process }) => process !== undefined);
  }

  get leader() {
    return this.live.find(({ process }) => process.running?.node.api.leads(1));
  }

  run(durationMs) {
    return this.cluster.run(durationMs);
  }

  async start(nodes) {
    for (const node of nodes) node.start();
    const isReady = ({ process }) => process.running?.node.api.ready().ready;
    await this.cluster.until("a leader", 30_000, () => this.live.every(isReady) && !!this.leader);
    await this.run(300);
  }

  async restart(downMs, nodes = this.cluster.nodes) {
    for (const node of this.live) node.crash();
    await this.run(downMs);
    await this.start(nodes);
  }

  /** Moves all clocks, as a correction does, or a sleep that the machines cannot detect. */
  async moveClocks(byMs) {
    this.offsetMs += byMs;
    for (const node of this.cluster.nodes) node.jumpWall(node.wallOffsetMs + byMs);
    await this.run(600);
  }

  /** Lets all machines sleep, and returns at the moment of their waking. */
  suspend(durationMs) {
    this.offsetMs += durationMs;
    for (const node of this.cluster.nodes) node.suspend(durationMs);
  }

  connect(node = this.live[0]) {
    return RedisUser.connect(this.cluster, node);
  }

  async call(...words) {
    return await (await this.connect()).call(...words);
  }

  /** Asserts that the keys live for `lifeMs` from now, and not much longer. */
  async assertLife(keys, lifeMs, lateMsMax = 200) {
    await this.run(lifeMs - 150);
    assertEquals(await this.call("EXISTS", ...keys), keys.length, "expired early");
    await this.run(150 + lateMsMax);
    assertEquals(await this.call("EXISTS", ...keys), 0, "expired late");
  }

  async readQueueTimeMs(node = this.live[0]) {
    return (await this.cluster.post(node, "/queue/time", { name: "q" })).json.timeMs;
  }

  /** Stores a delayed message as the SDK does, and returns a test of whether it is due. */
  async delay(delayMs) {
    const dueMs = await this.readQueueTimeMs() + delayMs;
    const key = encodeURIComponent(`{queue/q}/s/${formatSortableTime(dueMs)}/id`);
    const init = { method: "PUT", body: "v" };
    assertEquals((await this.cluster.fetch(this.live[0], `/key/${key}`, init)).status, 201);
    return async () => await this.readQueueTimeMs() >= dueMs;
  }

  async tryLock(ttl) {
    return (await this.cluster.post(this.live[0], "/lock", { name: "l", ttl })).status === 200;
  }
}

export function withScene({ offsetsMs = [], ...options }, body) {
  return withCluster({ nodes: 3, partitions: 1, redis: true, ...options }, async (cluster) => {
    const scene = new Scene(cluster);
    offsetsMs.forEach((offsetMs, i) => cluster.nodes[i].jumpWall(offsetMs));
    await scene.start(cluster.nodes);
    await scene.call("SET", "first", 1);
    await cluster.settle();
    await body(scene);
  });
}
