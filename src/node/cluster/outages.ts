// Tracks which members can take a write, for the planner on the meta group's leader (invariant:
// only-working-voters-count). `downtimes.ts` asks only whether a member is reachable. A reachable
// member can still be useless: it crashes during every start, or its disk hangs or is full.
//
// An outage begins when a member cannot take a write, and ends when the member has worked for
// `RECOVERY_MS` without a break. The time without work adds up over the outage, and at
// `--dead-after` the member has failed. The first start during an outage adds to that time only if
// the member fails again. After that start, the member works from its first good response.
//
// A member that fails again before it has worked for `--dead-after` is flapping, and its further
// outages add up too. If it fails once more when they have reached `--dead-after`, it has failed
// until it works for that long.
//
// Only the leader polls all members, so a new leader starts from zero. A former leader goes on
// observing the members that it saw fail, so that frequent elections cannot prevent a repair.
// Every node notes restarts, so that a new leader does not take a crash loop for a sound member.

import type { NodeId } from "../../base/ids.ts";
import { listCoreMembers } from "../../partition/mod.ts";
import type { Condition } from "../routing/leader_discovery.ts";
import type { NodeDeps } from "../routing/node_deps.ts";
import { isInTouch } from "./downtimes.ts";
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
  extends
    Pick<NodeDeps, "clock" | "hosting" | "leaders" | "log" | "nodeId" | "topology" | "transport"> {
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
  /** Whether the member has worked since this node began to observe it. */
  hasEverWorked = false;
  /** Time for which the member has worked without a break. */
  workedMs = 0;
  /** Duration of the outages that followed another too soon. Undefined if none was recent. */
  #flappedMs: number | undefined;
  /** Whether the member has failed by flapping. */
  isFlapping = false;
  /** Whether it has recently restarted or reported a fault. A lost link may be this node's fault. */
  isAtFault = false;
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
  advance(stepMs: number, deadAfterMs: number): void {
    const { state } = this;
    const recoveryMs = Math.min(RECOVERY_MS, deadAfterMs);
    if (state === "working") {
      this.workedMs += stepMs;
      if (!this.hasEverWorked) this.outage = undefined;
      else if (this.workedMs >= recoveryMs) this.#endOutage();
      if (this.workedMs >= deadAfterMs) this.#forgetFailures();
      this.hasEverWorked = true;
    } else {
      this.workedMs = 0;
      this.isAtFault ||= state !== "unreachable" && state !== "unknown";
      this.isFlapping = (this.#flappedMs ?? 0) >= deadAfterMs;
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

  #endOutage(): void {
    if (this.outage === undefined) return;
    const { downMs, startMs } = this.outage;
    this.#flappedMs = this.#flappedMs === undefined ? 0 : this.#flappedMs + downMs + startMs;
    this.outage = undefined;
  }

  #forgetFailures(): void {
    this.#flappedMs = undefined;
    this.isFlapping = this.isAtFault = false;
  }

  /** Whether the member is known to be unable to take a write, or to keep failing. */
  get isDown(): boolean {
    if (this.isFlapping) return true;
    if (this.state === "working") return this.outage?.hasRelapsed === true;
    return this.state !== "unknown" || this.hasEverWorked;
  }

  hasFailed(deadAfterMs: number): boolean {
    const { outage } = this;
    if (this.isFlapping) return true;
    if (!this.isDown || outage === undefined) return false;
    // `downtimes.ts` judges a member that has stayed away.
    if (!outage.hasResponded && !outage.hasRelapsed) return false;
    return Math.max(outage.downMs, outage.startMs) >= deadAfterMs;
  }
}

export class Outages {
  readonly #deps: OutagesDeps;
  readonly #members = new Map<NodeId, MemberHistory>();
  /** Each member's process, and the time at which it replaced another. */
  readonly #processes = new Map<NodeId, { bootNonce: number; restartedMs: number }>();
  #updatedMs = 0;
  /** Time for which this node has led the meta group. */
  #leadsMs = 0;
  /** Time at which this node last observed the members. */
  #observedMs = -Infinity;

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
    const leads = hosting.meta()?.replica.isLeader ?? false;
    this.#leadsMs = leads ? this.#leadsMs + stepMs : 0;
    this.#noteRestarts(nowMs);
    // A member may have recovered while this node was cut off.
    if (nowMs - this.#observedMs > deadAfterMs && !leads) this.#members.clear();
    for (const [nodeId, { isAtFault }] of this.#members) {
      const isWatched = (leads || isAtFault) && topology.member(nodeId) !== undefined;
      if (!isWatched) this.#members.delete(nodeId);
    }
    if (!leads && (this.#members.size === 0 || !isInTouch(this.#deps))) return;
    this.#observedMs = nowMs;
    for (const { nodeId, name } of listCoreMembers(topology.map)) {
      if (leads && !this.#members.has(nodeId)) this.#members.set(nodeId, new MemberHistory());
      const member = this.#members.get(nodeId);
      if (member === undefined) continue;
      this.#observe(nodeId, member, nowMs);
      member.advance(stepMs, deadAfterMs);
      if (leads) this.#logFailure(name, member);
    }
  }

  #noteRestarts(nowMs: number): void {
    const { topology, transport } = this.#deps;
    for (const id of this.#processes.keys()) if (!topology.member(id)) this.#processes.delete(id);
    for (const { nodeId } of topology.map.members) {
      const [bootNonce, known] = [transport.bootNonceOf(nodeId), this.#processes.get(nodeId)];
      if (bootNonce === undefined || bootNonce === known?.bootNonce) continue;
      this.#processes.set(nodeId, { bootNonce, restartedMs: known ? nowMs : -Infinity });
    }
  }

  #hasJustRestarted(nodeId: NodeId): boolean {
    const sinceMs = this.#updatedMs - (this.#processes.get(nodeId)?.restartedMs ?? -Infinity);
    return sinceMs < Math.min(RECOVERY_MS, this.#deps.deadAfterMs);
  }

  #observe(nodeId: NodeId, member: MemberHistory, nowMs: number): void {
    const { describeSelf, nodeId: own, poll, transport } = this.#deps;
    if (nodeId === own) return this.onCondition(own, describeSelf());
    member.noteLink(transport.isConnected(nodeId));
    if (!transport.isUsable(nodeId)) return void (member.state = "unreachable");
    // A restart can fall between two updates.
    const hasRestarted = member.noteProcess(transport.bootNonceOf(nodeId));
    member.isAtFault ||= hasRestarted;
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
      : outage.hasRelapsed || member.isFlapping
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
    const members = this.#leadsMs > 0 ? [...this.#members] : [];
    const list = (isMeant: (member: MemberHistory, nodeId: NodeId) => boolean) =>
      members.filter(([nodeId, member]) => isMeant(member, nodeId)).map(([nodeId]) => nodeId);
    return {
      down: list(({ isDown }) => isDown),
      dead: list((member) => member.hasFailed(this.#deps.deadAfterMs)),
      failing: list(({ isDown, state }) => isDown && (state === "working" || state === "full")),
      unproven: list((member, nodeId) =>
        !member.hasEverWorked || this.#deps.probation.isNew(nodeId)
      ),
      recovering: list(({ hasEverWorked, outage }, nodeId) =>
        hasEverWorked && outage !== undefined || this.#hasJustRestarted(nodeId)
      ),
    };
  }
}
