// Simulates many nodes running the production `Gossip` class, with a virtual clock and a lossy
// network. It measures convergence in protocol rounds through the public interface only.

import type { LogIndex, NodeId } from "../../src/base/ids.ts";
import {
  decodeEnvelope,
  encodeEnvelope,
  Gossip,
  type LoadStats,
  NO_LOAD,
  PROBE_INTERVAL_MS,
  type Status,
} from "../../src/gossip/mod.ts";
import type { Random } from "../../src/platform/ports.ts";
import { seededRandom } from "../../chaos/base/random.ts";

const TICK_MS = 50;

function randomOf(seed: number): Random {
  const float = seededRandom(seed);
  return {
    float,
    int: (bound) => Math.floor(float() * bound),
    bytes: (length) => Uint8Array.from({ length }, () => Math.floor(float() * 256)),
  };
}

export interface SimulatedNode {
  readonly nodeId: NodeId;
  gossip: Gossip;
  boots: number;
  isUp: boolean;
  /** Whether the process is paused. A paused node does not send, receive or tick. */
  isPaused: boolean;
  newestEpoch: LogIndex;
}

export interface SimulationOptions {
  readonly nodes: number;
  readonly seed: number;
  /** Probability that each message is dropped. */
  readonly loss?: number;
  readonly delayMs?: readonly [number, number];
  /** Round-trip time reported to the nodes. */
  readonly distanceMs?: number;
  readonly timeoutMultiplier?: number;
}

export class GossipSimulation {
  readonly nodes: SimulatedNode[] = [];
  readonly #options: SimulationOptions;
  readonly #random: Random;
  readonly #cut = new Set<string>();
  #inFlight: { dueMs: number; from: NodeId; to: NodeId; bytes: Uint8Array }[] = [];
  nowMs = 0;
  sentCount = 0;
  /** Number of times that any node declared a live node dead. */
  falseDeaths = 0;
  falseSuspicions = 0;

  constructor(options: SimulationOptions) {
    this.#options = options;
    this.#random = randomOf(options.seed);
    for (let i = 0; i < options.nodes; i++) this.add(`node-${i}` as NodeId);
  }

  /** Starts a node and updates every node's member list, as the cluster map would. */
  add(nodeId: NodeId): SimulatedNode {
    const node: SimulatedNode = {
      nodeId,
      boots: 1,
      isUp: true,
      isPaused: false,
      newestEpoch: 0 as LogIndex,
      gossip: undefined as never,
    };
    this.nodes.push(node);
    this.#boot(node);
    for (const other of this.nodes) this.#reportMembers(other);
    return node;
  }

  restart(node: SimulatedNode): void {
    node.boots++;
    node.isUp = true;
    this.#boot(node);
    this.#reportMembers(node);
  }

  #boot(node: SimulatedNode): void {
    node.gossip = new Gossip({
      nodeId: node.nodeId,
      boots: node.boots,
      random: randomOf(this.#random.int(2 ** 32)),
      distanceMs: () => this.#options.distanceMs ?? 0,
      timeoutMultiplier: () => this.#options.timeoutMultiplier ?? 1,
      send: (to, envelope) => this.#send(node, to, encodeEnvelope(envelope)),
      onStatus: (nodeId, status, before) => this.#noteStatus(nodeId, status, before),
      onEpoch: (epoch) => node.newestEpoch = epoch,
    });
  }

  #reportMembers(node: SimulatedNode): void {
    node.gossip.setMembers(this.nodes.map(({ nodeId }) => nodeId), this.nowMs);
  }

  #noteStatus(nodeId: NodeId, status: Status, _before: Status): void {
    const about = this.node(nodeId);
    if (!about.isUp || about.isPaused) return;
    if (status === "dead") this.falseDeaths++;
    if (status === "suspect") this.falseSuspicions++;
  }

  node(nodeId: NodeId): SimulatedNode {
    return this.nodes.find((node) => node.nodeId === nodeId)!;
  }

  setLocalState(node: SimulatedNode, epoch: number, load: LoadStats = NO_LOAD): void {
    node.gossip.setLocalState(epoch as LogIndex, load, this.nowMs);
  }

  /** Drops all further messages from `from` to `to`. */
  cut(from: SimulatedNode, to: SimulatedNode): void {
    this.#cut.add(`${from.nodeId}>${to.nodeId}`);
  }

  heal(): void {
    this.#cut.clear();
  }

  #send(from: SimulatedNode, to: NodeId, bytes: Uint8Array): boolean {
    this.sentCount++;
    if (!from.isUp || from.isPaused) return false;
    if (this.#random.float() < (this.#options.loss ?? 0)) return true;
    if (this.#cut.has(`${from.nodeId}>${to}`)) return true;
    const [least, most] = this.#options.delayMs ?? [1, 20];
    const dueMs = this.nowMs + least + this.#random.float() * (most - least);
    this.#inFlight.push({ dueMs, from: from.nodeId, to, bytes });
    return true;
  }

  /**
   * Runs for up to `rounds` rounds. Returns the number of rounds until `done` was true, or
   * `Infinity`.
   */
  run(rounds: number, done: () => boolean = () => false): number {
    const startMs = this.nowMs;
    const endMs = startMs + rounds * PROBE_INTERVAL_MS;
    while (this.nowMs < endMs) {
      this.nowMs += TICK_MS;
      const due = this.#inFlight.filter(({ dueMs }) => dueMs <= this.nowMs);
      this.#inFlight = this.#inFlight.filter(({ dueMs }) => dueMs > this.nowMs);
      due.sort((a, b) => a.dueMs - b.dueMs);
      for (const { from, to, bytes } of due) {
        const node = this.node(to);
        if (node.isUp && !node.isPaused) {
          node.gossip.receive(from, decodeEnvelope(bytes), this.nowMs);
        }
      }
      for (const node of this.nodes) {
        if (node.isUp && !node.isPaused) node.gossip.tick(this.nowMs);
      }
      if (done()) return (this.nowMs - startMs) / PROBE_INTERVAL_MS;
    }
    return Infinity;
  }
}
