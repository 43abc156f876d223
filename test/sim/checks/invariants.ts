// Checks safety invariants after every simulated event by inspecting the production replicas from
// outside. Each family of invariants has a file in `invariants/`.
//
// Many names passed to `Violation` are stored in `test/mutants/kills.json` and in campaign state, so
// treat them as identifiers.

import { META_PARTITION, type PartitionId } from "../../../src/base/ids.ts";
import type { HostedReplica } from "../../../src/node/hosting/hosted_replica.ts";
import { NONE, Role } from "../../../src/raft/mod.ts";
import type { DataPartition } from "../../../src/node/serving/data_partition.ts";
import type { Replica } from "../../../src/replica/replica.ts";
import { ResultChecker } from "./invariants/results.ts";
import { checkConfiguration, tapChanges } from "./invariants/configurations.ts";
import {
  describeReplica,
  type GroupFacts,
  newGroupFacts,
  type Watched,
} from "./invariants/facts.ts";
import { checkCompleteness, checkLog } from "./invariants/logs.ts";
import { checkRecord, Maps } from "./invariants/maps.ts";
import { checkCampaign, checkRestart, checkVotes, tapMessages } from "./invariants/elections.ts";
import { recordVote } from "./invariants/prepare_votes.ts";
import { checkLoadedState, tapMachine } from "./invariants/states.ts";
import { Violation } from "./invariants/violation.ts";
import type { SimNode } from "../world/sim_node.ts";
import { inspect, tapValues } from "../themes/tiering/inspection.ts";

export { Violation };

export class Invariants {
  readonly #nodes: readonly SimNode[];
  readonly #watched = new Map<Replica, Watched>();
  readonly #groups = new Map<PartitionId, GroupFacts>();
  readonly #responses = new ResultChecker();
  readonly #maps = new Maps();
  readonly #prepareVotes = new Map<string, Set<PartitionId>>();
  /** Number of elections won. */
  elections = 0;
  /** Number of elections won without a leadership transfer. A healed cluster should have none. */
  unplannedElections = 0;
  /** First violation detected by a hook inside a node's code, to be thrown by `check`. */
  pending: Violation | undefined;
  /** Callback for each new incarnation of a data replica, called after the checks have wrapped it. */
  onReplica: ((replica: Replica, partition: DataPartition) => void) | undefined;

  constructor(nodes: readonly SimNode[]) {
    this.#nodes = nodes;
  }

