// The scenes of the theme `degraded-link`. The SDK writes and reads on a schedule, with its
// defaults, so that a slow cluster does not reduce the load.

import { REQUEST_TIMEOUT_MS_MAX } from "../../../../src/base/limits.ts";
import { connect, type Kv } from "../../../../src/client/mod.ts";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { replicasOf } from "../../world/cluster_state.ts";
import { HOME } from "../../world/geography.ts";
import type { SimNode } from "../../world/sim_node.ts";
import type { SiteStage } from "../site_stage.ts";
import type { Burst, Collapse, DegradedLinkOptions, ForeignDelay, Scene } from "./theme.ts";

/** Time for which the load runs before the fault. */
const WARM_UP_MS = 4000;
/** Time after a collapse from which every call must succeed. */
const RECOVERY_MS = 20_000;
/** Time for which a scene checks that the cluster copes with its fault. */
const CHECKED_MS = 10_000;
/** Round-trip time between the client and the read replica, without a queue. */
const REPLICA_TRIP_MS = 40;
/** Age that the read replica's copy may reach, in addition to two round trips. */
const COPY_AGE_MS_MAX = 1000;
/** Rate at which a leader can send a burst to each follower. */
const BURST_BYTES_PER_SECOND = 100_000;
/** Size of the values of the steady load beside a burst. */
const SMALL_VALUE_BYTES = 16;
const STEP_MS = 100;
const KEY_COUNT = 23;
const WRITES_PER_READ = 4;

export class Scenes {
  readonly #stage: SiteStage;
  readonly #options: DegradedLinkOptions;
  readonly #voters: readonly SimNode[];
  /** Whether a call that starts now may fail. */
  #isRecovering = false;

  constructor(stage: SiteStage, options: DegradedLinkOptions) {
    this.#stage = stage;
    this.#options = options;
    this.#voters = stage.nodes.filter(({ config }) => config.role === undefined);
    stage.network.geography.setRoundTrip(HOME, "edge", REPLICA_TRIP_MS);
  }

  /** Plays a scene, heals its fault, and throws the first violation. */
  async play(scene: Scene): Promise<void> {
    const urls = this.#voters.map(({ name }) => `http://${name}:80`);
    const isPatient = scene.kind === "burst" && !scene.resends;
    await using kv = await connect(urls, {
      fetch: this.#stage.fetchAtHome,
      fetchMayResend: false,
      attemptTimeoutMs: isPatient ? REQUEST_TIMEOUT_MS_MAX : undefined,
    });
    await using _ = this.#startLoad(kv, scene);
    await sleep(WARM_UP_MS);
    this.#stage.note(JSON.stringify(scene));
    if (scene.kind === "burst") await this.#burst(kv, scene);
    else await (scene.kind === "collapse" ? this.#collapse(scene) : this.#delay(scene));
  }

  async #burst(kv: Kv, { durationMs, valueBytes, resends }: Burst): Promise<void> {
    const stage = this.#stage;
    const { geography } = stage.network;
    const readReplicaCount = stage.nodes.length - this.#voters.length;
    const rate = BURST_BYTES_PER_SECOND * (this.#options.replication - 1 + readReplicaCount);
    for (const { name } of this.#voters) geography.limit(name, rate).down.setRate(Infinity);
    const value = stage.random.bytes(valueBytes);
    const length = Math.ceil(BURST_BYTES_PER_SECOND * durationMs / 1000 / valueBytes);
    const options = { timeoutMs: 2 * durationMs + CHECKED_MS };
    const { resignations } = stage;
    this.#isRecovering = true;
    await Promise.all(Array.from({ length }, (_, i) => kv.set(`burst${i}`, value, options)))
      .catch((cause) => stage.fail("a burst takes about its link's time", `${cause}`));
    this.#isRecovering = false;
    // Forwarded writes delay a follower's acknowledgements, which looks like a leader's narrow link.
    // Each voter may then try once (invariant: narrow-leaders-resign).
    const count = stage.resignations - resignations;
    if (count > (resends ? this.#voters.length : 0)) {
      stage.fail("a leader that drains a burst stays", `${count} leaders have resigned`);
    }
    await sleep(CHECKED_MS);
    for (const { name } of this.#voters) geography.widen(name);
  }

  async #collapse({ isLeader, isUplinkOnly, share }: Collapse): Promise<void> {
    const { geography } = this.#stage.network;
    const countLed = (node: SimNode) =>
      replicasOf([node]).filter(({ kind, replica }) => kind === "data" && replica.isLeader).length;
    const { name } = this.#voters.toSorted((a, b) => countLed(b) - countLed(a))
      .at(isLeader ? 0 : -1)!;
    const { valueBytes, writesPerSecond } = this.#options;
    const link = geography.limit(name, share * valueBytes * writesPerSecond);
    if (isUplinkOnly) link.down.setRate(Infinity);
    this.#stage.note(`the link of ${name} has collapsed`);
    this.#isRecovering = true;
    await sleep(RECOVERY_MS);
    this.#isRecovering = false;
    await sleep(CHECKED_MS);
    geography.widen(name);
  }

  async #delay({ delayMs, fillMs }: ForeignDelay): Promise<void> {
    const stage = this.#stage;
    const { geography } = stage.network;
    const ageMsMax = COPY_AGE_MS_MAX + 2 * (REPLICA_TRIP_MS + delayMs);
    const checks: Promise<void>[] = [];
    let queueMs = 0;
    for (let ms = 0; ms < fillMs + CHECKED_MS; ms += STEP_MS) {
      const isLoss = queueMs === delayMs && fillMs > STEP_MS;
      queueMs = isLoss ? 2 / 3 * delayMs : Math.min(delayMs, queueMs + delayMs * STEP_MS / fillMs);
      geography.setRoundTrip(HOME, "edge", REPLICA_TRIP_MS + queueMs);
      const lacksData = stage.markPositions(stage.nodes.at(-1)!);
      checks.push(
        sleep(ageMsMax).then(() => {
          if (!lacksData()) return;
          stage.fail("other traffic starves no replica", `its copy is over ${ageMsMax} ms old`);
        }),
      );
      await sleep(STEP_MS);
    }
    await Promise.all(checks);
    geography.setRoundTrip(HOME, "edge", REPLICA_TRIP_MS);
  }

  /** Starts calls at random times. Disposal waits for those in flight. */
  #startLoad(kv: Kv, scene: Scene): AsyncDisposable {
    const { random } = this.#stage;
    const { valueBytes, writesPerSecond } = this.#options;
    const value = random.bytes(scene.kind === "burst" ? SMALL_VALUE_BYTES : valueBytes);
    const calls: Promise<unknown>[] = [];
    const start = (call: Promise<unknown>) => {
      const [mayFail, startMs] = [this.#isRecovering, Math.round(performance.now())];
      calls.push(call.catch((cause) => {
        if (mayFail) return;
        const message = `a call of ${startMs} ms has failed in ${JSON.stringify(scene)}: ${cause}`;
        this.#stage.fail("calls succeed again on a degraded link", message);
      }));
    };
    const load = repeat(async () => {
      start(kv.set(`${random.int(KEY_COUNT)}`, value));
      if (random.chance(1 / WRITES_PER_READ)) start(kv.get(`absent${random.int(KEY_COUNT)}`));
      await sleep((0.5 + random.float()) * 1000 / writesPerSecond);
    });
    return {
      async [Symbol.asyncDispose]() {
        await load[Symbol.asyncDispose]();
        await Promise.all(calls);
      },
    };
  }
}
