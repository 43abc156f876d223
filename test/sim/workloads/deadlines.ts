// Keys with relative and absolute deadlines, locks that are never renewed, and delayed messages. No
// deadline may have passed just before its time, and each must have passed soon after it. Only
// reads follow the write, so the partition may stay idle until the deadline, through any faults.

import { coordinationPrefix } from "../../../src/base/lock_keys.ts";
import { formatSortableTime } from "../../../src/client/coordination/delayed_messages.ts";
import { replicasOf } from "../world/cluster_state.ts";
import type { SimNode } from "../world/sim_node.ts";
import { LEASE_EXTENSION_MS_MAX } from "../checks/leases.ts";
import { countWaiver } from "../checks/tally.ts";
import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  RedisConnection,
  requireThat,
} from "./burst.ts";

const TTL_SECONDS = [2, 5, 18];
/** The documented error of a deadline, excluding the error of a wrong or drifting clock. */
const EARLY_MS_MAX = 100;
/** Time by which a deadline may be late in addition to the difference between the clocks. */
const LATE_MS_MAX = 1500;
/** Time before a deadline at which it is read. */
const LEAD_MS = 300;
/** Maximum wait for a late deadline. A wrong clock may delay it by more than a run lasts. */
const WAIT_MS_MAX = 20_000;
/** Time in which the nodes notice that their clocks have been corrected. */
const NOTICE_MS = 1000;
const DEADLINES_MAX = 3;
const LOSS_CHANCE = 0.3;
const JSON_BODY = { "content-type": "application/json" };

const KINDS = ["relative", "absolute", "lock", "queue"] as const;

interface QueueTime {
  readonly timeMs: number;
  /** The queue's time minus the wall clock. Old feature levels omit it. */
  readonly aheadMs?: number;
}

/** A deadline that has been set. */
interface Deadline {
  readonly kind: typeof KINDS[number];
  /** Name of the lock or queue. */
  readonly name: string;
  /** The key, or the prefix of the keys of the lock or queue. */
  readonly key: string;
  /** Time of the queue's clock at which its message is due. */
  dueMs?: number;
  /** Whether the queue's clock made up a lag before the message was stored. */
  isOutdated?: boolean;
}

