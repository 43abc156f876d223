// Bursts of puts of new keys, sent without waiting for each other. An acknowledged put must be
// readable at the end, and a rejected one must not. Large values fill small disks, and are deleted
// when the faults have ended.

import type { PartitionId } from "../../../src/base/ids.ts";
import { describeFailure } from "../checks/prober.ts";
import {
  type Aim,
  type BurstHost,
  type BurstWorkload,
  deletePrefix,
  requireThat,
} from "./burst.ts";

const PUTS_MAX = 12;
const PAUSE_MS_MAX = 30;
const BULK_VALUE_BYTES = 32 * 1024;
/** Total size of the large values of a run, which exceeds the smallest disks. */
const BULK_BYTES_MAX = 2.5 * 1024 * 1024;

export class LedgerWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  /** Whether each key with a known outcome exists, by partition. */
  readonly #outcomes = new Map<PartitionId, Map<string, boolean>>();
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst({ node, partition }: Aim): Promise<void> {
    const { checks, env: { random, sleep }, http } = this.#host;
    const outcomes = this.#outcomes.getOrInsert(partition, new Map());
    const puts: Promise<unknown>[] = [];
    for (let left = 1 + random.int(PUTS_MAX); left > 0; left--) {
      const key = `${checks.prober.findTag(partition)}ledger/${this.#count++}`;
      const call = { method: "PUT", path: `/key/${key}`, headers: {}, body: key, keys: [key] };
      puts.push(
        http.send(node, call).then((attempt) => {
          if (attempt.kind !== "unknown") outcomes.set(key, describeFailure(attempt) === undefined);
        }),
      );
      await sleep(random.between(0, PAUSE_MS_MAX));
    }
    await Promise.all(puts);
  }

  async conclude(): Promise<void> {
    const { checks, env: { random } } = this.#host;
    const { partitions, nodes } = checks.listServing();
    for (const partition of nodes.length === 0 ? [] : partitions) {
      const outcomes = this.#outcomes.get(partition);
      if (outcomes === undefined) continue;
      const path = `/keys?prefix=${checks.prober.findTag(partition)}ledger/&limit=1000`;
      const attempt = await checks.prober.insist(random.pick(nodes), { method: "GET", path });
      const failure = describeFailure(attempt);
      requireThat("progress", failure === undefined, () => `GET ${path}: ${failure}`);
      const body = attempt.kind === "decided" ? attempt.response.body : "";
      for (const [key, exists] of outcomes) {
        const describe = () => `${key} was ${exists ? "acknowledged" : "rejected"}`;
        requireThat("outcomes are true", body.includes(`"${key}"`) === exists, describe);
      }
    }
  }
}

export class BulkWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  #count = 0;

  constructor(host: BurstHost) {
    this.#host = host;
  }

  async burst({ node, partition }: Aim): Promise<void> {
    const { checks, env: { random }, http } = this.#host;
    const body = "b".repeat(BULK_VALUE_BYTES);
    for (let left = 1 + random.int(4 * PUTS_MAX); left > 0; left--) {
      if (this.#count * BULK_VALUE_BYTES >= BULK_BYTES_MAX) return;
      const key = `${checks.prober.findTag(partition)}bulk/${this.#count++}`;
      const call = { method: "PUT", path: `/key/${key}`, headers: {}, body, keys: [key] };
      if ((await http.send(node, call)).kind !== "decided") return;
    }
  }

  release(): Promise<void> {
    return deletePrefix(this.#host, "bulk/");
  }
}
