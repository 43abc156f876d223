// The failure detector for placement: keeps a history of each member (`member_history.ts`), this
// node included, from links, gossip and the members' responses to polls.
//
// Every node runs it, so a new leader of the meta group continues with its own times. Time counts
// only while this node is in touch with that leader, because a node that is cut off would condemn
// everyone. The times are not stored, and a node that was out of touch for long forgets them,
// because members may have returned since. Such a node, like one that starts, queries the voting
// members for the members that they have declared dead.
//
// One verdict is stored (invariant: optional-steps-do-no-harm). A node that joins is new until it
// finds itself proven, and reports that when it is polled, so neither its restart nor an election
// shortens the time. The founders are never new, because no machine is more proven.

import type { NodeId } from "../../../base/ids.ts";
import { type ClusterStatus, listVotingNodes, type Member } from "../../../partition/mod.ts";
import type { Condition } from "./member_polls.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";
import type { NodeMetadataStore } from "../membership/node_metadata.ts";
import { MemberHistory, type MemberState } from "./member_history.ts";

/** Longest interval between two updates that counts. The rest was a pause of this process. */
const STEP_MS_MAX = 1000;
/** Time in touch with the meta group's leader by which the links to living members are up. */
const STEADY_AFTER_MS = 3000;
/** Time out of touch after which the histories are forgotten, unless `--dead-after` is shorter. */
const FORGET_AFTER_MS = 30_000;
/** Intervals between polls of a member that is not known to work, on the leader and elsewhere. */
const LEADER_POLL_INTERVAL_MS = 250;
const POLL_INTERVAL_MS = 1000;
/** Longest time for which a new leader waits for the first responses before it plans. */
const FIRST_POLL_MS_MAX = 1000;

/** The members by their health. */
export type Verdicts = Pick<
  ClusterStatus,
  "down" | "dead" | "failed" | "exhausted" | "unreliable" | "unproven" | "recovering"
>;

interface MemberHealthDeps extends NodeDeps {
  readonly deadAfterMs: number;
  readonly metadata: Pick<NodeMetadataStore, "record" | "save">;
  readonly liveness: { isReachable(nodeId: NodeId): boolean };
  /** Polls another member for its condition, which arrives through `onCondition`. */
  readonly poll: (nodeId: NodeId) => void;
  readonly describeSelf: () => Condition;
  /** Returns the members that any other voting member has declared dead. */
  readonly fetchDead: () => Promise<readonly NodeId[]>;
}

interface Tracked {
  history: MemberHistory;
  /** The last response of the member's present process, since it was last unreachable. */
  reported: Condition["state"] | undefined;
  /** Whether the member was new at its last response. */
  isNew: boolean;
  /** Whether the member has responded since this node started to lead the meta group. */
  isCurrent: boolean;
  bootNonce: number | undefined;
  nextPollMs: number;
  /** Whether the member's present failure has been logged. */
  isLogged: boolean;
}

export class MemberHealth {
  readonly #deps: MemberHealthDeps;
  readonly #members = new Map<NodeId, Tracked>();
  #updatedMs: number | undefined;
  #lastInTouchMs = -Infinity;
  /** Time for which this node has been in touch since it last forgot the histories. */
  #inTouchMs = 0;
  /** Time for which this node has been in touch without a break. */
  #steadyMs = 0;
  /** Time for which this node has led the meta group, or undefined if it does not lead. */
  #leadsMs: number | undefined;

  constructor(deps: MemberHealthDeps) {
    this.#deps = deps;
  }

  /** Records a member's response to a poll. */
  onCondition(nodeId: NodeId, { state, isNew }: Condition): void {
    const member = this.#members.get(nodeId);
    if (member === undefined) return;
    member.reported = state;
    member.isCurrent = true;
    // A member that is starting does not say whether it is new.
    if (state !== "starting") member.isNew = isNew;
  }

