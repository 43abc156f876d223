// One of the two clusters of a migration, with its fault injector, invariant checks and ledger.

import type { NodeConfig } from "../../../../src/node/config.ts";
import type { Topology } from "../../../../src/node/topology.ts";
import { loseOutcomes } from "../../workloads/api/lost_outcomes.ts";
import { SIMULATION_EPOCH_MS } from "../../world/clock.ts";
import { ClusterChecks } from "../../checks/cluster_checks.ts";
import { findLeaderless } from "../../world/cluster_state.ts";
import { Injector } from "../../faults/injector.ts";
import { Invariants } from "../../checks/invariants.ts";
import type { SimNetwork } from "../../world/network.ts";
import { type SimHost, SimNode } from "../../world/sim_node.ts";
import { tieringConfig, type TieringOptions } from "../tiering/options.ts";
import { Ledger } from "./ledger.ts";

const SEGMENT_SIZE_BYTES = 256 * 1024;

export interface ClusterShape {
  /** Start of the nodes' names. */
  readonly prefix: string;
  readonly nodes: number;
  readonly partitions: number;
  readonly config: Pick<NodeConfig, "valueSizeBytesMax" | "snapshotLogBytes"> & Partial<NodeConfig>;
  readonly gathersLeaders?: boolean | undefined;
  readonly tiering?: TieringOptions | undefined;
  /** Function that decides whether an applied proposal is reported as unknown. */
  readonly losesOutcome?: () => boolean;
}

export class Cluster {
  readonly nodes: readonly SimNode[];
  readonly partitions: readonly number[];
  readonly injector: Injector;
  readonly invariants: Invariants;
  readonly checks: ClusterChecks;
  readonly ledger: Ledger;
  #topology: Topology | undefined;

  constructor(host: SimHost & { readonly network: SimNetwork }, shape: ClusterShape) {
    const { prefix, partitions, losesOutcome } = shape;
    const names = Array.from({ length: shape.nodes }, (_, i) => `${prefix}${i}`);
    const nodes = this.nodes = names.map((name, i) =>
      new SimNode(host, {
        name,
        peer: `${name}:1`,
        http: `${name}:80`,
        redis: { plain: `${name}:90`, strict: `${name}:91`, advertise: `${name}:91` },
        initial: names.map((name) => ({ name, peer: `${name}:1` })),
        join: [],
        partitions,
        replication: 3,
        spreadsLeaders: !shape.gathersLeaders,
        weight: 1,
        secret: new Uint8Array(32).fill(7),
        dialOverrides: new Map(),
        logSizes: {
          segmentSizeBytes: SEGMENT_SIZE_BYTES,
          batchSizeBytesMax: SEGMENT_SIZE_BYTES / 2,
        },
        deadAfterMs: 600_000,
        raiseLevelAfterMs: 0,
        requestTimeoutMs: 2000,
        ...tieringConfig(shape.tiering, i),
        ...shape.config,
      })
    );
    this.partitions = Array.from({ length: partitions }, (_, i) => i + 1);
    this.injector = new Injector({ ...host, nodes, recorder: undefined });
    this.ledger = new Ledger(() => SIMULATION_EPOCH_MS + host.scheduler.nowMs);
    const invariants = this.invariants = new Invariants(nodes);
    // No member is declared dead within a run, so nothing is left to wait for.
    const options = { partitions, deadAfterMs: 0 };
    this.checks = new ClusterChecks({ ...host, nodes, invariants }, host.random, options);
    this.invariants.onReplica = (replica) => {
      this.ledger.tap(replica);
      if (losesOutcome !== undefined) loseOutcomes(replica, losesOutcome);
    };
  }

  /** The nodes' base URLs, as a command line lists them. */
  get urls(): string {
    return this.nodes.map(({ name }) => `http://${name}:80`).join();
  }

  /** Returns whether all nodes are ready and all partitions have a leader. */
  isReady(): boolean {
    this.#topology ??= this.nodes[0].process?.running?.node.topology;
    return this.nodes.every(({ process }) => process?.running?.node.api.ready().ready) &&
      findLeaderless(this.nodes) === undefined;
  }

  /** Returns the partition of a key. The cluster must have been ready. */
  partitionOf(key: string): number {
    return this.#topology!.partitionOf(key);
  }

  /** Stops nodes permanently. */
  lose(nodes: readonly SimNode[] = this.nodes): void {
    for (const node of nodes) {
      node.crash();
      node.retired = true;
    }
  }
}
