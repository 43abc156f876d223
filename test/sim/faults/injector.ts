// Fault injector (nemesis) for a simulated cluster. A fault ends after its duration or on `heal`.

import type { NodeId, PartitionId } from "../../../src/base/ids.ts";
import type { MemberChange } from "../../../src/node/service.ts";
import type { Scheduler } from "../world/clock.ts";
import { CommitFaults } from "../themes/contention/commit_faults.ts";
import type { Fault, FaultKind, Target } from "./faults.ts";
import { MachineFaults } from "./machines.ts";
import type { SimNetwork } from "../world/network.ts";
import type { Recorder } from "../world/recorder.ts";
import type { SimNode } from "../world/sim_node.ts";
import { injectTieringFault } from "../themes/tiering/faults.ts";
import type { Trace } from "../world/trace.ts";

/**
 * Poll interval of faults that wait for a precondition, and retry interval of membership changes.
 */
const POLL_MS = 50;
const ORDER_RETRY_MS = 500;
const INSTANT_KINDS: readonly FaultKind[] = ["reset", "transfer", "abandon"];

export interface InjectorDeps {
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly nodes: readonly SimNode[];
  readonly trace: Trace;
  readonly recorder: Recorder | undefined;
}

export class Injector {
  readonly #scene: InjectorDeps;
  #isReplacing = false;
  #healed = false;
  /** Nodes that are being drained and will be reactivated. */
  readonly #drained = new Set<SimNode>();
  /** Nodes whose removal was requested. */
  readonly leaving = new Set<SimNode>();
  readonly commits: CommitFaults;
  readonly machines: MachineFaults;
  /** The last fault that struck without leaving a state that `Outages` could sample. */
  lastInstantFault: Fault | undefined;
  /** Callback for each group whose voters an operator's order changes. */
  onOperated: (partition: PartitionId) => void = () => {};

  constructor(scene: InjectorDeps) {
    this.#scene = scene;
    this.commits = new CommitFaults(scene.scheduler, scene.nodes);
    this.machines = new MachineFaults(scene.network, scene.nodes);
  }

