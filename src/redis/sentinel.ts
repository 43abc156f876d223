// Redis Sentinel's view of the cluster. Every node is a sentinel, and all name the meta group's
// leader as the master. Raft thus provides the agreement, and the master stays until it fails or
// hands over, because the rebalancer does not move that leadership.
//
// Any node serves every key, so a client that lags behind a change of the master loses nothing.

import { META_PARTITION, type NodeId } from "../base/ids.ts";
import { listVoters } from "../base/roles.ts";
import { sleep } from "../base/sleep.ts";
import { parseAddress } from "./cluster_topology.ts";
import type { NodeInfo } from "../auth/mod.ts";
import type { Address, Clock } from "../platform/ports.ts";
import { SWITCH_MASTER_CHANNEL } from "./push/channel_access.ts";
import type { Channels } from "./push/channels.ts";

/** The name that SENTINEL MASTERS lists: Sentinel's usual one. Other commands accept any name. */
export const DEFAULT_MASTER_NAME = "mymaster";

/** Master names per principal for which a failover is announced. A deployment uses one or two. */
const MASTER_NAMES_KEPT = 32;
const MASTER_NAME = /^[\x21-\x7e]{1,256}$/;
/** Age at which the other sentinels are queried again, although the leader is the same. */
const QUERY_INTERVAL_MS = 2500;
/** Maximum wait for an election. Clients often give a sentinel 2 s to respond. */
const ELECTION_WAIT_MS = 1500;
const ELECTION_POLL_MS = 50;

export interface Endpoint {
  readonly host: string;
  readonly port: number;
}

/** A node with the endpoint of its standalone port. */
export interface Instance extends Endpoint {
  readonly nodeId: NodeId;
}

/** A node's response to the other sentinels. Sent as JSON: do not rename the properties. */
interface SentinelState {
  readonly nodeId: NodeId;
  /** Host and port of the standalone port, separated by a space. */
  readonly endpoint: string;
  /** The master names that its clients use. */
  readonly names: readonly string[];
}

export class Sentinel {
  /** Address of this node's standalone port. */
  address: Address | undefined;
  readonly #service: NodeInfo;
  readonly #clock: Clock;
  readonly #channels: Channels;
  /** The master names that each principal uses, the most recent last. */
  readonly #names = new Map<string, readonly string[]>();
  /** The last response of each other node. */
  readonly #others = new Map<NodeId, SentinelState>();
  #isUsedElsewhere = false;
  #query: { readonly leader: NodeId; readonly atMs: number; done: Promise<unknown> } | undefined;
  /** The master that this node named last. */
  #master: Instance | undefined;

