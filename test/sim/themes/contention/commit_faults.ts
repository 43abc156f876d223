// Faults that target two-phase commit: a node that stalls or crashes between two protocol steps,
// and a partition that is lost and abandoned.

import type { PartitionId } from "../../../../src/base/ids.ts";
import type { RequestOptions } from "../../../../src/node/api/api_types.ts";
import { failure } from "../../../../src/node/api/errors.ts";
import type { Replica } from "../../../../src/replica/replica.ts";
import { decodeEnvelope, isBatchedEntry } from "../../../../src/store/mod.ts";
import type { Scheduler } from "../../world/clock.ts";
import type { Fault } from "../../faults/faults.ts";
import type { SimNode } from "../../world/sim_node.ts";

const STEPS: readonly string[] = ["prepare", "commit", "abort", "ask", "forget"];
const ABANDON_OPTIONS = { forward: "forward", timeoutMs: 1000 } as const;
const LATE = failure("timeout", "unknown", "the prepare got no response in time");

type Send = (partition: PartitionId, envelope: Uint8Array, ...rest: never[]) => Promise<unknown>;

/** Returns the kind of a command. A `settle` counts as `commit` or `abort`. */
function classifyStep(envelope: Uint8Array): string {
  if (isBatchedEntry(envelope)) return "batch";
  const { command } = decodeEnvelope(envelope);
  return command.kind !== "settle" ? command.kind : command.commits ? "commit" : "abort";
}

export class CommitFaults {
  /** Partitions whose replicas receive no Raft messages. */
  readonly lost = new Set<PartitionId>();
  /** Partitions for which `abandon` was ever requested. */
  readonly abandoned = new Set<PartitionId>();
  readonly #scheduler: Scheduler;
  readonly #nodes: readonly SimNode[];
  /** Functions that end the stalls in progress. */
  readonly #stalls = new Set<() => void>();
  #isDisarmed = false;

  constructor(scheduler: Scheduler, nodes: readonly SimNode[]) {
    this.#scheduler = scheduler;
    this.#nodes = nodes;
  }

  /** Whether a node is stalled or a partition is lost. */
  get isActive(): boolean {
    return this.#stalls.size > 0 || this.lost.size > 0;
  }

  /** Ends all stalls without a crash, and cancels the stalls that have not started. */
  disarm(): void {
    this.#isDisarmed = true;
    for (const end of this.#stalls) end();
  }

  /** Makes a replica drop its messages while its partition is lost. */
  tap(replica: Replica): void {
    const step = replica.step.bind(replica);
    replica.step = (message) => {
      if (!this.lost.has(replica.group)) step(message);
    };
  }

  /** Sends an `abandon` request for a partition to a running node, and ignores the result. */
  abandon(partition: PartitionId): void {
    this.abandoned.add(partition);
    const process = this.#nodes.find(({ process }) => process?.running?.node.api.hasMap)?.process;
    process?.incarnation.run(() =>
      void process.running?.node.api.abandon(partition, ABANDON_OPTIONS)
    );
  }

  /**
   * Lets `skip` commands of the kind `step` pass. From the next such command, delays the node's
   * two-phase commit commands, even within a fan-out. With `downMs`, the node then crashes.
   */
  stall({ node: index, step, skip, durationMs, downMs }: Fault & { kind: "stall-commits" }): void {
    const node = this.#nodes[index];
    const { process } = node;
    const router = process?.running?.node.api.router as unknown as Record<string, Send> | undefined;
    if (process === undefined || router === undefined) return;
    let skipsLeft = skip;
    let delayed: (() => void)[] | undefined;
    const end = () => {
      if (!this.#stalls.delete(end)) return;
      const sends = delayed!;
      delayed = undefined;
      if (downMs === undefined || this.#isDisarmed || node.process !== process) {
        return process.incarnation.run(() => sends.forEach((send) => send()));
      }
      node.crash();
      this.#scheduler.schedule(downMs, () => node.start());
    };
    for (const method of ["prepare", "write"]) {
      const send = router[method].bind(router);
      router[method] = (...args) => {
        const isFinished = delayed === undefined && (skipsLeft < 0 || this.#isDisarmed);
        const kind = isFinished ? "" : classifyStep(args[1]);
        if (kind === step && skipsLeft-- === 0) {
          delayed = [];
          this.#stalls.add(end);
          this.#scheduler.schedule(durationMs, end);
        }
        if (delayed === undefined || !STEPS.includes(kind)) return send(...args);
        return new Promise((resolve) => {
          delayed!.push(() => void send(...args).then(resolve));
          if (method !== "prepare") return;
          // The coordinator relies on the router's timeout, which the delay would suspend.
          const { timeoutMs }: RequestOptions = args[2];
          this.#scheduler.schedule(timeoutMs, () => process.incarnation.run(() => resolve(LATE)));
        });
      };
    }
  }
}