  /** Injects `fault` now, unless the cluster has already been healed. */
  inject(fault: Fault): void {
    if (!this.#healed) this.strike(fault);
  }

  /** Injects `fault` now. On a healed cluster, a link or a disk stays faulty until the next `heal`. */
  strike(fault: Fault): void {
    if (INSTANT_KINDS.includes(fault.kind)) this.lastInstantFault = fault;
    const { scheduler, trace, recorder } = this.#scene;
    trace.note(scheduler.nowMs, "fault", JSON.stringify(fault));
    const { kind, atMs: _, ...rest } = fault;
    recorder?.mark("fault", undefined, `${kind} ${JSON.stringify(rest).replaceAll('"', "")}`);
    this.#do(fault);
  }

  /**
   * Heals all faults except the permanent ones of `faults/machines.ts`. Restarts the nodes that are
   * left, except `lost`, which is stopped permanently.
   */
  heal(lost: SimNode | undefined): void {
    const { scheduler, network, nodes, trace } = this.#scene;
    this.#healed = true;
    trace.note(scheduler.nowMs, "sim", "healed");
    this.#scene.recorder?.mark("fault", undefined, "all faults healed");
    network.healAll();
    this.commits.disarm();
    this.machines.heal();
    if (lost !== undefined) {
      lost.crash();
      lost.retired = true;
    }
    for (const node of nodes) {
      node.healFaults();
      if (node.hasStarted) node.start();
    }
    for (const node of this.#drained) this.#reactivate(node);
  }

  #after(delayMs: number, action: () => void): void {
    this.#scene.scheduler.schedule(delayMs, action);
  }

  /** Runs `action` after `delayMs`, unless the cluster has been healed by then. */
  #undo(delayMs: number, action: () => void): void {
    this.#after(delayMs, () => {
      if (!this.#healed) action();
    });
  }

  /** Returns the node that `target` means now. */
  resolve(target: Target): SimNode {
    const { nodes } = this.#scene;
    if (typeof target === "number") return nodes[target];
    const leads = ({ process }: SimNode) => {
      const hosted = process?.running?.node.hosting?.get(target.leaderOf);
      return hosted !== undefined && hosted.kind !== "damaged" && hosted.replica.isLeader;
    };
    return nodes.find(leads) ?? nodes[0];
  }

  #do(fault: Fault): void {
    switch (fault.kind) {
      case "crash":
      case "power-cut":
      case "crash-all":
      case "stop":
      case "pause":
      case "wipe":
      case "rot":
      case "misdirect":
        return this.#doToProcess(fault);
      case "partition":
      case "isolate":
      case "bridge":
      case "ring":
      case "one-way":
      case "clog":
      case "slow-link":
      case "refuse":
      case "reset":
      case "late-frames":
        return this.#doToNetwork(fault);
      case "wall-jump":
        return this.#scene.nodes[fault.node].jumpWall(fault.offsetMs);
      case "clock-rate":
        return this.#scene.nodes[fault.node].setRate(fault.rate);
      case "slow-sync":
        return this.resolve(fault.node).slowSyncs(fault.delayMs, fault.durationMs);
      case "sync-failure":
        return this.resolve(fault.node).failNextSync(fault.power, fault.unused);
      case "disk-full": {
        const node = this.resolve(fault.node);
        node.limitSpace(fault.freeBytes);
        return this.#undo(fault.durationMs, () => node.freeSpace());
      }
      case "snapshot":
        for (const hosted of this.resolve(fault.node).process?.running?.node.hosting?.all() ?? []) {
          if (hosted.kind !== "damaged") hosted.replica.wantSnapshot();
        }
        return;
      case "transfer":
        return this.#transferAll(this.#scene.nodes[fault.to].name);
      case "join":
        return this.#scene.nodes[fault.node].start();
      case "remove":
        return this.#requestRemoval(this.#scene.nodes[fault.node]);
      case "move":
        return this.#move(fault);
      case "upgrade": {
        const node = this.#scene.nodes[fault.node];
        Object.assign(node.config, { protocol: undefined });
        return node.stop(() => this.#after(fault.downMs, () => node.start()));
      }
      case "replace":
        return this.#replace(this.#scene.nodes[fault.node], fault.downMs);
      case "drain":
        return this.#drain(this.#scene.nodes[fault.node], fault.durationMs);
      case "stall-commits":
        return this.commits.stall(fault);
      case "lose-partition":
        this.commits.lost.add(fault.partition);
        return this.#undo(fault.durationMs, () => this.commits.lost.delete(fault.partition));
      case "abandon":
        return this.commits.abandon(fault.partition);
      case "destroy":
      case "crash-loop":
      case "break-disk":
      case "readdress":
      case "reinstall":
        return this.machines.strike(this.resolve(fault.node), fault);
      case "slow-reads":
      case "change-budget":
      case "checkpoint":
      case "damage-values":
        return injectTieringFault(this.#scene.scheduler, this.resolve(fault.node), fault);
    }
  }

  #doToProcess(fault: Fault & { kind: ProcessKind }): void {
    const { nodes } = this.#scene;
    switch (fault.kind) {
      case "crash":
      case "power-cut": {
        const node = this.resolve(fault.node);
        if (fault.kind === "crash") node.crash();
        else node.powerCut(fault.silent);
        return this.#after(fault.downMs, () => node.start());
      }
      case "crash-all": {
        const down = nodes.filter((node) => node.hasStarted);
        for (const node of down) {
          if (fault.power) node.powerCut(true);
          else node.crash();
        }
        return this.#after(fault.downMs, () => down.forEach((node) => node.start()));
      }
      case "stop": {
        const node = this.resolve(fault.node);
        return node.stop(() => this.#after(fault.downMs, () => node.start()));
      }
      case "pause": {
        const paused = this.resolve(fault.node).process?.incarnation;
        paused?.pause();
        return this.#after(fault.durationMs, () => paused?.resume());
      }
      case "wipe":
        nodes[fault.node].wipe();
        return this.#after(fault.downMs, () => nodes[fault.node].start());
      case "rot": {
        const node = nodes[fault.node];
        if (fault.power) node.powerCut(false);
        else node.crash();
        node.rot(fault.file, fault.places);
        return this.#after(fault.downMs, () => node.start());
      }
      case "misdirect": {
        const node = nodes[fault.node];
        node.misdirect(fault.place);
        return this.#crashOnceProvable(node, fault.downMs);
      }
    }
  }

  #crashOnceProvable(node: SimNode, downMs: number): void {
    this.#undo(POLL_MS, () => {
      if (!node.hasProvableDamage) return this.#crashOnceProvable(node, downMs);
      node.crash();
      this.#after(downMs, () => node.start());
    });
  }

  #doToNetwork(fault: Fault & { kind: NetworkKind }): void {
    const { network, nodes } = this.#scene;
    const all = nodes.map((node) => node.name);
    switch (fault.kind) {
      case "partition":
        return this.#split(all, fault.durationMs, (a, b) => {
          return fault.left.includes(a) !== fault.left.includes(b);
        });
      case "bridge":
        return this.#split(all, fault.durationMs, (a, b) => {
          return a !== fault.node && b !== fault.node &&
            fault.left.includes(a) !== fault.left.includes(b);
        });
      case "ring":
        return this.#split(all, fault.durationMs, (a, b) => {
          const apart = Math.abs(a - b);
          return apart > 1 && apart < all.length - 1;
        });
      case "isolate": {
        const { name } = this.resolve(fault.node);
        const others = all.filter((other) => other !== name);
        for (const other of others) {
          if (fault.lost !== "received") network.dropPackets(name, other);
          if (fault.lost !== "sent") network.dropPackets(other, name);
        }
        return this.#undo(fault.durationMs, () => {
          for (const other of others) this.#healBoth(name, other);
        });
      }
      case "one-way": {
        const [from, to] = [all[fault.from], all[fault.to]];
        network.dropPackets(from, to);
        return this.#undo(fault.durationMs, () => this.#healBoth(from, to));
      }
      case "clog":
        network.blackhole(all[fault.from], all[fault.to]);
        return this.#undo(
          fault.durationMs,
          () => network.heal(all[fault.from], all[fault.to]),
        );
      case "slow-link":
        network.slow(all[fault.from], all[fault.to], fault.delayMs);
        return this.#undo(
          fault.durationMs,
          () => network.slow(all[fault.from], all[fault.to], 0),
        );
      case "refuse":
        network.refuse(all[fault.from], all[fault.to]);
        return this.#undo(
          fault.durationMs,
          () => network.heal(all[fault.from], all[fault.to]),
        );
      case "reset":
        return network.reset(all[fault.from], all[fault.to]);
      case "late-frames": {
        const { name } = this.resolve(fault.from);
        const others = all.filter((other) => other !== name);
        for (const other of others) network.repeatFrames(name, other, fault.chance);
        return this.#undo(fault.durationMs, () => {
          for (const other of others) network.repeatFrames(name, other, 0);
        });
      }
    }
  }

  /** Partitions every pair of nodes for which `apart` returns true. */
  #split(
    names: readonly string[],
    durationMs: number,
    apart: (a: number, b: number) => boolean,
  ): void {
    const { network } = this.#scene;
    const cut: [string, string][] = [];
    for (let a = 0; a < names.length; a++) {
      for (let b = 0; b < a; b++) {
        if (!apart(a, b)) continue;
        network.partition([names[a]], [names[b]]);
        cut.push([names[a], names[b]]);
      }
    }
    this.#undo(durationMs, () => {
      for (const [a, b] of cut) this.#healBoth(a, b);
    });
  }

  #healBoth(a: string, b: string): void {
    this.#scene.network.heal(a, b);
    this.#scene.network.heal(b, a);
  }

  /** Requests a leadership transfer to `to` from every leader. */
  #transferAll(to: string): void {
    for (const { process } of this.#scene.nodes) {
      const node = process?.running?.node;
      if (process === undefined || node === undefined) continue;
      process.incarnation.run(() => {
        for (const { partition } of node.hosting?.all() ?? []) {
          node.api.transfers.transfer(partition, to, 1000);
        }
      });
    }
  }

  /** Returns a ready node that can execute an admin operation. */
  #findReadyNode(except?: SimNode): SimNode | undefined {
    return this.#scene.nodes.find((node) =>
      node !== except && node.process?.running?.node.api.ready().ready
    );
  }

  #move({ partition, leaving, arriving, againMs }: Fault & { kind: "move" }): void {
    const map = this.#findReadyNode()?.process?.running?.node.topology.map;
    if (map === undefined) return;
    const holders = map.partitions[partition]?.replicas.map(({ nodeId }) => nodeId) ?? [];
    const others = map.members.map(({ nodeId }) => nodeId).filter((id) => !holders.includes(id));
    if (holders.length === 0 || others.length === 0) return;
    const from = holders[leaving % holders.length];
    const to = others[arriving % others.length];
    this.#orderMove(partition, from, to);
    if (againMs !== undefined) this.#undo(againMs, () => this.#orderMove(partition, from, to));
  }

  /** Requests a replica move once, ignoring the result. */
  #orderMove(partition: PartitionId, from: NodeId, to: NodeId): void {
    this.onOperated(partition);
    const process = this.#findReadyNode()?.process;
    process?.incarnation.run(() => {
      process.running?.node.api.administration.moveReplica(partition, from, to, 2000);
    });
  }

  #drain(node: SimNode, durationMs: number): void {
    if (this.leaving.has(node) || this.#drained.has(node)) return;
    const process = this.#findReadyNode()?.process;
    if (process === undefined) return;
    this.#drained.add(node);
    process.incarnation.run(() => {
      const change = { kind: "drain", node: node.name } as const;
      process.running?.node.api.administration.changeMembers(change, 2000);
    });
    this.#undo(durationMs, () => this.#reactivate(node));
  }

  #reactivate(node: SimNode): void {
    this.#drained.delete(node);
    // Do not reactivate a node that is being removed.
    if (!this.leaving.has(node)) this.#order({ kind: "activate", node: node.name });
  }

  /** Wipes a node once it reports that it is safe to stop. Replaces one node at a time. */
  #replace(node: SimNode, downMs: number): void {
    const later = () => this.#undo(POLL_MS, () => this.#replace(node, downMs));
    const running = this.#scene.nodes.filter(({ hasStarted, retired }) => hasStarted && !retired);
    const areReady = running.every(({ process }) =>
      process?.running?.node.api.ready().ready ?? false
    );
    if (this.#isReplacing || !areReady) return later();
    this.#isReplacing = true;
    const process = node.process!;
    let isOver = false;
    const end = (mayGo: boolean) => {
      if (isOver) return;
      isOver = true;
      this.#isReplacing = false;
      if (!mayGo || this.#healed) return later();
      node.wipe();
      this.#after(downMs, () => node.start());
    };
    process.incarnation.onDeath(() => end(false));
    process.incarnation.run(() => {
      process.running!.node.api.stoppable().then(({ stoppable }) => end(stoppable));
    });
  }

  #requestRemoval(leaving: SimNode): void {
    this.leaving.add(leaving);
    this.#order({ kind: "remove", node: leaving.name }, leaving);
  }

  /**
   * Retries a membership change until it is accepted, which may be only after the cluster is
   * healed.
   */
  #order(change: MemberChange, except?: SimNode): void {
    let responded = false;
    const retry = () => {
      if (responded) return;
      responded = true;
      this.#after(ORDER_RETRY_MS, () => this.#order(change, except));
    };
    const process = this.#findReadyNode(except)?.process;
    if (process === undefined) return retry();
    process.incarnation.run(() => {
      process.running?.node.api.administration.changeMembers(change, 2000).then((result) => {
        if (!result.ok && result.code !== "unknown-member") retry();
        responded = true;
      });
    });
    process.incarnation.onDeath(retry);
  }
}

type ProcessKind =
  | "crash"
  | "power-cut"
  | "crash-all"
  | "stop"
  | "pause"
  | "wipe"
  | "rot"
  | "misdirect";
type NetworkKind =
  | "partition"
  | "isolate"
  | "bridge"
  | "ring"
  | "one-way"
  | "clog"
  | "slow-link"
  | "refuse"
  | "reset"
  | "late-frames";
