// When the cluster's feature level rises (base/levels.ts): once every member is known to know a higher one, and
// an operator says so or the last upgrade is a while ago. Until then any node may go back to its old program.
// Decides by this node's own links. The proposal names the members that were asked, so it fails if one has joined
// since.

import { Level } from "../../base/levels.ts";
import type { NodeId } from "../../base/ids.ts";
import type { MetaResult } from "../../partition/mod.ts";
import { type Accepted, acceptedOr, type MetaProposals } from "../routing/meta_proposals.ts";
import { failure } from "../failure.ts";
import type { Failure, LevelView } from "../api_types.ts";
import type { NodeParts } from "../routing/node_parts.ts";

/** Between two looks at the members. */
const LOOK_INTERVAL_MS = 500;
const PROPOSAL_TIMEOUT_MS = 5000;

interface LevelKeeperParts extends NodeParts {
  /** The newest level that this node knows. */
  readonly newest: number;
  /** How long after the last upgrade the level rises by itself; Infinity: never. */
  readonly raiseAfterMs: number;
  readonly metaProposals: MetaProposals;
}

interface Known {
  readonly level: number;
  /** When it was first seen at this level. */
  readonly sinceMs: number;
}

export class LevelKeeper {
  readonly #parts: LevelKeeperParts;
  /** The level that each member was last seen to know; silent members stay in it. */
  readonly #known = new Map<NodeId, Known>();
  #nextLookMs = 0;
  #proposing = false;

  constructor(parts: LevelKeeperParts) {
    this.#parts = parts;
  }

  /** Call at every tick: notes what the members know, and raises the level when it is time. */
  tick(): void {
    const { clock, raiseAfterMs, topology } = this.#parts;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#nextLookMs || topology.map.level >= this.#parts.newest) return;
    this.#nextLookMs = nowMs + LOOK_INTERVAL_MS;
    this.#look(nowMs);
    const level = this.#common();
    if (level === undefined || level <= topology.map.level || this.#proposing) return;
    const leadsMeta = this.#parts.hosting.meta()?.replica.isLeader ?? false;
    if (!leadsMeta || nowMs < this.#lastUpgradeMs() + raiseAfterMs) return;
    this.#proposing = true;
    this.#propose(level, PROPOSAL_TIMEOUT_MS).finally(() => this.#proposing = false);
  }

  /** On an operator's request: raises the cluster to the newest level that all members know. */
  async raise(timeoutMs: number): Promise<Accepted | Failure> {
    const { topology } = this.#parts;
    const level = this.#common();
    const heldBackBy = this.#heldBackBy();
    if (level === undefined || (level <= topology.map.level && heldBackBy.length > 0)) {
      const names = heldBackBy.map(({ name, level }) =>
        level === undefined
          ? `${name}, which can't be asked`
          : `${name}, which knows level ${level}`
      );
      return failure("conflict", "none", `the feature level is held back by ${names.join("; ")}`);
    }
    return acceptedOr(await this.#propose(level, timeoutMs));
  }

  /** For `GET /cluster`. */
  view(): LevelView {
    const { topology, newest, clock, raiseAfterMs } = this.#parts;
    const { level } = topology.map;
    const heldBackBy = this.#heldBackBy();
    const next = this.#common();
    if (next === undefined || next <= level || raiseAfterMs === Infinity) {
      return { level, newest, heldBackBy };
    }
    const waitsMs = this.#lastUpgradeMs() + raiseAfterMs - clock.monotonicMs();
    return { level, newest, heldBackBy, raisesInMs: Math.max(0, Math.round(waitsMs)) };
  }

  /** What a member knows, as far as this node does; undefined while there is no link to it. */
  #levelOf(nodeId: NodeId): number | undefined {
    const { newest, transport } = this.#parts;
    return nodeId === this.#parts.nodeId ? newest : transport.versionOf(nodeId);
  }

  /** The newest level that every member knows, dead ones included; undefined while one can't be asked. */
  #common(): number | undefined {
    let common: number = this.#parts.newest;
    for (const { nodeId } of this.#parts.topology.map.members) {
      const level = this.#levelOf(nodeId);
      if (level === undefined) return undefined;
      common = Math.min(common, level);
    }
    return common;
  }

  #heldBackBy(): LevelView["heldBackBy"] {
    const { topology, newest } = this.#parts;
    if (topology.map.level >= newest) return [];
    const all = topology.map.members.flatMap(({ nodeId, name }) => {
      const level = this.#levelOf(nodeId);
      if (level === undefined) return [{ name }];
      return level < newest ? [{ name, level }] : [];
    });
    return all.sort((a, b) => a.name < b.name ? -1 : 1);
  }

  #look(nowMs: number): void {
    const { members } = this.#parts.topology.map;
    for (const { nodeId } of members) {
      const level = this.#levelOf(nodeId);
      if (level === undefined || level === this.#known.get(nodeId)?.level) continue;
      this.#known.set(nodeId, { level, sinceMs: nowMs });
    }
    for (const nodeId of this.#known.keys()) {
      if (!members.some((member) => member.nodeId === nodeId)) this.#known.delete(nodeId);
    }
  }

  /** This node's start at the earliest: the times are not stored. */
  #lastUpgradeMs(): number {
    return Math.max(...[...this.#known.values()].map(({ sinceMs }) => sinceMs));
  }

  async #propose(level: number, timeoutMs: number): Promise<MetaResult | Failure> {
    const { topology, metaProposals, log } = this.#parts;
    const members = topology.map.members.map(({ nodeId }) => nodeId);
    if (level === Level.First) return { ok: true, changed: false, epoch: topology.epoch };
    const result = await metaProposals.propose({ kind: "raiseLevel", level, members }, timeoutMs);
    if (result.ok) log.log("info", "the cluster's feature level", { level });
    return result;
  }
}
