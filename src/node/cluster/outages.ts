// Tracks which members can take a write, for the planner on the meta group's leader (invariant:
// only-working-voters-count). `downtimes.ts` asks only whether a member is reachable. A reachable
// member can still be useless: it crashes during every start, or its disk hangs or is full.
//
// An outage begins when a member cannot take a write, and ends when the member has worked for
// `RECOVERY_MS` without a break. The time without work adds up over the outage, and at
// `--dead-after` the member has failed. The first start during an outage adds to that time only if
// the member fails again. After that start, the member works from its first good response.
//
// The members are polled only by the leader, so a new leader starts from zero.

import type { NodeId } from "../../base/ids.ts";
import { listCoreMembers } from "../../partition/mod.ts";
import type { Condition } from "../routing/leader_discovery.ts";
import type { NodeDeps } from "../routing/node_deps.ts";
import type { Probation } from "./probation.ts";

/** Time of unbroken work that ends an outage, unless `--dead-after` is shorter. */
const RECOVERY_MS = 10_000;
/** Longest interval between two updates that counts. The rest was a pause of this process. */
const STEP_MS_MAX = 1000;
/** Interval between polls of a connected member that is not known to work. */
const POLL_INTERVAL_MS = 250;
/** Longest time for which a new leader waits for the first responses before it plans. */
const FIRST_POLL_MS_MAX = 1000;

/** The members by their ability to take a write. `ClusterStatus` describes the sets. */
export type Verdicts = Record<"down" | "dead" | "failing" | "unproven" | "recovering", NodeId[]>;

interface OutagesDeps
  extends Pick<NodeDeps, "clock" | "hosting" | "log" | "nodeId" | "topology" | "transport"> {
  readonly deadAfterMs: number;
  readonly probation: Pick<Probation, "isNew">;
  /** Asks another member for its condition, which arrives through `onCondition`. */
  readonly poll: (nodeId: NodeId) => void;
  readonly describeSelf: () => Condition;
}

interface Outage {
  /** Time for which the member has been unable to take a write. */
  downMs: number;
  /** Duration of the start in progress. It is added to `downMs` if the start fails. */
  startMs: number;
  /** Whether the member has responded during the outage. */
  hasResponded: boolean;
  /** Whether a link has come up during the outage. */
  hasReconnected: boolean;
  /** Whether the member has begun to start or to work during the outage. */
  hasReturned: boolean;
  /** Whether the member has failed again after that. */
  hasRelapsed: boolean;
  isLogged: boolean;
}

const NEW_OUTAGE: Readonly<Outage> = {
  downMs: 0,
  startMs: 0,
  hasResponded: false,
  hasReconnected: false,
  hasReturned: false,
  hasRelapsed: false,
  isLogged: false,
};

/** The observations of one member. */
class MemberHistory {
  /** The last response. It is `unknown` from the moment of a connection to the first response. */
  state: Condition["state"] | "unknown" | "unreachable" = "unknown";
  #isConnected = true;
  #bootNonce: number | undefined;
  outage: Outage | undefined;
  /** Whether the member has worked since this node became the leader. */
  hasEverWorked = false;
  /** Time for which the member has worked without a break. */
  workedMs = 0;
  nextPollMs = 0;

  /** Records whether any link is up. A process can connect, and die before it responds. */
  noteLink(isConnected: boolean): void {
    const { outage } = this;
    if (outage !== undefined) {
      outage.hasReconnected ||= isConnected && !this.#isConnected;
      outage.hasRelapsed ||= outage.hasReconnected && !isConnected;
    }
    this.#isConnected = isConnected;
  }

  /** Records which process runs, and returns whether it has replaced another. */
  noteProcess(bootNonce: number | undefined): boolean {
    const before = this.#bootNonce ?? bootNonce;
    this.#bootNonce = bootNonce;
    return before !== bootNonce;
  }

  /** Accounts for `stepMs` in the present state. */
  advance(stepMs: number, recoveryMs: number): void {
    const { state } = this;
    if (state === "working") {
      this.workedMs += stepMs;
      if (!this.hasEverWorked || this.workedMs >= recoveryMs) this.outage = undefined;
      this.hasEverWorked = true;
    } else {
      this.workedMs = 0;
      this.outage ??= { ...NEW_OUTAGE };
    }
    const { outage } = this;
    if (outage === undefined) return;
    outage.hasResponded ||= state !== "unreachable" && state !== "unknown";
    outage.hasReturned ||= state === "starting" || state === "working";
    if (state === "starting" || state === "unknown") outage.startMs += stepMs;
    else if (state !== "working") {
      outage.downMs += outage.startMs + stepMs;
      outage.startMs = 0;
      outage.hasRelapsed ||= outage.hasReturned;
    }
  }

