// Clients of guarded cross-partition transactions, and nemeses that drop the watch history and
// raise the revision floor.
//
// Each client owns its keys and retries every request under one idempotency key until it is
// decided, so it knows which results are possible. The clients call the node's service directly,
// because only the Redis frontend creates `absentSince` comparisons.

import type { Failure, NodeService, RequestOptions } from "../../src/node/service.ts";
import { encodeEnvelope } from "../../src/store/mod.ts";
import type { Idempotency, TxnCommand, TxnCompare, TxnOperation } from "../../src/store/types.ts";
import type { ClientHost } from "./clients.ts";
import type { SeededRandom } from "./random.ts";

const COUNTERS = 3;
const PAUSE_MS_MAX = 80;
const TRIM_PAUSE_MS_MAX = 200;
const RAISE_PAUSE_MS_MAX = 1000;
const TIMEOUT_MS = 3000;
const OPTIONS: RequestOptions = { forward: "forward", timeoutMs: 1500 };

/** Thrown when the run ends before a request gets a definite result. */
class Stopped extends Error {}

export class GuardedWorkload {
  readonly #host: ClientHost;
  readonly #random: SeededRandom;
  #isStopped = false;
  #requests = 0;
  busy = 0;

  constructor(host: ClientHost) {
    this.#host = host;
    this.#random = host.random.stream("guarders");
  }

  start(): void {
    const { guarders = 0 } = this.#host.options;
    for (let id = 0; id < guarders; id++) this.#begin(() => this.#runClient(id));
    if (guarders > 0) this.#begin(() => this.#dropHistories());
    if (guarders > 0) this.#begin(() => this.#raiseRevisions());
  }

  stop(): void {
    this.#isStopped = true;
  }

  #begin(work: () => Promise<void>): void {
    this.busy++;
    work().catch((error) => {
      if (!(error instanceof Stopped)) this.#host.onViolation(`${error}`);
    }).finally(() => this.busy--);
  }

  #pause(msMax: number): Promise<void> {
    const delayMs = this.#random.between(0, msMax);
    return new Promise((resolve) => this.#host.scheduler.schedule(delayMs, resolve));
  }

  /** Increments several counters in one transaction to expose partial or unreported commits. */
  async #runClient(id: number): Promise<void> {
    const random = this.#random;
    const counters = Array.from({ length: COUNTERS }, (_, i) => `guarded${id}-${i}`);
    let count = 0;
    for (let round = 0; !this.#isStopped; round++) {
      await this.#pause(PAUSE_MS_MAX);
      const key = `watched${id}-${round}`;
      const guard = random.pick(["holds", "absent", "absent", "absent", "touched", "false"]);
      const fails = random.chance(0.25);
      const compares = [await this.#prepareGuard(guard, key)];
      const then = counters.map((counter) => increment(counter));
      if (fails) then.push({ ...increment(random.pick(counters)), max: 0n } as TxnOperation);
      const { result } = await this.#transact(compares, then);
      const isFalse = result.kind === "txn" && !result.succeeded;
      // An absent key is treated as modified if the history is too short to prove otherwise.
      const mustBeFalse = guard === "touched" || guard === "false";
      let isRight = isFalse ? guard !== "holds" : !mustBeFalse;
      if (!isFalse && fails) isRight &&= result.kind === "txn-failed";
      else if (!isFalse) {
        count++;
        isRight &&= result.kind === "txn" &&
          result.results.every((one) => one.kind === "number" && one.value === String(count));
      }
      if (isRight) continue;
      const found = JSON.stringify(result);
      throw new Error(`${key}: guard ${guard}, failing ${fails}, count ${count}: ${found}`);
    }
  }

  async #prepareGuard(guard: string, key: string): Promise<TxnCompare> {
    if (guard === "holds" || guard === "false") {
      return { target: "exists", key, exists: guard === "false" };
    }
    const { appliedIndex } = await this.#retry((service) => service.read(key, OPTIONS));
    if (guard === "touched") await this.#transact([], [increment(key), { kind: "delete", key }]);
    return { target: "absentSince", key, revision: appliedIndex as number };
  }

  async #transact(compares: TxnCompare[], then: TxnOperation[]) {
    const command: TxnCommand = { kind: "txn", compares, then, else: [] };
    const key = `guarder-${++this.#requests}`;
    const idempotency: Idempotency = { kind: "key", key, fingerprint: new Uint8Array(16) };
    const response = await this.#retry((service) =>
      service.transactCrossPartition(command, idempotency, OPTIONS)
    );
    const { scheduler, trace } = this.#host;
    trace.note(scheduler.nowMs, key, JSON.stringify(response.result));
    return response;
  }

  /** Calls random nodes until one returns a definite result. */
  async #retry<Answer extends { readonly ok: true }>(
    call: (service: NodeService) => Promise<Answer | Failure>,
  ): Promise<Answer> {
    const { nodes, scheduler } = this.#host;
    while (!this.#isStopped) {
      const { life } = this.#random.pick(nodes.filter(({ retired }) => !retired));
      const service = life?.running?.node.api;
      if (service?.hasMap) {
        const { promise, resolve } = Promise.withResolvers<Answer | Failure | undefined>();
        const timeout = scheduler.schedule(TIMEOUT_MS, () => resolve(undefined));
        life!.incarnation.onDeath(() => resolve(undefined));
        life!.incarnation.run(() => void call(service).then(resolve));
        const response = await promise;
        timeout.cancel();
        if (response?.ok) return response;
      }
      await this.#pause(PAUSE_MS_MAX);
    }
    throw new Stopped();
  }

  /** Raises the revision floor under all other workloads, as an import into a live cluster does. */
  async #raiseRevisions(): Promise<void> {
    for (let floor = 0; !this.#isStopped;) {
      await this.#pause(RAISE_PAUSE_MS_MAX);
      floor += this.#random.pick([10, 1000, 2 ** 32]);
      const { life } = this.#random.pick(this.#host.nodes);
      life?.incarnation.run(() => void life.running?.node.api.raiseRevisions(floor, OPTIONS));
    }
  }

  /** Makes leaders drop their watch histories, as they do under memory pressure. */
  async #dropHistories(): Promise<void> {
    const command = { kind: "trimHistory", sizeBytes: 0, limit: 1000 } as const;
    while (!this.#isStopped) {
      await this.#pause(TRIM_PAUSE_MS_MAX);
      const { life } = this.#random.pick(this.#host.nodes);
      life?.incarnation.run(() => {
        for (const hosted of life.running?.node.hosting.all() ?? []) {
          if (hosted.kind !== "data" || !hosted.replica.isLeader) continue;
          hosted.data.write(encodeEnvelope({ timeMs: 0, command }), Infinity, () => {});
        }
      });
    }
  }
}

function increment(key: string): TxnOperation {
  return { kind: "increment", key, amount: 1n, contentType: "text/plain" };
}
