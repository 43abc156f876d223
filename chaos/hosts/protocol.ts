// The protocol between the runner and the agent on a host: JSON lines over the standard streams of
// one SSH session. Commands and paths travel only in these messages, so no shell ever parses them.

import type { Command } from "../systems/node_process.ts";

/** Start of each line that a host sends. A login script may print other lines. */
export const LINE_PREFIX = "pontoon-chaos ";

/** Interval at which each side sends an empty message, to show that it is alive. */
export const HEARTBEAT_MS = 1000;
/**
 * Numbers of heartbeats that each side may miss. The runner gives up first, so that it never takes a
 * node that its host has stopped for a node that has failed.
 */
export const MISSED_HEARTBEATS_MAX = { runner: 10, agent: 15 } as const;

/** What a host reports about itself. */
export interface HostFacts {
  /** The address and port at which the host accepted the SSH connection. */
  readonly address: string;
  readonly sshPort: number;
  readonly os: string;
  /** The reason why the host cannot filter packets, if it cannot. */
  readonly filterObstacle?: string | undefined;
}

/** The contents of a host's nftables table. */
export interface FilterRules {
  readonly counters: readonly string[];
  /** Ports whose traffic is never dropped. */
  readonly sshPorts: readonly number[];
  /** Rules for incoming packets. */
  readonly rules: readonly string[];
}

/** The operations of an agent. Paths are relative to its folder. A host runs one node at a time. */
export interface Operations {
  describe(): Promise<HostFacts>;
  /** Appends base64 data to a file, which `isFirst` creates or empties. */
  write(path: string, data: string, mode: number, isFirst: boolean): void;
  readText(path: string): string;
  makeFolder(path: string): void;
  /** Throws if the command's program is not installed. */
  findProgram(command: Command): void;
  /** Runs a command to completion, and returns its output. */
  run(command: Command): Promise<string>;
  /** Answers probes on `ports` with `token`, in place of any earlier ports. */
  listen(address: string, ports: readonly number[], token: string): void;
  /** Probes another host, and returns the source address that it saw. */
  probe(address: string, port: number, token: string): Promise<string>;
  start(command: Command): void;
  kill(): Promise<void>;
  terminate(timeoutMs: number): Promise<number>;
  pause(): Promise<void>;
  resume(): void;
  filter(rules: FilterRules): Promise<void>;
  /** Returns the output of `nft --json list counters`. */
  listCounters(): Promise<string>;
  /** Ends a run: stops the node, sends the rest of its log, and removes the table and the data. */
  finish(): Promise<void>;
}

export interface Request {
  readonly id: number;
  readonly operation: keyof Operations;
  readonly args: readonly unknown[];
}

/** What an agent reports unasked about its node. */
export type NodeEvent =
  /** The next bytes of the log, in base64. */
  | { readonly kind: "log"; readonly data: string }
  /** An exit that the runner did not ask for. */
  | { readonly kind: "exit"; readonly code: number; readonly lastWords: string };

export type AgentMessage =
  | NodeEvent
  | { readonly kind: "heartbeat" }
  | {
    readonly kind: "response";
    readonly id: number;
    readonly result?: unknown;
    readonly error?: string;
  };

/** The folder that holds a run's data directory and log, within the agent's folder. */
export const RUN_FOLDER = "run";
