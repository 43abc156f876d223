// Creates, locks and (with `--fresh`) empties the data directory of a local cluster. A marker file
// identifies the directory, and a non-empty directory without the marker is never modified.

import { join } from "node:path";
import { makePrivateDirectory } from "../../src/platform/private_files.ts";
import { CONTROL_FILE } from "./control_server.ts";
import { ClusterError, type ClusterOptions, HOST } from "./options.ts";
import { planRoster, type Roster } from "./roster.ts";

/**
 * Marker file that identifies a directory created by `deno task cluster`. It also serves as the
 * lock.
 */
export const MARKER_FILE = ".pontoon-cluster";
const MARKER_FORMAT = "pontoon-cluster";
const MARKER_VERSION = 1;
/** Lock file that a running node holds in its own data directory. */
const NODE_LOCK_FILE = "LOCK";

interface Marker {
  readonly format: typeof MARKER_FORMAT;
  readonly version: number;
  /** Number of nodes. Starting fewer might not form a quorum. */
  readonly nodes: number;
  /** HTTP port of n1, from which the other ports are derived. */
  readonly port: number;
  /** Numbers of the current nodes. Default: 1 to `nodes`. */
  readonly numbers?: readonly number[];
  /** Highest node number ever assigned. Numbers are never reused. */
  readonly highest?: number;
  /** Number of initial nodes. Nodes with higher numbers joined later. */
  readonly first?: number;
  readonly readReplicas?: readonly number[];
  readonly sites?: Roster["sites"];
}

/** Exclusive lock on a data directory. It is held until {@linkcode release} or process exit. */
export interface DataDirClaim {
  /** Whether data from an earlier run was found and retained. */
  readonly existing: boolean;
  readonly roster: Roster;
  /** Saves a roster and the port durably. */
  note(roster: Roster): void;
  release(): void;
}

function isAbsent(cause: unknown): boolean {
  return cause instanceof Deno.errors.NotFound;
}

function readMarker(file: Deno.FsFile, path: string): Marker | undefined {
  const bytes = new Uint8Array(4096);
  const length = file.readSync(bytes) ?? 0;
  // An empty marker is either new or left by a crash before it was written.
  if (length === 0) return undefined;
  let marker: Partial<Marker> | null;
  try {
    marker = JSON.parse(new TextDecoder().decode(bytes.subarray(0, length)));
  } catch {
    marker = null;
  }
  if (marker?.format === MARKER_FORMAT && marker.version !== MARKER_VERSION) {
    throw new ClusterError(
      `Cannot use ${path}: its format is version ${marker.version}, but only version ${MARKER_VERSION} is supported`,
    );
  }
  const { format, nodes, port } = marker ?? {};
  if (format !== MARKER_FORMAT || typeof nodes !== "number" || typeof port !== "number") {
    throw new ClusterError(`Cannot use ${path}: it is not a cluster's marker file`);
  }
  return marker as Marker;
}

function rosterOf(marker: Marker): Roster {
  const { nodes } = marker;
  return {
    numbers: marker.numbers ?? Array.from({ length: nodes }, (_, index) => index + 1),
    highest: marker.highest ?? nodes,
    first: marker.first ?? nodes,
    ...marker.readReplicas && { readReplicas: marker.readReplicas },
    ...marker.sites && { sites: marker.sites },
  };
}

function writeMarker(file: Deno.FsFile, roster: Roster, port: number): void {
  const marker: Marker = {
    format: MARKER_FORMAT,
    version: MARKER_VERSION,
    nodes: roster.numbers.length,
    port,
    ...roster,
  };
  const text = `${JSON.stringify(marker)}\n`;
  file.seekSync(0, Deno.SeekMode.Start);
  file.truncateSync(0);
  file.writeSync(new TextEncoder().encode(text));
  file.syncSync();
}

/** Returns the directory's entry names, or undefined if it does not exist. */
function entryNames(dataDir: string): string[] | undefined {
  try {
    return [...Deno.readDirSync(dataDir)].map((entry) => entry.name);
  } catch (cause) {
    if (isAbsent(cause)) return undefined;
    if (cause instanceof Deno.errors.NotADirectory) {
      throw new ClusterError(`Cannot use ${dataDir} as data directory: it is a file`);
    }
    throw cause;
  }
}

