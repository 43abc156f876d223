// The cluster of the theme `narrow-link`, its link, and a client at each end of that link.

import { SNAPSHOT_LOG_BYTES, VALUE_SIZE_BYTES_MAX_HARD } from "../../../../src/base/limits.ts";
import { Invariants, Violation } from "../../checks/invariants.ts";
import { ClusterChecks } from "../../checks/cluster_checks.ts";
import type { SimSchedule } from "../../schedule.ts";
import { Incarnation, Scheduler } from "../../world/clock.ts";
import { createSiteFetch } from "../../world/fetch.ts";
import { type AccessLink, HOME } from "../../world/geography.ts";
import { SimNetwork } from "../../world/network.ts";
import { SeededRandom } from "../../world/random.ts";
import { type Schedule, simulatedGlobals } from "../../world/runtime.ts";
import { SimNode } from "../../world/sim_node.ts";
import { Trace } from "../../world/trace.ts";
import type { NarrowLinkOptions } from "./theme.ts";

const SITE = "site";
/** The size to which Linux lets a socket's send buffer grow. */
const SOCKET_BUFFER_BYTES = 4 * 1024 * 1024;
/** The log events that say that a peer was taken for dead. */
const ALARMS = /^(?:peer\.link_lost|peer\.inbound_closed|node\.cut_off|member\.status_changed)$/;

export class Stage {
  readonly scheduler = new Scheduler();
  readonly options: NarrowLinkOptions;
  readonly random: SeededRandom;
  readonly trace: Trace;
  readonly network: SimNetwork;
  readonly link: AccessLink;
  /** The three voters, and then the read replica, if there is one. The last is at the site. */
  readonly nodes: readonly SimNode[];
  readonly invariants: Invariants;
  readonly checks: ClusterChecks;
  readonly fetchAtHome: typeof fetch;
  readonly fetchAtSite: typeof fetch;
  /** Replacements for the globals that the clients use. */
  readonly globals: Readonly<Record<string, unknown>>;
  /** The log lines that have reported a peer as lost. */
  readonly alarms: string[] = [];

  constructor({ seed, options }: SimSchedule, record: boolean) {
    const { scheduler } = this;
    const { role, roundTripMs, bytesPerSecond } = this.options = options.narrowLink!;
    const random = this.random = new SeededRandom(seed);
    const trace = this.trace = new Trace(record);
    const network = this.network = new SimNetwork(scheduler, random, {
      delayMsMean: options.networkDelayMsMean,
      splitChance: 0,
      mergesWrites: true,
      bufferBytes: SOCKET_BUFFER_BYTES,
    });
    const host = {
      ...{ scheduler, trace, network, random, syncDelayMsMean: options.syncDelayMsMean },
      onEnd: ({ name }: SimNode, why: string) => this.fail("no node ends itself", name + why),
      onLog: (name: string, message: string, { event }: Record<string, unknown>) =>
        ALARMS.test(`${event}`) && this.alarms.push(`${name}: ${message}`),
    };
    const voters = ["n0", "n1", "n2"].map((name) => ({ name, peer: `${name}:1` }));
    const names = [...voters.map(({ name }) => name), ...role === "read-replica" ? ["edge"] : []];
    const nodes = this.nodes = names.map((name, i) =>
      new SimNode(host, {
        name,
        peer: `${name}:1`,
        http: `${name}:80`,
        ...i < voters.length
          ? { initial: voters, join: [] }
          : { initial: [], join: [voters[0].peer], role: "read-replica" },
        zone: name === names.at(-1) ? SITE : HOME,
        partitions: options.partitions,
        replication: 3,
        spreadsLeaders: !options.gathersLeaders,
        weight: 1,
        secret: new Uint8Array(32).fill(7),
        dialOverrides: new Map(),
        valueSizeBytesMax: VALUE_SIZE_BYTES_MAX_HARD,
        logSizes: { segmentSizeBytes: 8 << 20, batchSizeBytesMax: 4 << 20 },
        snapshotLogBytes: SNAPSHOT_LOG_BYTES,
        ...options.logWindowBytes && { logWindowBytes: options.logWindowBytes },
        deadAfterMs: 600_000,
        raiseLevelAfterMs: 0,
        requestTimeoutMs: 5000,
      })
    );
    const [home, site] = [HOME, SITE].map((name) => new Incarnation(scheduler, `${name} clients`));
    for (const { name } of [this.member, site]) network.geography.place(name, SITE);
    network.geography.setRoundTrip(HOME, SITE, roundTripMs);
    this.link = network.geography.limit(SITE, bytesPerSecond);
    this.fetchAtHome = createSiteFetch(network, home, nodes);
    this.fetchAtSite = createSiteFetch(network, site, nodes);
    const later: Schedule = (delayMs, callback) => home.schedule(delayMs, callback);
    this.globals = simulatedGlobals(scheduler, later, random.stream("globals"));
    const invariants = this.invariants = new Invariants(nodes);
    const shape = { partitions: options.partitions, deadAfterMs: 0 };
    this.checks = new ClusterChecks({ network, nodes, invariants }, random, shape);
    scheduler.afterEvent = () => {
      trace.mark(scheduler.nowMs, scheduler.eventCount);
      invariants.check();
    };
  }

  /** The node at the site. */
  get member(): SimNode {
    return this.nodes.at(-1)!;
  }

  /** Takes the site's link down or restores it. A cut link drops traffic without sending resets. */
  setCut(isCut: boolean): void {
    for (const direction of [this.link.down, this.link.up]) direction.setCut(isCut);
    const others = this.nodes.slice(0, -1).map(({ name }) => name);
    if (isCut) this.network.partition([this.member.name], others);
    else this.network.healAll();
  }

  note(text: string): void {
    this.trace.note(this.scheduler.nowMs, "narrow-link", text);
  }

  fail(invariant: string, message: string): void {
    this.invariants.pending ??= new Violation(invariant, message);
  }
}
