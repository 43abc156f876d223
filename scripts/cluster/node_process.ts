// Builds the command line of a node of the local cluster, and runs it. The node gets a separate
// session, so that a terminal's Ctrl-C does not reach it.

import { totalmem } from "node:os";
import { MEMORY_MAX_BYTES_MIN, MEMORY_SHARE_DEFAULT } from "../../src/base/limits.ts";
import { keepKnownV8Flags } from "../../src/local/v8_flags.ts";
import { makePrivateDirectory } from "../../src/platform/private_files.ts";
import { checkoutFlags } from "../support/lock_file.ts";
import { fileSizeBytes, LoggedProcess } from "../support/logged_process.ts";
import { NODE_V8_FLAGS } from "../support/node_flags.ts";
import { nodeScript } from "../support/node_script.ts";
import { listFlagFiles } from "./forwarded_flags.ts";
import { type ClusterOptions, initialList, type NodeSpec } from "./options.ts";

/** Size above which a log is rotated to `node.log.1` at startup. */
const LOG_SIZE_BYTES_MAX = 16 * 1024 * 1024;

let v8Flags: string | undefined;

/** Settings shared by all nodes of a cluster. */
export type ClusterShape =
  & Pick<ClusterOptions, "nodes" | "partitions">
  & Partial<Pick<ClusterOptions, "nodeOptions">>;

/**
 * Returns the `deno` arguments for a node. Its permissions cover only its data directory, the
 * files that its flags name, and its own host.
 */
export function nodeArguments(spec: NodeSpec, cluster: ClusterShape): string[] {
  // Deno cannot escape a comma in a permission list, so such a directory becomes the cwd.
  const directory = spec.dataDir.includes(",") ? "." : spec.dataDir;
  const host = spec.http.slice(0, spec.http.lastIndexOf(":"));
  return [
    "run",
    "--quiet",
    "--no-prompt",
    ...checkoutFlags(),
    `--allow-read=${[directory, ...listFlagFiles(cluster.nodeOptions ?? [])].join()}`,
    `--allow-write=${directory}`,
    `--allow-net=${host}`,
    "--allow-sys=osUptime,statfs",
    v8Flags ??= keepKnownV8Flags(NODE_V8_FLAGS),
    nodeScript("src/main.ts"),
    ...nodeFlags(spec, cluster),
    "--lifeline",
    "stdin",
  ];
}

/** Divides the default memory limit among the nodes, unless `--memory-max` was given. */
function memoryOptions({ nodes, nodeOptions = [] }: ClusterShape): string[] {
  if (nodeOptions.includes("--memory-max")) return [];
  const bytes = Math.floor(totalmem() * MEMORY_SHARE_DEFAULT / nodes.length);
  return ["--memory-max", `${Math.max(MEMORY_MAX_BYTES_MIN, bytes)}`];
}

/** Returns the node's flags in the form that `deno task node` accepts. */
export function nodeFlags(spec: NodeSpec, cluster: ClusterShape): string[] {
  const { name, dataDir, http, peer, redis } = spec;
  const own = [
    ...cluster.nodeOptions ?? [],
    ...spec.siteFlags ?? [],
    ...memoryOptions(cluster),
    "--name",
    name,
    "--data",
    dataDir,
    "--http",
    http,
    "--peer",
    peer,
  ];
  if (redis !== undefined) own.push("--redis", redis.plain, "--redis-cluster", redis.cluster);
  if (spec.role !== undefined) own.push("--role", spec.role);
  if (spec.joins) {
    const others = cluster.nodes.filter((node) => node.name !== name).map((node) => node.peer);
    // The only remaining node has no peers to join, and already has its state.
    return others.length === 0 ? own : [...own, "--join", others.join(",")];
  }
  const first = cluster.nodes.filter((node) => !node.joins);
  return [...own, "--initial", initialList(first), "--partitions", String(cluster.partitions)];
}

export class NodeProcess extends LoggedProcess {
  #killedFor: string | undefined;

  /** Starts the node. A failure to spawn is reported through `status`. */
  constructor(readonly spec: NodeSpec, cluster: ClusterShape) {
    makePrivateDirectory(spec.dataDir);
    if (fileSizeBytes(spec.logPath) > LOG_SIZE_BYTES_MAX) {
      Deno.renameSync(spec.logPath, `${spec.logPath}.1`);
    }
    const folder = spec.dataDir.includes(",") ? spec.dataDir : undefined;
    const command = { program: Deno.execPath(), args: nodeArguments(spec, cluster), folder };
    super(command, spec.logPath, { hasOwnSession: true });
  }

  /**
   * Requests a graceful stop: the node transfers leadership, finishes requests in flight and syncs.
   */
  stop(): void {
    this.closeLifeline();
    // On Windows, every signal ends a process at once.
    if (Deno.build.os === "windows") return;
    this.kill("SIGTERM");
    // A paused node handles the signal only once it runs again.
    this.kill("SIGCONT");
  }

  /** Kills the process. If `reason` is given, it is reported instead of the reason in the log. */
  abort(reason?: string): void {
    if (this.exit !== undefined) return;
    this.#killedFor = reason;
    this.kill("SIGKILL");
  }

  /** Returns a one-line reason for the exit, preferably from this run's log. */
  reason(): string {
    const logged = this.#killedFor ?? this.readLastError();
    if (logged !== undefined) return logged;
    const { code, signal } = this.exit ?? { code: null, signal: null };
    if (signal !== null) return `killed by ${signal}`;
    return code === null ? "it could not be started" : `exit code ${code}`;
  }
}