  /** Checks every node that ran since the last call, and throws the first violation. */
  check(): void {
    if (this.pending !== undefined) throw this.pending;
    for (const node of this.#nodes) {
      const process = node.process;
      const hosting = process?.running?.node.hosting;
      // A process that did not run cannot have changed.
      if (process === undefined || !process.incarnation.touched) continue;
      process.incarnation.touched = false;
      if (hosting === undefined) continue;
      const { map } = process.running!.node.topology;
      this.#maps.check(node.name, hosting, map, (partition) => this.factsOf(partition));
      for (const hosted of hosting.all()) {
        if (hosted.kind === "damaged") {
          if (node.mayBeDamaged) continue;
          throw new Violation("no needless suspicion", `${node.name}: ${hosted.reason}`);
        }
        const replica = hosted.replica as Replica;
        this.#checkReplica(
          this.#watched.get(replica) ?? this.#watchReplica(node, process.number, hosted, replica),
        );
      }
    }
  }

  factsOf(group: PartitionId): GroupFacts {
    let facts = this.#groups.get(group);
    if (facts === undefined) this.#groups.set(group, facts = newGroupFacts(group));
    return facts;
  }

  /** Starts monitoring a new incarnation of a replica. */
  #watchReplica(node: SimNode, process: number, hosted: HostedReplica, replica: Replica): Watched {
    const watched: Watched = {
      node,
      process,
      replica,
      facts: this.factsOf(replica.group),
      prepareVotes: this.#prepareVotes,
      term: 0,
      role: Role.Follower,
      commit: 0,
      applied: 0,
      stateIndex: 0,
      acknowledged: new Map(),
      acknowledgedTerm: 0,
      preVotes: new Set(),
      transferTerm: 0,
      heardLeaderMs: -Infinity,
      configuration: replica.core.configuration,
      coreConfiguration: undefined,
      replicaConfiguration: undefined,
      report: (violation) => this.pending ??= violation,
    };
    this.#watched.set(replica, watched);
    if (hosted.kind === "data") {
      tapValues(watched, hosted);
      // A replica may be the first to apply an entry while it starts, before it is watched.
      for (const { envelope } of hosted.data.store.transactions.prepared()) {
        recordVote(watched, envelope.command);
      }
    }
    tapMessages(watched);
    tapChanges(watched);
    tapMachine(watched, (entry, data) => {
      this.#responses.applied(watched, entry);
      if (replica.group === META_PARTITION) {
        checkRecord(watched, data, (partition) => this.factsOf(partition));
      }
    });
    this.#responses.tap(watched, hosted);
    if (hosted.kind === "data") this.onReplica?.(replica, hosted.data);
    checkRestart(watched);
    watched.facts.living.set(replica.id, watched);
    return watched;
  }

  #checkReplica(watched: Watched): void {
    const { replica } = watched;
    const { core } = replica;
    const { term, committed, role } = core;
    const applied = replica.appliedIndex;
    if (term < watched.term) {
      throw new Violation("the term never decreases", describeReplica(watched));
    }
    if (committed < watched.commit) {
      throw new Violation("the commit index never decreases", describeReplica(watched));
    }
    if (applied < watched.applied) {
      throw new Violation("the applied index never decreases", describeReplica(watched));
    }
    if (applied > committed) {
      throw new Violation(
        "applied within commit",
        `${describeReplica(watched)}: ${applied} > ${committed}`,
      );
    }
    checkLog(watched);
    checkConfiguration(watched);
    if (role !== watched.role || term !== watched.term) {
      checkCampaign(watched, watched);
      if (role === Role.Leader) {
        checkVotes(watched);
        checkCompleteness(watched);
      }
    }
    // A replica that is not serving has not yet loaded the state for its applied index.
    if (replica.serving && applied !== watched.stateIndex) {
      watched.stateIndex = applied;
      checkLoadedState(watched, applied);
    }
    watched.term = term;
    watched.role = role;
    watched.commit = committed;
    watched.applied = applied;
    watched.configuration = core.configuration;
    this.#noteLeader(watched);
  }

  #noteLeader(watched: Watched): void {
    const { replica, facts } = watched;
    const { id, core } = replica;
    // The replica's role reflects what it has written to the WAL, so it can lag behind the core's.
    if (!replica.isLeader || core.role !== Role.Leader) return;
    const known = facts.leaders.get(core.term);
    const isReplaced = facts.leaders.has(core.term + 1);
    if (core.leadTransferee !== 0 && !isReplaced) facts.transferees.add(core.leadTransferee);
    if (known === undefined) {
      facts.leaders.set(core.term, id);
      this.elections++;
      if (!facts.transferees.has(id)) this.unplannedElections++;
      facts.transferees.clear();
    } else if (known !== id) {
      const message = `${
        describeReplica(watched)
      }: replica ${known} was also leader in term ${core.term}`;
      throw new Violation("one leader per term", message);
    }
  }

  /** Returns the reason that the cluster has not converged, or undefined if it has. */
  unconverged(): string | undefined {
    const states = new Map<PartitionId, string>();
    for (const node of this.#nodes) {
      if (node.retired || !node.hasStarted) continue;
      const running = node.process?.running;
      if (running === undefined) return `${node.name} is not running`;
      const ready = running.node.api.ready();
      if (!ready.ready) return `${node.name}: ${ready.reason}`;
      for (const hosted of running.node.hosting?.all() ?? []) {
        if (hosted.kind === "damaged") {
          // The replica had moved away before its record was corrupted, so it needs no repair.
          if (hosted.replicaId === NONE) continue;
          return `${node.name}: damaged`;
        }
        const { replica } = hosted;
        if (replica.leader === NONE) return `${node.name}: partition ${replica.group}: no leader`;
        // Before the first entry is applied, founding nodes have initial state that other nodes
        // lack.
        if (replica.appliedIndex === 0) return `${node.name}: partition ${replica.group}: no state`;
        const state = `${replica.appliedIndex}/${inspect(() => replica.machine.stateHash())}`;
        const other = states.get(replica.group) ?? state;
        if (state.split("/")[0] !== other.split("/")[0]) return `${node.name} is behind`;
        if (state !== other) {
          throw new Violation("equal state at equal index", `${node.name}: ${state}, ${other}`);
        }
        states.set(replica.group, state);
      }
    }
    return undefined;
  }
}
