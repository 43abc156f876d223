// Lets the simulator's checks read cold values, and watches how a node reads them.
//
// A check runs between two steps of a node, so it cannot wait for a fetch. Inside `inspect`, cold
// values come straight from the simulated disk, without the node's descriptors, counters or damage
// marks. A state hash therefore also proves that every value of the state is on the disk.

import type { HostedReplica } from "../../../../src/node/hosting/hosted_replica.ts";
import type { PinnedViews } from "../../../../src/node/serving/pinned_views.ts";
import {
  type ColdValue,
  type ColdValues,
  FILE_SPAN_BYTES,
  type FileUser,
} from "../../../../src/store/mod.ts";
import {
  entrySize,
  fileNumberAt,
  formatFilePath,
  formatFolder,
  verifyEntry,
} from "../../../../src/values/format.ts";
import type { ReplicaValues } from "../../../../src/values/mod.ts";
import { describeReplica, type Watched } from "../../checks/invariants/facts.ts";
import { Violation } from "../../checks/invariants/violation.ts";
import { ProcessEnded, type SimNode } from "../../world/sim_node.ts";

export type DataReplica = Extract<HostedReplica, { readonly kind: "data" }>;

/** The clones and loaders that keep a replica's files, each with the stack that created it. */
const FILE_USERS = new WeakMap<ReplicaValues, Map<FileUser, Error>>();

/** Functions that drop the views that a node has kept for snapshot scans. */
const VIEW_DROPS = new WeakMap<PinnedViews, (() => void)[]>();

/** The values that a replica has fetched for log entries since its process started. */
const APPLIED_VALUES = new WeakMap<ReplicaValues, Map<number, ColdValue>>();

let isInspecting = false;

/** Runs a synchronous check that may read the cold values of any watched replica. */
export function inspect<T>(check: () => T): T {
  const wasInspecting = isInspecting;
  isInspecting = true;
  try {
    return check();
  } finally {
    isInspecting = wasInspecting;
  }
}

export function valuePath({ partition, replicaId }: DataReplica, { address }: ColdValue): string {
  return formatFilePath(formatFolder(partition, replicaId), fileNumberAt(address));
}

/** Returns the cold indexes that have retained the replica's files and are not released. */
export function listFileUsers({ tier }: DataReplica): ReadonlyMap<FileUser, Error> {
  return FILE_USERS.get(tier.values) ?? new Map();
}

/** Returns the values that log entries have read, and that have been replaced or deleted since. */
export function listReplacedValues({ tier, machine }: DataReplica): ColdValue[] {
  return [...APPLIED_VALUES.get(tier.values)?.values() ?? []]
    .filter(({ key, revision }) =>
      inspect(() => machine.store.findValue(key, revision)) === undefined
    );
}

/** Drops a node's views of snapshot scans, which would take minutes to expire. */
export function dropViews({ process }: SimNode): void {
  const drops = process?.running && VIEW_DROPS.get(process.running.node.hosting.pinnedViews);
  process?.incarnation.run(() => drops?.splice(0).forEach((drop) => drop()));
}

function tapViews(views: PinnedViews): void {
  if (VIEW_DROPS.has(views)) return;
  const drops = VIEW_DROPS.getOrInsert(views, []);
  const keep = views.keep.bind(views);
  views.keep = (name, partition, ...rest) => {
    drops.push(() => views.drop(name, partition));
    return keep(name, partition, ...rest);
  };
}

/** Starts watching the value files of a new incarnation of a replica. */
export function tapValues(watched: Watched, hosted: DataReplica): void {
  const { node } = watched;
  const { values, machine } = hosted.tier;
  const { source } = values;
  const report = (invariant: string, message: string) => {
    const violation = new Violation(invariant, `${describeReplica(watched)}: ${message}`);
    watched.report(violation);
    return violation;
  };
  const isAlive = () => node.process?.number === watched.process;
  const findStored = (value: ColdValue) => {
    const path = valuePath(hosted, value);
    const bytes = source.readBuffered(value) ?? readUndamaged(node, path, value);
    if (bytes !== undefined) return bytes;
    // A process that is killed in a disk call runs on until its turn ends, without its unsynced data.
    if (!isAlive()) return new ProcessEnded(`${node.name} has ended`);
    return report("cold values are on disk", `${path} lacks ${JSON.stringify(value)}`);
  };
  const readStored = (value: ColdValue) => {
    const found = findStored(value);
    if (found instanceof Error) throw found;
    return found;
  };
  const valueOf = values.valueOf.bind(values);
  values.valueOf = (value) => isInspecting ? readStored(value) : valueOf(value);
  const readBlocking = source.readBlocking.bind(source);
  source.readBlocking = (value) => {
    report("no blocking read", captureStack(value.key).stack!);
    return readBlocking(value);
  };
  const load = source.load.bind(source);
  source.load = (wanted, priority, ...rest) => {
    if (priority !== "background") node.coldReads += wanted.length;
    if (priority === "apply") {
      const applied = APPLIED_VALUES.getOrInsert(values, new Map());
      for (const value of wanted) applied.set(value.address, value);
    }
    return load(wanted, priority, ...rest);
  };
  const users = new Map<FileUser, Error>();
  FILE_USERS.set(values, users);
  const retain = values.retain.bind(values);
  values.retain = (user) => {
    const release = retain(user);
    if (isInspecting) return release;
    users.set(user, new Error("a clone"));
    // A converted image keeps its files without an index of their values.
    const isClone = user.liveBytes.size > 0 && "values" in user;
    return () => {
      // A clone's files must last until now, whether or not anything has read them.
      if (users.delete(user) && isClone && isAlive()) {
        for (const value of (user as ColdValues).values("")) findStored(value);
      }
      release();
    };
  };
  const { pinnedViews, tiering } = node.process!.running!.node.hosting;
  tapViews(pinnedViews);
  // Recovery has run without these taps.
  if (tiering.valueStore.stats().blockingReads > 0) report("no blocking read", "during recovery");
  for (const value of machine.store.cold!.values("")) readStored(value);
}

/** Reads a value from its file as it was before any injected damage. */
function readUndamaged(node: SimNode, path: string, value: ColdValue): Uint8Array | undefined {
  const offset = value.address % FILE_SPAN_BYTES;
  for (const original of node.undamagedFiles.get(path) ?? []) {
    const bytes = verifyEntry(original, offset, value);
    if (bytes !== undefined) return bytes;
  }
  if (!node.disk.exists(path)) return undefined;
  const entry = new Uint8Array(entrySize(value));
  return verifyEntry(entry.subarray(0, node.disk.open(path).readSync(entry, offset)), 0, value);
}

/** Returns an error whose stack reaches from the store to the request handler. */
function captureStack(message: string): Error {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 30;
  const error = new Error(message);
  Error.stackTraceLimit = stackTraceLimit;
  return error;
}
