// The machines of a cluster that an autoscaling group runs, and a client that keeps writing to them.
// A machine's name in the simulation is unique, whereas its member's name and address may be reused.

import { ClusterChecks } from "../../checks/cluster_checks.ts";
import { Scheduler } from "../../world/clock.ts";
import { Invariants, Violation } from "../../checks/invariants.ts";
import { SimNetwork } from "../../world/network.ts";
import { SeededRandom } from "../../world/random.ts";
import type { SimSchedule } from "../../schedule.ts";
import { type SimHost, SimNode } from "../../world/sim_node.ts";
import { Trace } from "../../world/trace.ts";
import type { Place } from "./theme.ts";
import { RELEASED_PROTOCOL } from "../../world/released_protocol.ts";

const WRITE_INTERVAL_MS = 250;
const SEGMENT_SIZE_BYTES = 128 * 1024;
const READ_ATTEMPTS = 5;

/** The name of a machine's member, and the host part of its addresses. */
export interface Identity {
  readonly name?: string | undefined;
  readonly address?: string | undefined;
}

export function findAddress({ config }: SimNode): string {
  return config.peer.split(":")[0];
}

export class Fleet {
  readonly scheduler = new Scheduler();
  readonly trace: Trace;
  readonly random: SeededRandom;
  /** The machines that are meant to run, oldest first. */
  readonly running: SimNode[] = [];
  /** The machines that are lost, but still have their disks. */
  readonly stopped: SimNode[] = [];
  /** The machines that have exited because their members were removed. */
  readonly removed = new Set<SimNode>();
  readonly invariants = new Invariants(this.running);
  readonly checks: ClusterChecks;
  /** The keys whose writes were acknowledged. Each has itself as its value. */
  readonly written: string[] = [];
  readonly #options: SimSchedule["options"];
  readonly #host: SimHost;
  readonly #returned = new Set<SimNode>();
  #machineCount = 0;
  #addressCount = 0;

  constructor({ seed, options }: SimSchedule, record: boolean) {
    const { scheduler } = this;
    const random = new SeededRandom(seed);
    this.#options = options;
    this.random = random.stream("fleet");
    this.trace = new Trace(record);
    const { networkDelayMsMean: delayMsMean, splitChance, mergesWrites, syncDelayMsMean } = options;
    this.#host = {
      scheduler,
      network: new SimNetwork(scheduler, random, { delayMsMean, splitChance, mergesWrites }),
      random,
      trace: this.trace,
      syncDelayMsMean,
      onEnd: (node, reason) => {
        if (this.#returned.has(node) && reason.startsWith("This node was removed")) {
          this.running.splice(this.running.indexOf(node), 1);
          this.removed.add(node);
        } else this.fail("no node ends itself", `${node.name}: ${reason}`);
      },
    };
    const cluster = {
      network: this.#host.network,
      nodes: this.running,
      invariants: this.invariants,
    };
    this.checks = new ClusterChecks(cluster, random, options);
    scheduler.afterEvent = () => {
      this.trace.mark(scheduler.nowMs, scheduler.eventCount);
      this.invariants.check();
      this.checks.observe();
    };
  }

  fail(invariant: string, message: string): void {
    this.invariants.pending ??= new Violation(invariant, message);
  }

  /** Starts the initial nodes, and the client. */
  boot(): void {
    const { places, beginsOld } = this.#options.fleet!;
    const nodes = places.map((place) => this.#create(place, {}));
    const initial = nodes.map(({ config: { name, peer } }) => ({ name, peer }));
    for (const node of nodes) {
      node.reconfigure({
        initial,
        ...beginsOld && { protocol: RELEASED_PROTOCOL },
      });
      this.#start(node);
    }
    this.#write(0);
  }

  /** Starts a machine with an empty disk. */
  launch(place: Place, identity: Identity = {}): void {
    const node = this.#create(place, identity);
    node.reconfigure({ join: this.#listSeeds() });
    this.#start(node);
  }

  lose(node: SimNode, isSilent: boolean): void {
    node.note("is lost");
    node.powerCut(isSilent);
    this.running.splice(this.running.indexOf(node), 1);
    this.stopped.push(node);
  }

  /** Starts a lost machine with its data, and with the current version. */
  bringBack(node: SimNode, address: string | undefined, hasSeeds: boolean): void {
    node.reconfigure({
      ...this.#toAddresses(address),
      ...hasSeeds && { join: this.#listSeeds() },
      protocol: undefined,
    });
    this.stopped.splice(this.stopped.indexOf(node), 1);
    this.#returned.add(node);
    this.#start(node);
  }

  #listSeeds(): string[] {
    return this.running.map(({ config }) => config.peer);
  }

  #toAddresses(address = `a${this.#addressCount++}`): { peer: string; http: string } {
    return { peer: `${address}:1`, http: `${address}:80` };
  }

  #create(place: Place, { name, address }: Identity): SimNode {
    const { partitions, replication = 3, snapshotLogBytes, deadAfterMs } = this.#options;
    const node = new SimNode(this.#host, {
      name: `n${this.#machineCount++}`,
      ...this.#toAddresses(address),
      ...place,
      initial: [],
      join: [],
      partitions,
      replication,
      spreadsLeaders: !this.#options.gathersLeaders,
      weight: 1,
      secret: new Uint8Array(32).fill(7),
      valueSizeBytesMax: 1024 * 1024,
      dialOverrides: new Map(),
      logSizes: { segmentSizeBytes: SEGMENT_SIZE_BYTES, batchSizeBytesMax: SEGMENT_SIZE_BYTES / 2 },
      snapshotLogBytes,
      deadAfterMs,
      raiseLevelAfterMs: 0,
      requestTimeoutMs: 2000,
    });
    if (name !== undefined) node.reconfigure({ name });
    return node;
  }

  #start(node: SimNode): void {
    const { name, peer, host, zone } = node.config;
    node.note(`starts as ${JSON.stringify({ name, peer, host, zone })}`);
    this.running.push(node);
    this.scheduler.schedule(0, () => node.start());
  }

  // -------------------------------------------------------------------------------------- client

  #write(count: number): void {
    const key = `k${count}`;
    this.send(`/key/${key}`, { method: "PUT", body: key }).then((response) => {
      if (response?.ok) this.written.push(key);
    });
    this.scheduler.schedule(WRITE_INTERVAL_MS, () => this.#write(count + 1));
  }

  /** Sends a request to any machine. The promise never settles if that machine is lost first. */
  send(path: string, init?: RequestInit): Promise<Response | undefined> {
    const { process, config } = this.random.pick(this.running);
    const handler = process?.handler;
    if (handler === undefined) return Promise.resolve(undefined);
    return new Promise((resolve) =>
      process!.incarnation.run(() =>
        resolve(handler(new Request(`http://${config.http}${path}`, init)))
      )
    );
  }

  /** Requires that every acknowledged write can be read. */
  async checkWrites(): Promise<void> {
    for (const key of [...this.written]) {
      let response: Response | undefined;
      for (let i = 0; i < READ_ATTEMPTS && (response?.status ?? 503) >= 500; i++) {
        response = await this.scheduler.settle(this.send(`/key/${key}?raw`));
      }
      const text = response && await this.scheduler.settle(response.text());
      if (text === key) continue;
      throw new Violation("no acknowledged write is lost", `${key}: ${response?.status} ${text}`);
    }
  }
}
