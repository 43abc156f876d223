// Faults of whole machines that may never end, or that change a machine's identity. When the other
// faults are healed, a destroyed machine stays destroyed and a broken disk stays broken, as in the
// liveness mode of TigerBeetle's simulator.

import type { Scheduler } from "../world/clock.ts";
import type { Target } from "./faults.ts";
import type { SimNetwork } from "../world/network.ts";
import { FOREVER_MS, type SimNode } from "../world/sim_node.ts";

export type MachineFault =
  & { readonly node: Target }
  & (
    /** Switches the machine off for good. With `silent`, its peers get no connection reset. */
    | { readonly kind: "destroy"; readonly silent: boolean }
    /** Kills the process `lifeMs` after each start, and restarts it after `downMs`. */
    | {
      readonly kind: "crash-loop";
      readonly lifeMs: number;
      readonly downMs: number;
      /** Whether the process never finishes loading.  */
      readonly hangs: boolean;
      readonly durationMs: number;
    }
    | { readonly kind: "break-disk"; readonly how: "full" | "hung" }
    /** Reboots the machine at a new address, or with `reuses` at that of a machine that is off. */
    | { readonly kind: "readdress"; readonly downMs: number; readonly reuses: boolean }
    /** Reboots the machine with an empty disk. A founder keeps `--initial` if a member will answer. */
    | { readonly kind: "reinstall"; readonly downMs: number }
  );

type Loop = MachineFault & { readonly kind: "crash-loop" };

/** Time that a founder with a new disk needs to ask whether its cluster exists. */
const INQUIRY_MS = 300;

function isMember({ process }: SimNode): boolean {
  const node = process?.running?.node;
  return node?.topology.member(node.nodeId) !== undefined && node.hosting.isLoaded;
}

export class MachineFaults {
  readonly #network: SimNetwork;
  readonly #scheduler: Scheduler;
  readonly #nodes: readonly SimNode[];
  readonly #loops = new Map<SimNode, Loop>();
  /** The configuration of each machine before its first new disk. */
  readonly #firstConfigs = new Map<SimNode, SimNode["config"]>();
  #addressCount = 0;
  #inquiryEndMs = 0;

  constructor(network: SimNetwork, nodes: readonly SimNode[]) {
    this.#network = network;
    this.#scheduler = network.scheduler;
    this.#nodes = nodes;
  }

  /** Whether a founder with a new disk is asking for its cluster, which no fault may prevent. */
  get isFounderAsking(): boolean {
    return this.#scheduler.nowMs < this.#inquiryEndMs;
  }

  strike(node: SimNode, fault: MachineFault): void {
    if (node.retired || !node.hasStarted) return;
    switch (fault.kind) {
      case "destroy":
        node.powerCut(fault.silent);
        node.retired = true;
        return;
      case "crash-loop":
        this.#loops.set(node, fault);
        this.#scheduler.schedule(fault.durationMs, () => this.#endLoop(node, fault));
        return this.#crashAgain(node, fault);
      case "break-disk":
        return node.breakDisk(fault.how);
      case "readdress":
        return this.#readdress(node, fault.downMs, fault.reuses);
      case "reinstall":
        return this.#reinstall(node, fault.downMs);
    }
  }

  /** Ends the crash loops that are not permanent. */
  heal(): void {
    for (const [node, loop] of this.#loops) {
      if (loop.durationMs < FOREVER_MS) this.#endLoop(node, loop);
    }
  }

  #crashAgain(node: SimNode, loop: Loop): void {
    const next = (delayMs: number, step: () => void) =>
      this.#scheduler.schedule(delayMs, () => this.#loops.get(node) === loop && step());
    node.crash();
    node.isInCrashLoop = true;
    node.hangsWhileLoading = loop.hangs;
    next(loop.downMs, () => {
      node.start();
      next(loop.lifeMs, () => this.#crashAgain(node, loop));
    });
  }

  #endLoop(node: SimNode, loop: Loop): void {
    if (this.#loops.get(node) !== loop) return;
    this.#loops.delete(node);
    if (node.hangsWhileLoading) node.crash();
    node.isInCrashLoop = node.hangsWhileLoading = false;
    node.start();
  }

  #readdress(node: SimNode, downMs: number, reuses: boolean): void {
    node.powerCut(false);
    this.#scheduler.schedule(downMs, () => {
      if (node.process !== undefined || node.retired) return;
      const owner = this.#nodes.find((other) =>
        other !== node && other.hasStarted && other.process === undefined
      );
      if (reuses && owner !== undefined) {
        const { peer, http } = owner.config;
        node.reconfigure({ peer, http });
        this.#assignNewAddress(owner);
      } else this.#assignNewAddress(node);
      // The machines find each other by a name that resolves to all of them.
      for (const one of this.#nodes) {
        const others = this.#nodes.filter((other) => other !== one);
        one.reconfigure({ initial: [], join: others.map(({ config }) => config.peer) });
        if (one.process === undefined || isMember(one) || this.#loops.has(one)) continue;
        // A node that is still joining has resolved that name too early.
        one.crash();
        one.start();
      }
      node.start();
      // A member that never finishes loading cannot announce its new address, and never counts as
      // dead. It would keep the old address from the machine that now has it.
      const loop = reuses && owner !== undefined ? this.#loops.get(owner) : undefined;
      if (loop !== undefined) this.#endLoop(owner!, loop);
    });
  }

  #assignNewAddress(node: SimNode): void {
    const host = `a${this.#addressCount++}`;
    node.reconfigure({ peer: `${host}:1`, http: `${host}:80` });
  }

  #reinstall(node: SimNode, downMs: number): void {
    node.wipe();
    const others = this.#nodes.filter((other) => other !== node);
    const { initial, join } = this.#firstConfigs.getOrInsert(node, node.config);
    const joining = { initial: [], join: others.map(({ config }) => config.peer) };
    node.reconfigure(joining);
    this.#scheduler.schedule(downMs, () => {
      // A founder that reaches no member cannot know that its cluster exists. Its operator must.
      const links = this.#network.listFaultyLinks(0);
      const isCut = ({ name }: SimNode) =>
        links.some(({ from, to }) => [from, to].includes(node.name) && [from, to].includes(name));
      const isAnswered = others.some((other) =>
        !isCut(other) &&
        isMember(other) && !this.#loops.has(other) && !other.process!.incarnation.isPaused &&
        !other.process!.stopping &&
        [...join, ...initial.map(({ peer }) => peer)].includes(other.config.peer)
      );
      if (node.process !== undefined) return;
      if (isAnswered && this.#addressCount === 0) {
        node.reconfigure({ initial, join });
        this.#inquiryEndMs = this.#scheduler.nowMs + INQUIRY_MS;
      }
      node.start();
      node.reconfigure(joining);
    });
  }
}
