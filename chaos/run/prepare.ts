// First phase of a run: starts the system, probes its API and sets up the workload and its clients.

import { pathToFileURL } from "node:url";
import { LeaderObserver } from "../base/leader_observer.ts";
import { seededRandom } from "../base/random.ts";
import type { PartialCheck } from "../check/check_thread.ts";
import { probeSideBySide } from "../check/recovery.ts";
import { listWriters } from "../check/service_history.ts";
import { ColdData, TIERING_FLAGS } from "../loads/cold_data.ts";
import { EdgeLoad } from "../loads/edge_proxy.ts";
import { ReadReplicaLoad } from "../loads/read_replicas.ts";
import { SiteClients } from "../loads/site_clients.ts";
import { DEFAULTS } from "../maelstrom/options.ts";
import { REPLACE_MACHINE, REPLACEMENT_FLAGS } from "../nemeses/machine_replacement.ts";
import { findNemeses, NEMESIS_NAMES, partitionBySupport, requiredSetup } from "../nemeses/mod.ts";
import type { RunOptions } from "../options.ts";
import { detectCapabilities, probeApi } from "../systems/api_probe.ts";
import { findTraits, type Traits } from "../systems/capabilities.ts";
import { ROOT } from "../systems/deno_command.ts";
import { EdgeProxy } from "../systems/edge_proxy.ts";
import { BUILT_IN_MODULES } from "../systems/external/mod.ts";
import { createSystem } from "../systems/mod.ts";
import { explainUnavailable } from "../systems/unavailable_faults.ts";
import type { Feature, Nemesis, System, SystemNode } from "../types.ts";
import { Clients } from "../workloads/clients.ts";
import { findWorkload, missingFeatures, type WorkloadVariant } from "../workloads/mod.ts";
import type { RecordedCall, WorkloadDefinition, WorkloadRun } from "../workloads/types.ts";
import { BypassWatch } from "./bypass_watch.ts";
import { Patience } from "./patience.ts";
import type { RunLog } from "./run_log.ts";
import { describeCode } from "./versions.ts";

export interface ProbeHooks {
  /**
   * Called with the detected features of the system, before the clients start. `undecided` has those
   * whose probes were only rejected or timed out. It may return the workload and rate to use instead.
   */
  readonly onOffers?: (
    offers: readonly Feature[],
    undecided: readonly Feature[],
  ) => Pick<RunOptions, "workload" | "rate"> | void;
  /** The optional features to detect for `onOffers`. Default: all. */
  readonly probes?: readonly Feature[] | undefined;
  /** True if an earlier run has probed the optional features. */
  readonly isProbed?: boolean;
}

/** A system that serves, with everything that the later phases need to test it. */
export interface Prepared {
  readonly log: RunLog;
  readonly options: RunOptions;
  readonly system: System;
  readonly traits: Traits;
  readonly patience: Patience;
  /** Names of the initial members. */
  readonly nodes: readonly string[];
  readonly nemeses: readonly Nemesis[];
  readonly variant: WorkloadVariant;
  readonly workload: WorkloadDefinition;
  readonly settings: PartialCheck["settings"];
  readonly run: WorkloadRun;
  readonly clients: Clients;
  /** Names of the nodes to which the clients send only reads. The nemeses change it. */
  readonly readOnly: Set<string>;
  readonly bypass: BypassWatch;
  /** Returns the members that must each serve writes and reads. With none, one primary is enough. */
  readonly listServing: (calls?: readonly RecordedCall[]) => readonly SystemNode[];
  /** False for Maelstrom systems and for a user's own workloads, which only the history can judge. */
  readonly usesKeyApi: boolean;
  /** Number of node exits that feature detection provoked, which do not count against the run. */
  readonly probeExits: number;
  readonly coldData: ColdData | undefined;
  readonly readReplicas: ReadReplicaLoad | undefined;
  readonly siteClients: readonly SiteClients[];
  readonly edges: readonly EdgeLoad[];
  /** Stops observing the system, and closes the workload's connections. */
  close(): Promise<void>;
}

/** Time in which every node must be ready again, after a probe or a fault has stopped it. */
export const READY_TIMEOUT_MS = 40_000;
/** Features that are probed in every run, because the workloads adapt to the result. */
const BASIC_FEATURES: readonly Feature[] = ["kv", "conditions", "txn", "steps"];

/**
 * Returns the settings that a seed chooses. The runs of a series have consecutive seeds, and so
 * cycle through all four combinations.
 */
export function chooseBySeed(
  seed: number,
): { switchesPlacement: boolean; snapshotsOften: boolean } {
  return { switchesPlacement: seed % 2 === 1, snapshotsOften: seed % 4 >= 2 };
}

