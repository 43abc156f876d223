// Runs one node as a child process in a separate session, so that a terminal's Ctrl-C does not
// reach it. Its standard input is a lifeline: the node exits when the runner dies for any reason.
// Its output goes directly to a log file, so a paused runner cannot block it.

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import { totalmem } from "node:os";
import { fileURLToPath } from "node:url";
import { MEMORY_MAX_BYTES_MIN, MEMORY_SHARE_DEFAULT } from "../../src/base/limits.ts";
import { NODE_V8_FLAGS } from "../support/node_flags.ts";
import { nodeScript } from "../support/node_script.ts";
import { type ClusterOptions, initialList, type NodeSpec } from "./options.ts";

const CONFIG = fileURLToPath(new URL("../../deno.json", import.meta.url));
/** Size above which a log is rotated to `node.log.1` at startup. */
const LOG_SIZE_BYTES_MAX = 16 * 1024 * 1024;
/** Size of the log tail that is searched for the reason for an exit. */
const LOG_TAIL_BYTES = 64 * 1024;

/** Settings shared by all nodes of a cluster. */
export type ClusterShape =
  & Pick<ClusterOptions, "nodes" | "partitions">
  & Partial<Pick<ClusterOptions, "nodeOptions">>;

/** Exit code or terminating signal of a process. */
export interface NodeEnd {
  readonly code: number | null;
  readonly signal: string | null;
}

/**
 * Returns the `deno` arguments for a node. Its permissions cover only its data directory and its
 * own host.
 */
export function nodeArguments(spec: NodeSpec, cluster: ClusterShape): string[] {
  // Deno 2.9.6 cannot escape a comma in a permission list, so such a directory becomes the cwd.
  const directory = spec.dataDir.includes(",") ? "." : spec.dataDir;
  const host = spec.http.slice(0, spec.http.lastIndexOf(":"));
  return [
    "run",
    "--quiet",
    "--no-prompt",
    `--config=${CONFIG}`,
    `--allow-read=${directory}`,
    `--allow-write=${directory}`,
    `--allow-net=${host}`,
    "--allow-sys=statfs",
    NODE_V8_FLAGS,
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
  if (spec.joins) {
    const others = cluster.nodes.filter((node) => node.name !== name).map((node) => node.peer);
    // The only remaining node has no peers to join, and already has its state.
    return others.length === 0 ? own : [...own, "--join", others.join(",")];
  }
  const first = cluster.nodes.filter((node) => !node.joins);
  return [...own, "--initial", initialList(first), "--partitions", String(cluster.partitions)];
}

function sizeBytes(path: string): number {
  try {
    return Deno.statSync(path).size;
  } catch {
    return 0;
  }
}

export class NodeProcess {
  readonly spec: NodeSpec;
  /** Resolves when the process has exited. */
  readonly ended: Promise<NodeEnd>;
  #end: NodeEnd | undefined;
  #killedFor: string | undefined;
  readonly #child: ChildProcess;
  readonly #logStartBytes: number;

  /** Starts the node. A failure to spawn is reported through {@linkcode ended}. */
  constructor(spec: NodeSpec, cluster: ClusterShape) {
    this.spec = spec;
    Deno.mkdirSync(spec.dataDir, { recursive: true });
    if (sizeBytes(spec.logPath) > LOG_SIZE_BYTES_MAX) {
      Deno.renameSync(spec.logPath, `${spec.logPath}.1`);
    }
    this.#logStartBytes = sizeBytes(spec.logPath);
    const log = openSync(spec.logPath, "a");
    this.#child = spawn(Deno.execPath(), nodeArguments(spec, cluster), {
      cwd: spec.dataDir.includes(",") ? spec.dataDir : undefined,
      detached: true,
      env: { ...Deno.env.toObject(), NO_COLOR: "1" },
      stdio: ["pipe", log, log],
    });
    closeSync(log);
    // Closing the lifeline of an exited process may raise a broken-pipe error.
    this.#child.stdin?.on("error", () => {});
    this.ended = new Promise((resolve) => {
      const settle = (end: NodeEnd) => resolve(this.#end ??= end);
      this.#child.on("exit", (code, signal) => settle({ code, signal }));
      this.#child.on("error", () => settle({ code: null, signal: null }));
    });
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** Exit status, or undefined while the process is running. */
  get end(): NodeEnd | undefined {
    return this.#end;
  }

  /**
   * Requests a graceful stop: the node transfers leadership, finishes requests in flight and syncs.
   */
  stop(): void {
    if (this.#end !== undefined) return;
    this.#child.kill("SIGTERM");
    this.#child.stdin?.end();
  }

  /** Kills the process. If `reason` is given, it is reported instead of the reason in the log. */
  kill(reason?: string): void {
    if (this.#end !== undefined) return;
    this.#killedFor = reason;
    this.#child.kill("SIGKILL");
  }

  /** Returns a one-line reason for the exit, preferably from this run's log. */
  reason(): string {
    if (this.#killedFor !== undefined) return this.#killedFor;
    const said = lastLogLines(this.#logTail());
    if (said !== undefined) return said;
    const { code, signal } = this.#end ?? { code: null, signal: null };
    if (signal !== null) return `killed by ${signal}`;
    return code === null ? "it could not be started" : `exit code ${code}`;
  }

  #logTail(): string {
    try {
      using file = Deno.openSync(this.spec.logPath, { read: true });
      const size = file.statSync().size;
      const from = Math.max(this.#logStartBytes, size - LOG_TAIL_BYTES);
      file.seekSync(from, Deno.SeekMode.Start);
      const bytes = new Uint8Array(Math.max(0, size - from));
      let length = 0;
      while (length < bytes.length) {
        const read = file.readSync(bytes.subarray(length));
        if (read === null) break;
        length += read;
      }
      return new TextDecoder().decode(bytes.subarray(0, length));
    } catch {
      return "";
    }
  }
}

/**
 * Extracts the reason for a node's exit from its log: the last fatal message, error-level JSON line
 * or uncaught Deno error.
 *
 * @returns Undefined if the log has no such line.
 */
export function lastLogLines(log: string): string | undefined {
  for (const line of log.split("\n").reverse()) {
    if (line.startsWith("pontoon: ")) return line.slice("pontoon: ".length);
    if (line.startsWith("error")) return line;
    if (!line.startsWith("{")) continue;
    try {
      const { level, message, error } = JSON.parse(line);
      if (level !== "error") continue;
      return typeof error === "string" ? `${message}: ${error.split("\n")[0]}` : String(message);
    } catch {
      // Skip a truncated line.
    }
  }
  return undefined;
}