export class DeadlineWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  readonly #bootOffsetMs: number;
  /** The kinds and TTLs of this run. The rules of a partition depend on the kinds that it holds. */
  readonly #kinds: readonly Deadline["kind"][];
  readonly #ttlsSeconds: readonly number[];
  #count = 0;

  constructor(host: BurstHost) {
    const { random } = host.env;
    const drawSome = <T>(
      all: readonly T[],
    ) => [random.pick(all), ...all.filter(() => random.chance(0.4))];
    this.#kinds = drawSome(KINDS);
    this.#ttlsSeconds = drawSome(TTL_SECONDS);
    this.#host = host;
    this.#bootOffsetMs = host.clockOffsetMs;
  }

  async burst(aim: Aim): Promise<void> {
    const { env: { random }, partitions } = this.#host;
    const others = Array.from({ length: random.int(DEADLINES_MAX) }, () => random.pick(partitions));
    await Promise.all(
      [aim.partition, ...others].map((partition) => this.#follow({ ...aim, partition })),
    );
  }

  /** Sets one deadline, and watches it until it has passed. */
  async #follow({ node, partition, isLate }: Aim): Promise<void> {
    const { checks, clockOffsetMs, clockSkewMs, env: { random, sleep }, outages } = this.#host;
    const deadline = this.#name(random.pick(this.#kinds), partition);
    const { kind, key } = deadline;
    const ttlMs = 1000 * (isLate ? TTL_SECONDS[0] : random.pick(this.#ttlsSeconds));
    // The client loses this grant, and repeats its request when a part of the TTL has passed.
    if (kind === "lock" && random.chance(LOSS_CHANCE)) void this.#create(node, deadline, ttlMs);
    await sleep(NOTICE_MS);
    const [earliestMs, affectedMs] = [Date.now() + ttlMs, outages.measureAffectedMs(key)];
    const { leaders } = checks.truth.cluster.invariants.factsOf(partition);
    const termCount = leaders.size;
    if (!await this.#create(node, deadline, ttlMs)) return;
    const latestMs = Date.now() + ttlMs;
    const check = (how: "early" | "late", isWrong: boolean) => {
      const hasJumped = this.#host.clockOffsetMs !== clockOffsetMs;
      // The partition follows an earlier jump only at its next election. Only a stored message
      // holds a lag back.
      const isShortened = how === "early" &&
        (kind === "relative" && clockOffsetMs > this.#bootOffsetMs || deadline.isOutdated);
      if (isWrong && (hasJumped || isShortened)) {
        return countWaiver("a deadline after all clocks have jumped");
      }
      const describe = () =>
        `${key} at ${Math.round(Date.now() - earliestMs)} ms after its deadline`;
      requireThat(`no deadline is ${how}`, !isWrong, describe);
    };

    await sleep(Math.max(0, earliestMs - LEAD_MS - Date.now()));
    check(
      "early",
      await this.#hasPassed(deadline) === true && Date.now() < earliestMs - EARLY_MS_MAX,
    );

    // Time without a leader does not count for a lease.
    const measureExtensionMs = () =>
      outages.measureAffectedMs(key) - affectedMs +
      (leaders.size - termCount) * LEASE_EXTENSION_MS_MAX;
    const findLimitMs = () =>
      latestMs + LATE_MS_MAX + clockSkewMs +
      (kind === "lock" ? measureExtensionMs() : 0);
    while (Date.now() < findLimitMs()) {
      if (findLimitMs() > latestMs + WAIT_MS_MAX) return;
      await sleep(
        Math.min(findLimitMs(), Math.max(latestMs, Date.now()) + LATE_MS_MAX) - Date.now() + 1,
      );
      if (Date.now() < findLimitMs() && await this.#hasPassed(deadline)) return;
    }
    const sentMs = Date.now();
    const isOverdue = await this.#hasPassed(deadline) === false && sentMs >= findLimitMs();
    check("late", isOverdue);
  }

  #name(kind: Deadline["kind"], partition: number): Deadline {
    for (;;) {
      const name = `d${this.#count++}`;
      const key = coordinationPrefix(kind, name) + (kind === "queue" ? "s/" : "key");
      if (this.#host.checks.prober.findPartition(key) === partition) return { kind, name, key };
    }
  }

  async #create(node: SimNode, deadline: Deadline, ttlMs: number): Promise<boolean> {
    const { clockOffsetMs, env } = this.#host;
    const { kind, name, key } = deadline;
    if (kind === "lock") {
      return (await this.#send(node, key, "POST", "/lock", { name, ttl: ttlMs / 1000 }))?.status ===
        200;
    }
    if (kind === "queue") {
      // The SDK stores a delayed message in this way.
      const time = await this.#readQueueTime(node, deadline);
      if (time === undefined) return false;
      deadline.dueMs = time.timeMs + ttlMs;
      const path = `/key/${encodeURIComponent(`${key}${formatSortableTime(deadline.dueMs)}/id`)}`;
      if (await this.#send(node, key, "PUT", path, {}) === undefined) return false;
      deadline.isOutdated = this.#hasMadeUp(key, -(time.aheadMs ?? 0));
      return true;
    }
    const expiry = kind === "relative"
      ? ["PX", ttlMs]
      : ["PXAT", Date.now() + clockOffsetMs + ttlMs];
    using connection = await RedisConnection.open(env, node);
    return (await connection?.send(["SET", key, "v", ...expiry], [key]))?.reply === "OK";
  }

  /** Returns whether all clocks have jumped forward, and the key's leader has ended `lagMs`. */
  #hasMadeUp(key: string, lagMs: number): boolean {
    const { checks: { prober, truth }, clockOffsetMs } = this.#host;
    const partition = prober.findPartition(key);
    return lagMs > 0 && clockOffsetMs > this.#bootOffsetMs &&
      replicasOf(truth.cluster.nodes).some((hosted) =>
        hosted.kind === "data" && hosted.partition === partition && hosted.replica.isLeader &&
        hosted.machine.store.wall?.behindMs === 0
      );
  }

  /** Returns whether the cluster treats the deadline as passed, or undefined if a request fails. */
  async #hasPassed(deadline: Deadline): Promise<boolean | undefined> {
    const { kind, name, key, dueMs } = deadline;
    const node = this.#host.pickNode();
    if (node === undefined) return undefined;
    if (kind === "queue") {
      const time = await this.#readQueueTime(node, deadline);
      return time && time.timeMs >= dueMs!;
    }
    const response = kind === "lock"
      ? await this.#send(node, key, "POST", "/lock/holder", { name })
      : await this.#send(node, key, "GET", `/key/${encodeURIComponent(key)}`);
    return response && response.status === 404;
  }

  async #readQueueTime(node: SimNode, { name, key }: Deadline): Promise<QueueTime | undefined> {
    const response = await this.#send(node, key, "POST", "/queue/time", { name });
    return response && JSON.parse(response.body);
  }

  async #send(node: SimNode, key: string, method: string, path: string, document?: object) {
    const body = document && JSON.stringify(document);
    const attempt = await this.#host.http.send(node, {
      method,
      path,
      headers: path === "/lock" ? { ...JSON_BODY, "idempotency-key": key } : JSON_BODY,
      body,
      keys: [key],
    });
    if (attempt.kind !== "decided") return undefined;
    const { status, body: text } = attempt.response;
    this.#host.env.note(`to ${node.name}`, `${method} ${path} of ${key} -> ${status} ${text}`);
    return attempt.response;
  }
}