/** Describes those settings, as far as the system has them. */
async function describeChoices(
  { membership, snapshots }: System,
  { settings }: RunOptions,
): Promise<string[]> {
  const placement = await membership?.readLeaderPlacement?.();
  const threshold = snapshots?.flags.length
    ? `frequent snapshots (${snapshots.flags.join(" ")})`
    : settings === undefined
    ? "default snapshot threshold"
    : "snapshot threshold as configured";
  return [
    ...placement === undefined ? [] : [`leaders ${placement}`],
    ...snapshots ? [threshold] : [],
  ];
}

/**
 * Creates the system that `options` describe, without starting it.
 *
 * @param root the checkout to run Pontoon from, if it is not this one
 */
export async function createRunSystem(
  options: RunOptions,
  dir: string,
  root: string | undefined,
  signal: AbortSignal | undefined,
): Promise<System> {
  const { consistency, sites = [] } = options;
  const readReplicas = (options.readReplicas ?? 0) + sites.length;
  // The faults of the user and of the system need no setup.
  const nemeses = options.nemeses.filter((name) => NEMESIS_NAMES.includes(name));
  await findWorkload(options.workload, { consistency }).load?.();
  // A module's definition is complete only once it has been loaded.
  const workload = findWorkload(options.workload, { consistency });
  const { proxy, faulty, spares, mayCutPower, proxiesClients } = requiredSetup(
    findNemeses(nemeses),
  );
  const named = findNemeses(nemeses.filter((name) => name !== "all"));
  return await createSystem({
    name: options.system,
    nodes: options.nodes,
    seed: options.seed,
    dir,
    net: options.net !== "proxy" ? options.net : proxy || readReplicas > 0 ? "proxy" : "none",
    proxiesClients,
    snapshotsOften: chooseBySeed(options.seed).snapshotsOften ||
      options.expect.includes("snapshot-sent") ||
      named.some(({ needs }) => needs.includes("snapshots")),
    hosts: options.hosts,
    faulty,
    spares,
    readReplicas,
    sites,
    redis: workload.needs.includes("frontends") || workload.opensClients,
    program: options,
    consistency,
    settings: options.settings,
    signal,
    mayCutPower,
    mayDamage: named.some(({ needs }) => needs.includes("files")),
    mayKill: named.some(({ needs }) => needs.includes("processes")),
    ...(options.maelstrom === undefined ? {} : { maelstrom: options.maelstrom }),
    ...(root === undefined ? {} : { root }),
    flags: [
      ...["--partitions", String(options.partitions ?? workload.partitions ?? 1)],
      ...(options.tiering ? TIERING_FLAGS : []),
      ...(named.includes(REPLACE_MACHINE) ? REPLACEMENT_FLAGS : []),
    ],
  });
}

/** Returns the nemeses to run. `all` skips unsupported nemeses, but naming one is an error. */
function selectNemeses({ nemeses, faults }: RunOptions, system: System): readonly Nemesis[] {
  const all = findNemeses(nemeses, faults, system.declaredFaults);
  const { can, cannot } = partitionBySupport(all, system.abilities);
  const missing = cannot.find(({ name }) => nemeses.includes(name));
  if (missing !== undefined) throw explainUnavailable(missing, system);
  return can;
}

/** Starts the system, unless it lacks a feature that the workload needs. Returns the time taken. */
async function startSystem(log: RunLog, system: System, variant: WorkloadVariant): Promise<number> {
  const { workload: name } = log.options;
  const workload = findWorkload(name, variant);
  const lacking = missingFeatures(workload, [...system.features]).join(", ");
  if (lacking !== "") {
    throw new Error(`${system.name} lacks ${lacking}, which the workload ${name} requires`);
  }
  const { versions, workloads } = await describeCode(log.options);
  Object.assign(log.versions, await system.versions(), versions);
  log.provenance = workloads;
  const beganMs = performance.now();
  await system.start();
  return performance.now() - beganMs;
}

/** Reports the system's features to `onOffers`. Returns whether that chose another workload. */
async function offerFeatures(
  log: RunLog,
  system: System,
  onOffers: NonNullable<ProbeHooks["onOffers"]>,
  probes: ProbeHooks["probes"],
): Promise<boolean> {
  const { seed } = log.options;
  await probeApi(system, ["kv"], `${seed}-kv`);
  const { offers, undecided } = await detectCapabilities(system, String(seed), probes);
  const chosen = onOffers(system.features.has("steps") ? [...offers, "steps"] : offers, undecided);
  if (chosen) log.options = { ...log.options, workload: chosen.workload, rate: chosen.rate };
  return Boolean(chosen);
}

/**
 * Starts `system` and sets up its test. Returns undefined if the run is interrupted first.
 *
 * @param root the checkout that Pontoon runs from
 */