  /** Observes the members, and accounts for the time since the last call. Call on every tick. */
  update(): void {
    const { metadata, nodeId: own, topology } = this.#deps;
    const stepMs = this.#measureStep();
    for (const id of this.#members.keys()) if (!topology.member(id)) this.#members.delete(id);
    for (const member of topology.map.members) this.#observe(member, stepMs);
    const isAskDue = this.#inTouchMs < STEADY_AFTER_MS &&
      this.#inTouchMs + stepMs >= STEADY_AFTER_MS;
    this.#inTouchMs += stepMs;
    if (isAskDue && this.listSilent().some((nodeId) => !this.isDead(nodeId))) this.#askOthers();
    if (metadata.record.isNew && this.#members.get(own)?.history.isProven) {
      metadata.save({ ...metadata.record, isNew: false });
    }
  }

  /** Returns the time that counts since the last update, and notes this node's own situation. */
  #measureStep(): number {
    const { clock, deadAfterMs, hosting, leaders, nodeId, transport } = this.#deps;
    const nowMs = clock.monotonicMs();
    const leader = leaders.metaLeader();
    const isInTouch = leader === nodeId || leader !== undefined && transport.isUsable(leader);
    const stepMs = isInTouch ? Math.min(STEP_MS_MAX, nowMs - (this.#updatedMs ?? nowMs)) : 0;
    this.#updatedMs = nowMs;
    const isStale = nowMs - this.#lastInTouchMs > Math.min(FORGET_AFTER_MS, deadAfterMs);
    if (isStale && this.#inTouchMs > 0) {
      for (const member of this.#members.values()) member.history = new MemberHistory(deadAfterMs);
      this.#inTouchMs = 0;
    }
    if (isInTouch) this.#lastInTouchMs = nowMs;
    this.#steadyMs = isInTouch ? this.#steadyMs + stepMs : 0;
    const leads = hosting.meta()?.replica.isLeader ?? false;
    if (leads && this.#leadsMs === undefined) {
      for (const member of this.#members.values()) {
        [member.isCurrent, member.nextPollMs] = [false, 0];
      }
    }
    this.#leadsMs = leads ? (this.#leadsMs ?? 0) + stepMs : undefined;
    return stepMs;
  }

  #observe({ name, nodeId }: Member, stepMs: number): void {
    const { liveness, nodeId: own, transport } = this.#deps;
    const member = this.#track(nodeId);
    // A restart can fall between two updates.
    const bootNonce = transport.bootNonceOf(nodeId) ?? member.bootNonce;
    const hasRestarted = bootNonce !== (member.bootNonce ?? bootNonce);
    member.bootNonce = bootNonce;
    if (hasRestarted) [member.reported, member.nextPollMs] = [undefined, 0];
    member.history.observe({
      state: this.#findState(nodeId, member),
      isSilent: nodeId !== own && !liveness.isReachable(nodeId),
      isConnected: transport.isConnected(nodeId),
      hasRestarted,
      isObserverSteady: this.#steadyMs >= STEADY_AFTER_MS,
    }, stepMs);
    if (this.#leadsMs !== undefined && this.#isPolled(nodeId)) this.#logFailure(name, member);
  }

  #track(nodeId: NodeId): Tracked {
    let member = this.#members.get(nodeId);
    if (member === undefined) {
      member = {
        history: new MemberHistory(this.#deps.deadAfterMs),
        reported: undefined,
        isNew: false,
        isCurrent: false,
        bootNonce: undefined,
        nextPollMs: 0,
        isLogged: false,
      };
      this.#members.set(nodeId, member);
    }
    return member;
  }

  /** Returns whether the member's condition matters. A read replica neither votes nor plans. */
  #isPolled(nodeId: NodeId): boolean {
    const { nodeId: own, topology } = this.#deps;
    return !topology.isReadReplica(nodeId) && !topology.isReadReplica(own);
  }

  /** Returns the member's state, and polls a member that is not known to work. */
  #findState(nodeId: NodeId, member: Tracked): MemberState {
    const { describeSelf, nodeId: own, poll, transport } = this.#deps;
    if (nodeId === own) return describeSelf().state;
    if (!transport.isUsable(nodeId)) {
      [member.reported, member.nextPollMs] = [undefined, 0];
      return "unreachable";
    }
    if (!this.#isPolled(nodeId)) return "working";
    const leads = this.#leadsMs !== undefined;
    const isInDoubt = member.reported !== "working" || leads && !member.isCurrent;
    if (isInDoubt && this.#updatedMs! >= member.nextPollMs) {
      member.nextPollMs = this.#updatedMs! + (leads ? LEADER_POLL_INTERVAL_MS : POLL_INTERVAL_MS);
      poll(nodeId);
    }
    return member.reported ?? "unknown";
  }

  async #askOthers(): Promise<void> {
    for (const id of await this.#deps.fetchDead()) this.#members.get(id)?.history.adoptDeath();
  }

  /** Logs once that a member loses its replicas, unless it is merely dead. */
  #logFailure(name: string, member: Tracked): void {
    const { history } = member;
    member.isLogged &&= history.isDown || history.isUnreliable;
    const reason = member.isLogged ? undefined : history.explainFailure();
    if (reason === undefined) return;
    member.isLogged = true;
    const message = "a member takes no writes: its replicas go to other nodes, if any has room";
    this.#deps.log.log("warn", message, {
      event: "member.failed",
      member: name,
      reason,
      remedy: "check the member's log, its memory and its disk",
    });
  }

  /** Whether this node has led the meta group long enough to know the members' conditions. */
  get isInformed(): boolean {
    if (this.#leadsMs === undefined) return false;
    const isAwaited = ({ history, isCurrent }: Tracked, nodeId: NodeId) =>
      nodeId !== this.#deps.nodeId && this.#isPolled(nodeId) && !isCurrent &&
      history.state !== "unreachable";
    return this.#leadsMs >= FIRST_POLL_MS_MAX ||
      !this.#members.entries().some(([nodeId, member]) => isAwaited(member, nodeId));
  }

  /** Returns the verdicts. Only the meta group's leader polls the members that seem to work. */
  judge(): Verdicts {
    const select = (isMeant: (history: MemberHistory, nodeId: NodeId) => boolean) =>
      new Set(this.#list(isMeant));
    return {
      down: select(({ isDown }) => isDown),
      dead: new Set(this.listDead()),
      failed: select(({ hasFailed }, nodeId) => hasFailed && this.#isPolled(nodeId)),
      exhausted: select(({ state }) => state === "full"),
      unreliable: select(({ isUnreliable }) => isUnreliable),
      unproven: select(({ hasEverWorked }, nodeId) => !hasEverWorked || this.isNew(nodeId)),
      recovering: select(({ isRecovering }) => isRecovering),
    };
  }

  #list(isMeant: (history: MemberHistory, nodeId: NodeId) => boolean): NodeId[] {
    return [...this.#members.keys()].filter((id) => isMeant(this.#members.get(id)!.history, id));
  }

  /** Returns whether this node is new, or another member last said so of itself. */
  isNew(nodeId: NodeId): boolean {
    const { metadata: { record }, nodeId: own } = this.#deps;
    return nodeId === own ? record.isNew === true : this.#members.get(nodeId)?.isNew ?? false;
  }

  /** Returns whether the member is likely to fail again soon. */
  keepsFailing(nodeId: NodeId): boolean {
    return this.#members.get(nodeId)?.history.keepsFailing ?? false;
  }

  /** Returns the members that nobody hears from, which include the dead ones. */
  listSilent(): NodeId[] {
    return this.#list(({ isSilent }) => isSilent);
  }

  listDead(): NodeId[] {
    return this.#list(({ deadMs }) => deadMs !== undefined);
  }

  isDead(nodeId: NodeId): boolean {
    return this.measureDeadMs(nodeId) !== undefined;
  }

  /** Returns whether the member is dead and hosts no voter, so no group still depends on it. */
  isReplaced(nodeId: NodeId): boolean {
    const { topology } = this.#deps;
    return this.isDead(nodeId) && !listVotingNodes(topology.map).has(nodeId) &&
      !topology.isReadReplica(nodeId);
  }

  /** Returns the time since the member was declared dead, or undefined if it is not dead. */
  measureDeadMs(nodeId: NodeId): number | undefined {
    return this.#members.get(nodeId)?.history.deadMs;
  }
}
