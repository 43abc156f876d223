// Proposes to the meta group, here or at whichever member leads it.

import { encodeCommand, type MetaCommand, type MetaResult } from "../../partition/mod.ts";
import type { CallResult } from "../../transport/mod.ts";
import { failure, unreadable } from "../failure.ts";
import { decodePlainAnswer, encodeMetaRequest, readable } from "../forward.ts";
import { RequestOutcome } from "../request_outcome.ts";
import type { Failure } from "../api_types.ts";
import type { NodeParts } from "./node_parts.ts";

/** Between two attempts, if the leader does not change. */
const RETRY_INTERVAL_MS = 50;

interface MetaProposalsParts extends NodeParts {
  /** Aborted when the node stops. */
  readonly stopping: AbortSignal;
}

export class MetaProposals {
  readonly #parts: MetaProposalsParts;

  constructor(parts: MetaProposalsParts) {
    this.#parts = parts;
  }

  /** Proposes until it is applied or refused for what it asks, at most for `timeoutMs`. */
  async propose(command: MetaCommand, timeoutMs: number): Promise<MetaResult | Failure> {
    const { clock, leaders, stopping } = this.#parts;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const bytes = encodeCommand(command);
    const outcome = new RequestOutcome();
    let last = failure("no-leader", "none", "the meta group has no leader");
    for (let attempt = 0; !stopping.aborted; attempt++) {
      const leftMs = deadlineMs - clock.monotonicMs();
      if (leftMs <= 0) break;
      const result = await this.#attempt(bytes, attempt, leftMs) ?? last;
      if (result.ok) return result;
      if (!("outcome" in result)) {
        // The command may have been rejected because an earlier attempt of it was applied.
        return outcome.isNone ? result : outcome.report(failure("conflict", "none", result.detail));
      }
      // Meta commands are idempotent or name what they expect, so any of them may be repeated.
      outcome.recordFailure(last = result);
      await leaders.nextChange(Math.min(deadlineMs, clock.monotonicMs() + RETRY_INTERVAL_MS));
    }
    return outcome.report(last);
  }

  /** Undefined if there was no node to ask. */
  async #attempt(
    command: Uint8Array,
    attempt: number,
    timeoutMs: number,
  ): Promise<MetaResult | Failure | undefined> {
    const { topology, nodeId, hosting, leaders, transport } = this.#parts;
    if (hosting.meta()?.replica.isLeader) return this.proposeHere(command, timeoutMs);
    const { members } = topology.map;
    const target = leaders.metaLeader() ??
      members[attempt % Math.max(1, members.length)]?.nodeId;
    if (target === undefined || target === nodeId) return undefined;
    const request = encodeMetaRequest(command);
    return metaAnswer(await transport.request(target, request, timeoutMs, true));
  }

  /** Proposes once, to the replica on this node. */
  proposeHere(command: Uint8Array, timeoutMs: number): Promise<MetaResult | Failure> {
    const meta = this.#parts.hosting.meta();
    if (meta === undefined) {
      return Promise.resolve(failure("not-leader", "none", "no meta replica lives here"));
    }
    const deadlineMs = this.#parts.clock.monotonicMs() + timeoutMs;
    return new Promise((settle) => {
      meta.replica.propose(command, deadlineMs, (outcome) => {
        if (outcome.kind === "applied" && outcome.result !== undefined) settle(outcome.result);
        else if (outcome.kind === "none") settle(failure("not-leader", "none", outcome.reason));
        else settle(failure("timeout", "unknown", "the meta group did not commit it in time"));
      });
    });
  }
}

function metaAnswer(result: CallResult): MetaResult | Failure {
  switch (result.kind) {
    case "answered":
      return readable(decodePlainAnswer<MetaResult | Failure>, result.body) ?? unreadable();
    case "not-sent":
      return failure("no-leader", "none", result.reason);
    case "unknown":
      return failure("timeout", "unknown", result.reason);
  }
}

/** The meta group has committed the intent in the map of this epoch. */
export interface Accepted {
  readonly ok: true;
  readonly epoch: number;
}

/** A meta command's result as an admin verb answers it. */
export function acceptedOr(result: MetaResult | Failure): Accepted | Failure {
  if (result.ok) return { ok: true, epoch: result.epoch };
  return "outcome" in result ? result : failure("conflict", "none", result.detail);
}