/**
 * Throws if the cluster would move to ports that overlap its old ones. A node cannot take an address
 * that the cluster map still gives to another member.
 */
function assertMovable(marker: Marker, { dataDir, port }: ClusterOptions): void {
  const { highest } = rosterOf(marker);
  if (port === marker.port || Math.abs(port - marker.port) >= highest) return;
  throw new ClusterError(
    `Cannot move the cluster in ${dataDir} from port ${marker.port} to ${port}: its nodes would ` +
      `take each other's ports; use --port ${marker.port}, or one at least ${highest} away from it`,
  );
}

/** Throws if a node's lock is held. A node that outlived its runner may still be shutting down. */
function assertNoNodeRuns(dataDir: string, names: readonly string[]): void {
  for (const name of names) {
    const path = join(dataDir, name, NODE_LOCK_FILE);
    let file: Deno.FsFile;
    try {
      file = Deno.openSync(path, { write: true });
    } catch (cause) {
      if (isAbsent(cause) || cause instanceof Deno.errors.NotADirectory) continue;
      throw cause;
    }
    const free = file.tryLockSync(true);
    file.close();
    if (!free) {
      throw new ClusterError(
        `data directory ${join(dataDir, name)} is locked by another node`,
      );
    }
  }
}

function openAndLock(dataDir: string): Deno.FsFile {
  const file = Deno.openSync(join(dataDir, MARKER_FILE), { create: true, read: true, write: true });
  if (file.tryLockSync(true)) return file;
  let address = "";
  try {
    const marker = readMarker(file, MARKER_FILE);
    if (marker) address = ` at http://${HOST}:${marker.port + rosterOf(marker).numbers[0] - 1}`;
  } catch {
    // The marker is being rewritten, or the system does not let others read a locked file.
  }
  file.close();
  throw new ClusterError(
    `data directory ${dataDir} is locked by another cluster, which is running${address}; ` +
      "use that one, stop it, or start a second with another --data and --port",
  );
}

function claim(options: ClusterOptions): DataDirClaim {
  const { dataDir, fresh } = options;
  const names = entryNames(dataDir);
  if (names !== undefined && names.length > 0 && !names.includes(MARKER_FILE)) {
    throw new ClusterError(
      `Cannot ${fresh ? "delete" : "use"} ${dataDir}: it contains files but no ${MARKER_FILE}, ` +
        "so it is not a cluster's data directory",
    );
  }
  makePrivateDirectory(dataDir);
  const file = openAndLock(dataDir);
  try {
    const marker = readMarker(file, join(dataDir, MARKER_FILE));
    const content = (names ?? []).filter((name) =>
      name !== MARKER_FILE && !name.startsWith(CONTROL_FILE)
    );
    assertNoNodeRuns(dataDir, content);
    const existing = !fresh && content.length > 0;
    const present = existing && marker !== undefined ? rosterOf(marker) : undefined;
    const roster = planRoster(present, options);
    if (fresh) {
      // Keep the marker, so that the directory is still recognized after a crash during deletion.
      for (const name of content) Deno.removeSync(join(dataDir, name), { recursive: true });
    } else if (marker !== undefined && content.length > 0) {
      assertMovable(marker, options);
    }
    const note = (next: Roster) => writeMarker(file, next, options.port);
    // An existing cluster keeps its port until the caller has found the new ports free.
    writeMarker(file, roster, present === undefined ? options.port : marker!.port);
    return { existing, roster, note, release: () => file.close() };
  } catch (cause) {
    file.close();
    throw cause;
  }
}

/**
 * Creates the directory if necessary and locks it. With `fresh`, deletes its contents.
 *
 * @throws ClusterError if the directory is foreign, is in use, or has a cluster that does not fit
 * the flags.
 */
export function claimDataDir(options: ClusterOptions): DataDirClaim {
  try {
    return claim(options);
  } catch (cause) {
    if (cause instanceof ClusterError) throw cause;
    const message = cause instanceof Error ? cause.message : String(cause);
    throw new ClusterError(`Cannot use ${options.dataDir} as data directory: ${message}`);
  }
}
