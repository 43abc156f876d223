// Test nodes that consist only of a `Transport` on a simulated clock and network, and record
// everything that they receive.

import { CodecError } from "../../src/base/codec.ts";
import { NodeDigest } from "../../src/platform/deno/mod.ts";
import type { Log, LogLevel, Network } from "../../src/platform/ports.ts";
import { type Message, MessageType, newMessage } from "../../src/raft/mod.ts";
import { Transport, type TransportEnvironment } from "../../src/transport/mod.ts";
import { Incarnation, Scheduler, SimClock } from "../sim/world/clock.ts";
import { SimNetwork, type SimNetworkOptions } from "../sim/world/network.ts";
import { SeededRandom } from "../sim/world/random.ts";

export interface LogLine {
  readonly level: LogLevel;
  readonly message: string;
  readonly fields: Record<string, unknown>;
}

/** Logger that stores its lines in memory. */
export class MemoryLog implements Log {
  readonly lines: LogLine[] = [];

  log(level: LogLevel, message: string, fields: Record<string, unknown> = {}): void {
    this.lines.push({ level, message, fields });
  }

  with(): Log {
    return this;
  }

  /** Returns the lines with the given message. */
  of(message: string): LogLine[] {
    return this.lines.filter((line) => line.message === message);
  }
}

export interface NodeSettings {
  readonly clusterId?: string;
  /** The valid secrets, separated by commas. */
  readonly secret?: string;
  readonly dialOverride?: TransportEnvironment["dialOverride"];
  readonly nodeId?: string;
  readonly protocol?: TransportEnvironment["protocol"];
}

export interface ReceivedMessage {
  readonly from: string;
  readonly group: number;
  readonly message: Message;
  readonly wallMs: number;
}

/** First byte that makes the datagram handler throw `CodecError`. */
export const BAD_DATAGRAM = 0xbd;

export class TestNode {
  readonly name: string;
  readonly address: string;
  readonly incarnation: Incarnation;
  readonly clock: SimClock;
  readonly network: Network;
  readonly log = new MemoryLog();
  readonly environment: TransportEnvironment;
  readonly transport: Transport;
  readonly raft: ReceivedMessage[] = [];
  readonly datagrams: { from: string; body: Uint8Array }[] = [];
  readonly events: string[] = [];
  /** First byte of each executed request. */
  readonly ran: number[] = [];
  clusterId: string;
  onRequest: (body: Uint8Array, budgetMs: number) => Promise<Uint8Array> = (body) =>
    Promise.resolve(body);

  constructor(bench: TestBench, name: string, settings: NodeSettings = {}) {
    this.name = name;
    this.address = `${name}:1`;
    this.clusterId = settings.clusterId ?? "c1";
    this.incarnation = new Incarnation(bench.scheduler, name);
    this.clock = new SimClock(this.incarnation);
    this.network = bench.network.forNode(this.incarnation);
    let flushScheduled = false;
    this.environment = {
      network: this.network,
      clock: this.clock,
      random: bench.random.stream(`${name}/${bench.scheduler.nowMs}`),
      log: this.log,
      digest: new NodeDigest(),
      process: {
        fatal: (reason, cause) => {
          throw new Error(`fatal: ${reason}`, { cause });
        },
      },
      nodeId: settings.nodeId ?? name,
      clusterId: () => this.clusterId,
      protocol: settings.protocol,
      bootNonce: Math.floor(bench.scheduler.nowMs * 1000),
      secret: () =>
        (settings.secret ?? "secret").split(",").map((one) => new TextEncoder().encode(one)),
      scheduleFlush: () => {
        if (flushScheduled) return;
        flushScheduled = true;
        this.clock.defer(() => {
          flushScheduled = false;
          this.transport.flush();
        });
      },
      dialOverride: settings.dialOverride ?? ((_, address) => address),
    };
    this.transport = new Transport(this.environment, {
      onRaft: (from, group, message, wallMs) => {
        this.raft.push({ from, group, message, wallMs });
      },
      onRequest: (_from, body, budgetMs) => {
        this.ran.push(body[0]);
        return this.onRequest(body, budgetMs);
      },
      onDatagram: (from, body) => {
        if (body[0] === BAD_DATAGRAM) throw new CodecError("a bad datagram");
        this.datagrams.push({ from, body });
      },
      onControl: (body, caller) => {
        this.events.push(`call ${caller.nodeId} ${caller.clusterId}`);
        if (body[0] === 0) return Promise.reject(new Error("no such call"));
        return Promise.resolve(body.map((byte) => byte + 1));
      },
      onLinkUp: (nodeId, direction) => this.events.push(`up ${nodeId} ${direction}`),
      onLinkDown: (nodeId, direction) => this.events.push(`down ${nodeId} ${direction}`),
      onPeerRestarted: (nodeId) => this.events.push(`restarted ${nodeId}`),
    });
  }

  /** Sends a heartbeat whose commit index is `mark`. */
  sendMark(to: string, mark: number): boolean {
    const message = newMessage(MessageType.Heartbeat, 2, 1);
    message.commit = mark;
    return this.transport.sendRaft(to, 7, message);
  }

  /** Returns the marks received from a node. */
  marksFrom(from: string): number[] {
    return this.raft.filter((got) => got.from === from).map((got) => got.message.commit);
  }

  count(event: string): number {
    return this.events.filter((entry) => entry === event).length;
  }
}

export class TestBench {
  readonly scheduler = new Scheduler();
  readonly random: SeededRandom;
  readonly network: SimNetwork;

  constructor(seed: number, options: Partial<SimNetworkOptions> = {}) {
    this.random = new SeededRandom(seed);
    this.network = new SimNetwork(this.scheduler, this.random, options);
  }

  /** Starts a node without any peers. */
  async node(name: string, settings: NodeSettings = {}): Promise<TestNode> {
    const node = new TestNode(this, name, settings);
    await this.scheduler.settle(node.transport.start(node.address));
    return node;
  }

  /** Starts nodes and waits until they form a full mesh. */
  async cluster(...names: string[]): Promise<TestNode[]> {
    const nodes: TestNode[] = [];
    for (const name of names) nodes.push(await this.node(name));
    this.introduce(nodes);
    await this.linked(nodes);
    return nodes;
  }

  introduce(nodes: readonly TestNode[]): void {
    const peers = nodes.map(({ name, address }) => ({ nodeId: name, address }));
    for (const node of nodes) node.transport.setPeers(peers);
  }

  /** Waits until all links between the nodes are up. */
  linked(nodes: readonly TestNode[]): Promise<void> {
    return this.scheduler.runUntil(
      "all links",
      10_000,
      () =>
        nodes.every((node) =>
          nodes.every((other) =>
            other === node ||
            (node.transport.isUp(other.name) &&
              node.transport.isInboundUp(other.name))
          )
        ),
    );
  }
}
