// How nodes come into the cluster and leave it: control calls in, join loop out, admin verbs. Decides
// nothing by itself: every change is a command to the meta group.

import { utf8Bytes } from "../../base/bytes.ts";
import type { LogIndex, NodeId } from "../../base/ids.ts";
import type { Address } from "../../platform/ports.ts";
import { decodeMap, encodeMap, type MetaCommand, type MetaResult } from "../../partition/mod.ts";
import { adoptGenesis, askAddress, type NoAnswer, pause } from "./bootstrap.ts";
import {
  type ControlAnswer,
  type ControlQuestion,
  decodeControl,
  encodeControl,
} from "./control.ts";
import {
  announce,
  findMoved,
  hearsMetaLeader,
  type MembershipParts,
  otherLife,
  takeAnnouncement,
} from "./whereabouts.ts";
import { failure } from "../failure.ts";
import { type Accepted, acceptedOr } from "../routing/meta_proposals.ts";
import type { Failure } from "../api_types.ts";

const MAP_FETCH_INTERVAL_MS = 1000;
const JOIN_INTERVAL_MS = 300;
/** The replica of the meta group here counts as cut off after this many checks in a row without a leader in reach. */
const CUT_OFF_LOOKS = 3;
/** So often in a row the newest known map has to leave a starting node out: some members may be behind. */
const REMOVED_LOOKS = 6;

type JoinQuestion = ControlQuestion & { readonly ask: "join" };

function isRefused(result: MetaResult | Failure): result is Exclude<MetaResult, { ok: true }> {
  return !result.ok && !("outcome" in result);
}

export class Membership {
  readonly #parts: MembershipParts;
  /** A newer map is being asked for. */
  #fetching = false;

  constructor(parts: MembershipParts) {
    this.#parts = parts;
  }

  // ----------------------------------------------------------------------------------- control calls

  /** Answers a control call; the transport has checked that the caller holds the secret. Never rejects. */
  async onControl(body: Uint8Array): Promise<Uint8Array> {
    const question = decodeControl<ControlQuestion>(body);
    let answer: ControlAnswer;
    try {
      answer = question === undefined
        ? { ok: false, reason: "not a control question" }
        : await this.#answer(question);
    } catch (cause) {
      answer = { ok: false, reason: cause instanceof Error ? cause.message : String(cause) };
    }
    return encodeControl(answer);
  }

  async #answer(question: ControlQuestion): Promise<ControlAnswer> {
    const { nodeId, clusterId, genesis, bootNonce } = this.#parts.keeper.record;
    switch (question.ask) {
      case "identity":
        return {
          ok: true,
          identity: { nodeId, details: this.#parts.details, clusterId, genesis, bootNonce },
        };
      case "genesis": {
        const reason = await adoptGenesis(this.#parts.keeper, question.genesis);
        return reason === undefined ? { ok: true } : { ok: false, reason };
      }
      case "map":
        return this.#mapAnswer();
      case "join":
        return await this.#admit(question);
      case "moved":
        return await takeAnnouncement(this.#parts, question.nodeId, question.details);
      case "adopt":
        return await this.#adopt(question.clusterId, question.map);
      default:
        return { ok: false, reason: "unknown control question" };
    }
  }

  #mapAnswer(): ControlAnswer {
    const { topology } = this.#parts;
    const { clusterId } = this.#parts.keeper.record;
    if (topology.epoch === 0) return { ok: false, reason: "this node knows no map yet" };
    return { ok: true, clusterId, map: new TextDecoder().decode(encodeMap(topology.map)) };
  }

  async #admit(question: JoinQuestion): Promise<ControlAnswer> {
    const { nodeId, details } = question;
    if (this.#parts.keeper.record.clusterId === "") {
      return { ok: false, reason: "this node belongs to no cluster itself" };
    }
    const command: MetaCommand = { kind: "addMember", nodeId, details };
    const result = await this.#parts.metaProposals.propose(command, 5000);
    if (result.ok) return this.#mapAnswer();
    if (isRefused(result) && result.code === "conflict") {
      return { ok: false, reason: await this.#retireLost(question) ?? result.detail };
    }
    return { ok: false, reason: result.detail };
  }

  /**
   * Another node answers under a member's name: that member's data directory was wiped or lost. A wiped node is a
   * new node (RULES 7), so the old one is taken out first: at once if the new one has its peer address too, else
   * when the leader of the meta group counts it as dead. Returns what the new one has to wait for, if anything.
   */
  async #retireLost(question: JoinQuestion): Promise<string | undefined> {
    const { nodeId, details } = question;
    const { keeper, leaders, log, metaProposals, planner, topology, transport } = this.#parts;
    const old = topology.map.members.find((member) =>
      member.nodeId !== nodeId && member.name === details.name
    );
    if (old === undefined || transport.isConnected(old.nodeId)) return undefined;
    if (old.state === "leaving") return `the lost member ${old.name} is leaving`;
    if (old.peer !== details.peer && !planner.isLost(old.nodeId)) {
      const leader = leaders.metaLeader();
      const peer = leader === undefined ? undefined : topology.member(leader)?.peer;
      if (peer !== undefined && leader !== keeper.record.nodeId && !question.passedOn) {
        await askAddress(transport, peer, { ...question, passedOn: true });
      }
      return `the name ${old.name} belongs to a member at ${old.peer}, until that one counts as lost`;
    }
    log.log("warn", "a member came back without its data: the old one leaves", {
      name: old.name,
      nodeId: old.nodeId,
    });
    await metaProposals.propose({ kind: "leaveMember", nodeId: old.nodeId }, 5000);
    return undefined;
  }