  constructor(service: NodeInfo, clock: Clock, channels: Channels) {
    this.#service = service;
    this.#clock = clock;
    this.#channels = channels;
    channels.peers.on("sentinel", ({ isInUse }: { isInUse?: boolean }) => {
      // The port is not open yet, or could not be opened.
      if (this.address === undefined) return undefined;
      this.#isUsedElsewhere ||= isInUse === true;
      // The sender may have named a master, whose failure this node must then announce.
      if (isInUse && this.#master === undefined) void this.#update();
      return this.#describe();
    });
  }

  /** Whether a client has used Sentinel here, or at a node that has queried this one since. */
  get isInUse(): boolean {
    return this.#isUsedElsewhere || this.#names.size > 0;
  }

  /**
   * Records the name under which a client asked for a master. Announcements reach all tokens, so a
   * name must be one word, and displaces only the names of the same `principal`.
   */
  noteMasterName(name: string, principal = ""): void {
    if (!MASTER_NAME.test(name)) return;
    // The master must learn immediately that it has Sentinel clients.
    if (!this.isInUse) this.#query = undefined;
    const others = this.#names.get(principal)?.filter((other) => other !== name) ?? [];
    this.#names.set(principal, [...others, name].slice(-MASTER_NAMES_KEPT));
  }

  /** Replaces a wildcard host, which no client can connect to, by that of the node's HTTP API. */
  toConnectable(nodeId: NodeId, { host, port }: Endpoint): Endpoint {
    if (host !== "0.0.0.0" && host !== "::") return { host, port };
    const member = this.#service.cluster().members.find((other) => other.nodeId === nodeId);
    return { host: member === undefined ? host : parseAddress(member.http).host, port };
  }

  /** The master that this node named last, or else the node itself. */
  get lastMaster(): Instance {
    return this.#master ?? toInstance(this.#describe());
  }

  /** Returns the master, or undefined if this node is cut off or an election takes too long. */
  async findMaster(): Promise<Instance | undefined> {
    const deadlineMs = this.#clock.monotonicMs() + ELECTION_WAIT_MS;
    while (!this.#service.isCutOff) {
      const master = await this.#update();
      if (master !== undefined || this.#clock.monotonicMs() >= deadlineMs) return master;
      await sleep(this.#clock, ELECTION_POLL_MS);
    }
    return undefined;
  }

  /** Keeps the subscribers of `+switch-master` informed. Call it about once per second. */
  check(): void {
    const channels = this.#channels;
    if (channels.hasSubscriber(SWITCH_MASTER_CHANNEL)) this.noteMasterName(DEFAULT_MASTER_NAME);
    // Lettuce subscribes by a pattern.
    if (channels.listeners(false, SWITCH_MASTER_CHANNEL) > 0) void this.#update();
  }

  /** Determines the master, and announces it if it has changed. */
  async #update(): Promise<Instance | undefined> {
    const leader = this.#findLeader();
    if (leader === undefined) return undefined;
    // The leader may fail before it has reported its endpoint.
    this.#master ??= { nodeId: leader, ...this.toConnectable(leader, { host: "::", port: 0 }) };
    await this.#queryOthers(leader);
    if (leader !== this.#findLeader()) return undefined;
    const state = this.#chooseMaster(leader);
    if (state === undefined) return undefined;
    const [before, master] = [this.#master, toInstance(state)];
    this.#master = master;
    if (before.nodeId === master.nodeId) return master;
    const states = [this.#describe(), ...this.#others.values()];
    for (const name of new Set(states.flatMap(({ names }) => names))) {
      this.#channels.announceSwitch(`${name} ${before.host} ${before.port} ${state.endpoint}`);
    }
    return master;
  }

  /** Returns the meta group's leader, if this node reaches it. */
  #findLeader(): NodeId | undefined {
    if (!this.#service.hasMap || this.#service.isCutOff) return undefined;
    const { members, partitions } = this.#service.cluster();
    const leader = members.length === 1
      ? members[0].nodeId
      : partitions.find(({ partition }) => partition === META_PARTITION)?.leaderNodeId;
    return members.find(({ nodeId, reachable }) => nodeId === leader && reachable)?.nodeId;
  }

  /** Learns the other nodes' endpoints and master names. Resolves once the leader's are known. */
  #queryOthers(leader: NodeId): Promise<unknown> {
    const atMs = this.#clock.monotonicMs();
    const last = this.#query;
    if (last?.leader === leader && atMs - last.atMs < QUERY_INTERVAL_MS) return last.done;
    const found = this.#channels.peers.find(
      { sentinel: true, isInUse: this.isInUse },
      {
        accepts: (state: SentinelState) => {
          this.#others.set(state.nodeId, state);
          return state.nodeId === leader;
        },
      },
    );
    const isOwn = leader === this.#service.cluster().nodeId;
    this.#query = { leader, atMs, done: isOwn ? Promise.resolve() : found };
    return this.#query.done;
  }

  /** Returns the leader's state. If it has no Redis port, the first member with one replaces it. */
  #chooseMaster(leader: NodeId): SentinelState | undefined {
    const { members, nodeId: own } = this.#service.cluster();
    const findState = (nodeId: NodeId) =>
      nodeId === own ? this.#describe() : this.#others.get(nodeId);
    return findState(leader) ?? listVoters(members).values()
      .filter(({ reachable }) => reachable)
      .map(({ nodeId }) => findState(nodeId)).find((state) => state !== undefined);
  }

  #describe(): SentinelState {
    const { nodeId } = this.#service.cluster();
    const { host, port } = this.toConnectable(nodeId, parseAddress(this.address!));
    return { nodeId, endpoint: `${host} ${port}`, names: [...this.#names.values()].flat() };
  }
}

function toInstance({ nodeId, endpoint }: SentinelState): Instance {
  const [host, port] = endpoint.split(" ");
  return { nodeId, host, port: Number(port) };
}
