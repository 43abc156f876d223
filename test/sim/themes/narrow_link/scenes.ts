// The scenes of the theme `narrow-link`. Each is compared with what plain TCP would need: the time
// until the site has all data, the bytes that have crossed, and the latency of small requests.

import { PEER_BULK_WINDOW_BYTES_MIN, SNAPSHOT_CHUNK_BYTES } from "../../../../src/base/limits.ts";
import type { DashboardView } from "../../../../src/dashboard/view.ts";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { replicasOf } from "../../world/cluster_state.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { requireThat } from "../../workloads/burst.ts";
import { playClientScene } from "./client_scene.ts";
import type { Stage } from "./stage.ts";
import type { Scene } from "./theme.ts";

/** Time and bytes that a transfer may take, as multiples of the minimum for its values. */
const OVERHEAD = { time: 1.3, bytes: 1.2 };
/** Time for the last commit, and for the window to open from its smallest size. */
const START = { ms: 500, roundTrips: 8 };
/** Time in which links are dialled again after an outage, or a new member is admitted. */
const CONNECT_MS = 4000;
/** Bytes of heartbeats, gossip and probes, per second and partition, and once more per second. */
const CHATTER_BYTES = 3000;
/** Longest time for which a small request may wait behind the bulk data of others. */
const QUEUE_MS_MAX = 600;
/** Longest latency of a small request that does not need the link. */
const HOME_MS_MAX = 150;
const OUTAGE_MS = 6000;
const PROBE_PAUSE_MS = 150;
const IMPORTERS = 4;
const BULK_TAG = "{bulk}";
const POLL_MS = 50;

export class Scenes {
  readonly #stage: Stage;
  #keyCount = 0;

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  /** Plays a scene, and throws the first violation. */
  async play(scene: Scene): Promise<void> {
    const stage = this.#stage;
    const { alarms, invariants, member } = stage;
    const count = Math.max(1, Math.floor(this.#toBytes(1000 * scene.seconds) / scene.valueBytes));
    stage.note(`${count} values in ${JSON.stringify(scene)}`);
    alarms.length = 0;
    let { unplannedElections } = invariants;
    if (scene.kind === "join") {
      await this.#write(scene, count, IMPORTERS);
      await this.#transfer(scene, count, CONNECT_MS, () => member.start());
      alarms.length = 0;
    } else if (scene.kind === "client") {
      await playClientScene(stage, scene, count);
      // A client's download is not paced. While it fills the link's queue, a peer is truly silent,
      // so gossip is right to suspect it. The links and the leaders must still hold.
      const lasting = alarms.filter((alarm) => !alarm.endsWith("member is suspect"));
      alarms.splice(0, Infinity, ...lasting);
    } else if (scene.kind === "outage") {
      stage.setCut(true);
      {
        await using _ = this.#probe(scene, stage.nodes[0], "PUT", HOME_MS_MAX);
        await Promise.all([this.#write(scene, count, IMPORTERS), sleep(OUTAGE_MS)]);
      }
      // The site may have led the meta group, and a cut link is a dead link.
      ({ unplannedElections } = invariants);
      await this.#transfer(scene, count, CONNECT_MS, () => stage.setCut(false));
      alarms.length = 0;
    } else {
      await using probes = new AsyncDisposableStack();
      for (
        const [node, method] of [[stage.nodes[0], "PUT"], [member, "PUT"], [member, "GET"]] as const
      ) {
        probes.use(
          this.#probe(scene, node, method, this.#measureLatencyMsMax(scene, node, method)),
        );
      }
      if (scene.isWatched) probes.use(await this.#watchDashboard());
      // Writers that wait for the site keep the whole scene's data in flight, twice in a row.
      const [total, writers] = scene.kind === "writers" ? [2 * count, count] : [count, IMPORTERS];
      await this.#transfer(scene, total, 0, () => this.#write(scene, total, writers));
    }
    requireThat("a slow link is not a dead link", alarms.length === 0, () => alarms[0]);
    const isStable = invariants.unplannedElections === unplannedElections;
    requireThat("a slow link is not a dead link", isStable, () => "a leader was lost");
  }

  #toBytes(durationMs: number): number {
    return durationMs * this.#stage.options.bytesPerSecond / 1000;
  }

  /** Returns the time that a small request may take while the scene's data is in transit. */
  #measureLatencyMsMax(scene: Scene, node: SimNode, method: string): number {
    const { member, options: { role, roundTripMs }, checks: { truth } } = this.#stage;
    const needsVoter = role === "needed-voter";
    // A read requests the read index, and goes to the leader if the replica turns out to lag.
    const tripCount = Number(needsVoter) + (node !== member ? 0 : method === "GET" ? 2 : 1);
    const tripMs = roundTripMs + this.#measureQueueMsMax(scene);
    // A write commits after the earlier entries of its own partition.
    const isQuiet = scene.isOnePartition && truth.groups.length > 2;
    const waitsInLog = needsVoter && method === "PUT" && !isQuiet;
    const backlogMs = waitsInLog ? OVERHEAD.time * 1000 * scene.seconds : 0;
    return HOME_MS_MAX + tripCount * tripMs + backlogMs;
  }

  /**
   * Returns the time for which a message may wait on the link. Each leader has a connection of its
   * own, which may always hold the smallest window and one more value.
   */
  #measureQueueMsMax({ isOnePartition, valueBytes }: Scene): number {
    const { member, nodes } = this.#stage;
    const leadsData = (node: SimNode) =>
      replicasOf([node]).some(({ partition, replica }) => partition > 0 && replica.isLeader);
    const senders = nodes.filter((node) => node !== member && leadsData(node));
    const windowsBytes = (isOnePartition ? 1 : senders.length) *
      (PEER_BULK_WINDOW_BYTES_MIN + valueBytes);
    return Math.max(
      QUEUE_MS_MAX + OVERHEAD.time * valueBytes / this.#toBytes(1),
      windowsBytes / this.#toBytes(1),
    );
  }

  /** Requires that `count` values cross about once, and at the link's rate, after `begin`. */
  async #transfer(scene: Scene, count: number, startMs: number, begin: () => unknown) {
    const { checks: { truth }, link: { down }, options: { roundTripMs } } = this.#stage;
    const [beganMs, crossedBefore] = [performance.now(), down.crossedBytes];
    const sizeBytes = count * scene.valueBytes;
    const allowedMs = OVERHEAD.time * sizeBytes / this.#toBytes(1) + startMs + START.ms +
      START.roundTrips * roundTripMs * (scene.kind === "join" ? truth.groups.length : 1);
    await begin();
    const lacksData = this.#stage.markPositions(this.#stage.member);
    const measureMs = () => performance.now() - beganMs;
    while (lacksData() && measureMs() <= allowedMs) await sleep(POLL_MS);
    const crossedBytes = down.crossedBytes - crossedBefore;
    const describe = () =>
      `${crossedBytes} bytes have crossed for ${sizeBytes}, in ${measureMs().toFixed()} ms ` +
      `of ${allowedMs.toFixed()}, in ${JSON.stringify(scene)}`;
    this.#stage.note(describe());
    requireThat("a site catches up at the rate of its link", measureMs() <= allowedMs, describe);
    const chatterBytes = CHATTER_BYTES * (truth.groups.length + 1) * measureMs() / 1000;
    // Data that was in flight when the link failed is sent again.
    const lostBytes = scene.kind === "outage" ? scene.valueBytes + SNAPSHOT_CHUNK_BYTES : 0;
    const isOnce = crossedBytes <= OVERHEAD.bytes * sizeBytes + chatterBytes + lostBytes;
    requireThat("data crosses a link once", isOnce, describe);
  }

  /** Writes values that do not compress, at home. Every put must succeed. */
  async #write(
    { isOnePartition, valueBytes }: Scene,
    count: number,
    writers: number,
  ): Promise<void> {
    const { nodes, random } = this.#stage;
    const tag = isOnePartition ? BULK_TAG : "";
    const value = random.bytes(valueBytes);
    await Promise.all(Array.from({ length: writers }, async () => {
      while (count-- > 0) await this.#send(nodes[0], "PUT", `${tag}k${this.#keyCount++}`, value);
    }));
  }