export async function prepare(
  log: RunLog,
  system: System,
  { onOffers, probes, isProbed = false }: ProbeHooks,
  root: string = ROOT,
): Promise<Prepared | undefined> {
  const { features } = system;
  const { seed, consistency } = log.options;
  const traits = findTraits(log.options.system);
  const variant = { consistency, isNative: features.has("steps") };
  const startMs = await startSystem(log, system, variant);
  if (log.interrupted()) return undefined;
  const nemeses = selectNemeses(log.options, system);
  if (chooseBySeed(seed).switchesPlacement) await system.membership?.switchLeaderPlacement?.();

  log.phase = "probing the API";
  const hasChosen = onOffers !== undefined && await offerFeatures(log, system, onOffers, probes);
  const probeExits = onOffers === undefined ? 0 : system.ends.length;
  if (onOffers !== undefined) await system.ready(READY_TIMEOUT_MS);
  const { options } = log;
  const workload = findWorkload(options.workload, variant);
  const needs = workload.needs
    .filter((need) => !(isProbed || hasChosen) || BASIC_FEATURES.includes(need));
  const usesKeyApi = !features.has("messages") && workload.needs.length > 0;
  const { tellsNew, repeats } = usesKeyApi
    ? await probeApi(system, needs, String(seed))
    : { tellsNew: true, repeats: false };
  const isSymmetric = features.has("messages") || traits.servesFromMajority ||
    system.nodes.length === 1;
  const probed = isSymmetric || !usesKeyApi ? [] : await probeSideBySide(system.nodes);
  const listServing = (calls = log.calls) => {
    if (isSymmetric) return system.nodes;
    const names = listWriters(calls, log.snapshot().faults, probed);
    return system.nodes.filter(({ name }) => names.includes(name));
  };

  log.choices = await describeChoices(system, options);
  const nodes = () => system.nodes;
  const coldData = options.tiering ? new ColdData(nodes, seededRandom(seed + 4)) : undefined;
  if (coldData !== undefined) {
    log.phase = "writing cold data";
    await coldData.fill(log.interrupted);
  }
  const siteClients = await Promise.all(
    (system.sites ?? []).map((site, i) =>
      SiteClients.connect(system, site, seededRandom(seed + 6 + i), pathToFileURL(root))
    ),
  );
  const edges = (options.edges ?? []).map((site, i) =>
    new EdgeLoad(
      system,
      new EdgeProxy(site, root),
      seededRandom(seed + 100 + i),
      workload.edgePrefixes,
    )
  );
  const settings = {
    keys: options.keys,
    promisesApplied: features.has("applied"),
    hasIdempotency: repeats && features.has("idempotency"),
    hasSdk: features.has("frontends"),
    hasClient: traits.source === "module" ||
      BUILT_IN_MODULES.some(({ name }) => name === system.name),
    leases: system.leases,
    routes: system.clientRoutes,
    edges: edges.map(({ endpoint }) => endpoint),
    tellsNew,
    negativeBalances: options.negativeBalances,
    maelstrom: options.maelstrom ?? DEFAULTS,
  };
  const observer = new LeaderObserver(system, log.now);
  log.begin(observer);
  const run = workload.start({
    ...settings,
    nodes,
    random: seededRandom(seed),
    now: log.now,
    interrupted: log.interrupted,
  });
  const readOnly = new Set<string>();
  const clients = new Clients(
    {
      nodes,
      concurrency: options.concurrency,
      rate: options.rate,
      habit: workload.opensClients && options.clients === "mixed" ? "stick" : options.clients,
      awaitsCalls: workload.opensClients,
      random: seededRandom(seed + 1),
      runId: `chaos-${seed}-${Date.now()}`,
      interrupted: log.interrupted,
      readOnly,
      leader: () => observer.leader,
      ...(system.askAs && { askAs: (process) => system.askAs!(process) }),
    },
    run,
    log.recorder,
  );
  const bypass = new BypassWatch(system, traits, workload.opensClients);
  let isClosed = false;
  const watched = observer.watch(() => isClosed);
  return {
    ...{ log, options, system, traits, nemeses, variant, workload, settings, run, clients },
    ...{ readOnly, bypass, listServing, usesKeyApi, probeExits, coldData, siteClients, edges },
    nodes: system.nodes.map(({ name }) => name),
    patience: new Patience(options, traits, startMs, log.faults),
    readReplicas: system.readReplicas?.length
      ? new ReadReplicaLoad(system, seededRandom(seed + 5))
      : undefined,
    async close() {
      isClosed = true;
      await run.close?.();
      await Promise.all([...siteClients, ...edges].map((load) => load.close()));
      await watched;
      await bypass.close();
    },
  };
}