  /** Whether the member is known to be unable to take a write, or to keep failing. */
  get isDown(): boolean {
    if (this.state === "working") return this.outage?.hasRelapsed === true;
    return this.state !== "unknown" || this.hasEverWorked;
  }

  hasFailed(deadAfterMs: number): boolean {
    const { outage } = this;
    if (!this.isDown || outage === undefined) return false;
    // `downtimes.ts` judges a member that has stayed away.
    if (!outage.hasResponded && !outage.hasRelapsed) return false;
    return Math.max(outage.downMs, outage.startMs) >= deadAfterMs;
  }
}

export class Outages {
  readonly #deps: OutagesDeps;
  readonly #members = new Map<NodeId, MemberHistory>();
  #updatedMs = 0;
  /** Time for which this node has led the meta group. */
  #leadsMs = 0;

  constructor(deps: OutagesDeps) {
    this.#deps = deps;
  }

  /** Whether this node has led long enough to know the connected members' conditions. */
  get isInformed(): boolean {
    return this.#leadsMs >= FIRST_POLL_MS_MAX ||
      this.#members.size > 0 && this.#members.values().every(({ state }) => state !== "unknown");
  }

  /** Records a member's response to a poll. */
  onCondition(nodeId: NodeId, { state }: Condition): void {
    const member = this.#members.get(nodeId);
    if (member !== undefined) member.state = state;
  }

  /** Accounts for the time since the last call. Call on every tick. */
  update(): void {
    const { clock, deadAfterMs, hosting, topology } = this.#deps;
    const nowMs = clock.monotonicMs();
    const stepMs = Math.min(STEP_MS_MAX, nowMs - this.#updatedMs);
    this.#updatedMs = nowMs;
    if (!hosting.meta()?.replica.isLeader) {
      this.#leadsMs = 0;
      return this.#members.clear();
    }
    this.#leadsMs += stepMs;
    for (const nodeId of this.#members.keys()) {
      if (topology.member(nodeId) === undefined) this.#members.delete(nodeId);
    }
    for (const { nodeId, name } of listCoreMembers(topology.map)) {
      let member = this.#members.get(nodeId);
      if (member === undefined) this.#members.set(nodeId, member = new MemberHistory());
      this.#observe(nodeId, member, nowMs);
      member.advance(stepMs, Math.min(RECOVERY_MS, deadAfterMs));
      this.#logFailure(name, member);
    }
  }

  #observe(nodeId: NodeId, member: MemberHistory, nowMs: number): void {
    const { describeSelf, nodeId: own, poll, transport } = this.#deps;
    if (nodeId === own) return this.onCondition(own, describeSelf());
    member.noteLink(transport.isConnected(nodeId));
    if (!transport.isUsable(nodeId)) return void (member.state = "unreachable");
    // A restart can fall between two updates.
    const hasRestarted = member.noteProcess(transport.bootNonceOf(nodeId));
    if (hasRestarted || member.state === "unreachable") member.state = "unknown";
    if (member.state === "working" || nowMs < member.nextPollMs) return;
    member.nextPollMs = nowMs + POLL_INTERVAL_MS;
    poll(nodeId);
  }

  /** Logs once per outage that a member has failed, unless it is merely dead. */
  #logFailure(name: string, member: MemberHistory): void {
    const { outage, state } = member;
    const { deadAfterMs, log } = this.#deps;
    if (outage === undefined || outage.isLogged || !member.hasFailed(deadAfterMs)) return;
    const reason = state === "full" || state === "stalled"
      ? `its disk is ${state}`
      : outage.hasRelapsed
      ? "it keeps failing soon after it returns"
      : outage.startMs >= deadAfterMs && "it does not finish starting";
    if (!reason) return;
    outage.isLogged = true;
    log.log("warn", "a member takes no writes: its replicas go to other nodes, if any has room", {
      event: "member.failed",
      member: name,
      reason,
      remedy: "check the member's log, its memory and its disk",
    });
  }

  /** Returns the verdicts, which are empty unless this node leads the meta group. */
  judge(): Verdicts {
    const list = (
      isMeant: (member: MemberHistory, nodeId: NodeId) => boolean,
    ) => [...this.#members.keys().filter((nodeId) => isMeant(this.#members.get(nodeId)!, nodeId))];
    return {
      down: list(({ isDown }) => isDown),
      dead: list((member) => member.hasFailed(this.#deps.deadAfterMs)),
      failing: list(({ isDown, state }) => isDown && (state === "working" || state === "full")),
      unproven: list((member, nodeId) =>
        !member.hasEverWorked || this.#deps.probation.isNew(nodeId)
      ),
      recovering: list(({ hasEverWorked, outage }) => hasEverWorked && outage !== undefined),
    };
  }
}