  /** Repeats a small request through the node, from a client at the same site. */
  #probe(scene: Scene, node: SimNode, method: string, latencyMsMax: number): AsyncDisposable {
    const { checks: { prober, truth }, random } = this.#stage;
    const busy = scene.isOnePartition && prober.findPartition(BULK_TAG);
    const partitions = truth.groups.slice(1).filter((one, _, all) =>
      one !== busy || all.length === 1
    );
    return repeat(async () => {
      const [key, sentMs] = [prober.findTag(random.pick(partitions)), performance.now()];
      await this.#send(node, method, key, method === "PUT" ? new Uint8Array(20) : undefined);
      const latencyMs = performance.now() - sentMs;
      if (latencyMs > latencyMsMax) {
        const [took, allowed] = [latencyMs, latencyMsMax].map(Math.round);
        const message = `${method} at ${node.name} took ${took} ms of ${allowed}`;
        this.#stage.fail("small requests pass bulk data", message);
      }
      await sleep(PROBE_PAUSE_MS);
    });
  }

  /** Requires on disposal that the dashboard at home has blamed the site's link, and no other. */
  async #watchDashboard(): Promise<AsyncDisposable> {
    const { fetchAtHome, member, nodes } = this.#stage;
    const { body } = await fetchAtHome(`http://${nodes[0].name}:80/dashboard/events`);
    const reader = body!.getReader();
    let text = "";
    const reading = (async () => {
      for (let piece; (piece = (await reader.read()).value) !== undefined;) {
        text += new TextDecoder().decode(piece);
      }
    })();
    return {
      async [Symbol.asyncDispose]() {
        await Promise.all([reader.cancel(), reading]);
        const blamed = new Set(
          text.matchAll(/^event: view\ndata: (.*)\n\n/gm)
            .flatMap(([, data]) => (JSON.parse(data) as DashboardView).members)
            .filter(({ isLinkLimited }) => isLinkLimited).map(({ name }) => name),
        );
        const names = [...blamed].join();
        requireThat("an operator sees a full link", names === member.name, () => `"${names}"`);
      },
    };
  }

  async #send(node: SimNode, method: string, key: string, value?: Uint8Array): Promise<void> {
    const { fetchAtHome, fetchAtSite, member } = this.#stage;
    const send = node === member ? fetchAtSite : fetchAtHome;
    const url = `http://${node.name}:80/key/${encodeURIComponent(key)}`;
    const response = await send(url, { method, body: value as BodyInit | undefined });
    const text = await response.text();
    if (response.status < 500) return;
    this.#stage.fail("an error needs a reason", `${method} of ${key} at ${node.name}: ${text}`);
  }
}