  async #adopt(clusterId: string, map: string): Promise<ControlAnswer> {
    const record = this.#parts.keeper.record;
    if (record.clusterId !== "" && record.clusterId !== clusterId) {
      return { ok: false, reason: `this node belongs to cluster ${record.clusterId}` };
    }
    const decoded = decodeMap(utf8Bytes(map));
    if (decoded.clusterId !== clusterId) return { ok: false, reason: "the map is another's" };
    if (record.clusterId === "") await this.#parts.keeper.save({ ...record, clusterId });
    this.#parts.topology.offer(decoded);
    return { ok: true };
  }

  /** See {@linkcode otherLife}. */
  otherLife(seeds: readonly Address[]): Promise<Address | undefined> {
    return otherLife(this.#parts, seeds);
  }

  // ---------------------------------------------------------------------------------------- joining

  /** Asks `seeds` for admission, one after the other, until one of them has admitted this node. */
  async join(seeds: readonly Address[]): Promise<void> {
    let lastReason = "";
    for (let i = 0; !this.#parts.stopping.aborted; i++) {
      const { nodeId, clusterId } = this.#parts.keeper.record;
      if (clusterId !== "") return;
      const seed = seeds[i % seeds.length];
      const question = { ask: "join", nodeId, details: this.#parts.details } as const;
      let why: NoAnswer | undefined;
      const answer = await askAddress(
        this.#parts.transport,
        seed,
        question,
        (found) => why = found,
      );
      if (answer?.ok && answer.clusterId !== undefined && answer.map !== undefined) {
        await this.#adopt(answer.clusterId, answer.map);
        this.#parts.log.log("info", "joined", { clusterId: answer.clusterId });
        return;
      }
      const reason = why?.reason ?? answer?.reason ?? `${seed} gives no answer that makes sense`;
      const level = why?.refused ? "warn" : "info";
      if (reason !== lastReason) this.#parts.log.log(level, "not yet admitted", { seed, reason });
      lastReason = reason;
      await pause(this.#parts.clock, JOIN_INTERVAL_MS);
    }
  }

  /** Gossip says that `from` follows a newer map: fetches it, unless this node will learn it by Raft. */
  async newerMapExists(epoch: LogIndex, from: NodeId): Promise<void> {
    const { topology, keeper } = this.#parts;
    const address = topology.member(from)?.peer;
    if (this.#fetching || this.#followsMap() || epoch <= topology.epoch) return;
    if (address === undefined || keeper.record.clusterId === "") return;
    this.#fetching = true;
    await this.#fetchMap(address);
    this.#fetching = false;
  }

  async #fetchMap(address: Address): Promise<void> {
    const answer = await askAddress(this.#parts.transport, address, { ask: "map" });
    const ours = answer?.clusterId === this.#parts.keeper.record.clusterId;
    if (answer?.ok && ours && answer.map !== undefined) {
      this.#parts.topology.offer(decodeMap(utf8Bytes(answer.map)));
    }
  }

  /**
   * Keeps the map fresh while this node has no replica of the meta group, or one that is cut off. That happens when all
   * voters' nodes were replaced meanwhile, so that it does not know the leader's address, or when this node was
   * removed, so that no member talks to it any more.
   */
  async followMap(seeds: readonly Address[]): Promise<void> {
    let leaderless = 0;
    for (let i = 0; !this.#parts.stopping.aborted; i++) {
      leaderless = hearsMetaLeader(this.#parts) ? 0 : leaderless + 1;
      const follows = this.#followsMap() && leaderless < CUT_OFF_LOOKS;
      if (!follows && this.#parts.keeper.record.clusterId !== "") {
        const { topology } = this.#parts;
        const own = this.#parts.keeper.record.nodeId;
        const known = topology.map.members.filter((member) => member.nodeId !== own)
          .map((member) => member.peer);
        // All of them may have moved.
        const sources = [...new Set([...known, ...seeds])];
        if (sources.length > 0) await this.#fetchMap(sources[i % sources.length]);
      }
      await pause(this.#parts.clock, MAP_FETCH_INTERVAL_MS);
    }
  }

  /**
   * Call at a start. Resolves if this data directory belongs to a member that was removed: the newest map that the others
   * know has left it out for a while.
   */
  async wasRemoved(): Promise<void> {
    const { clock, keeper, stopping, topology } = this.#parts;
    const isOut = () => topology.isKnown && topology.member(keeper.record.nodeId) === undefined;
    for (let looks = 0; looks < REMOVED_LOOKS; looks = isOut() ? looks + 1 : 0) {
      await pause(clock, MAP_FETCH_INTERVAL_MS);
      // Once it is a member, its removal comes while it runs: it goes on telling clients so.
      if (stopping.aborted || topology.isKnown && !isOut() && hearsMetaLeader(this.#parts)) {
        return await new Promise(() => {});
      }
    }
  }

  /** Whether this node follows the map by a meta replica of its own. */
  #followsMap(): boolean {
    const meta = this.#parts.hosting.meta();
    return meta !== undefined && meta.replica.serving && meta.machine.map.epoch > 0;
  }

  /** Tells the members where this node is now, and looks for those that have moved. Goes on until the node stops. */
  announce(seeds: readonly Address[]): void {
    announce(this.#parts, seeds);
    findMoved(this.#parts, seeds);
  }

  /** Admits the node that listens for peers at `peer` and belongs to no other cluster. */
  async admit(peer: Address, timeoutMs: number): Promise<Accepted | Failure> {
    const { topology } = this.#parts;
    const answer = await askAddress(this.#parts.transport, peer, { ask: "identity" });
    if (answer?.identity === undefined) {
      return failure("unknown-member", "none", `no Pontoon node answers at ${peer}`);
    }
    const { nodeId, details, clusterId } = answer.identity;
    if (clusterId !== "" && clusterId !== topology.map.clusterId) {
      return failure("conflict", "none", `${peer} belongs to cluster ${clusterId}`);
    }
    const command: MetaCommand = { kind: "addMember", nodeId, details };
    const added = acceptedOr(await this.#parts.metaProposals.propose(command, timeoutMs));
    if (!added.ok) return added;
    const map = new TextDecoder().decode(encodeMap(topology.map));
    await askAddress(this.#parts.transport, peer, {
      ask: "adopt",
      clusterId: topology.map.clusterId,
      map,
    });
    return added;
  }
}
