// Implements the agent's operations. The node is a `ProgramProcess`, as on the runner's own machine.

import { Buffer } from "node:buffer";
import { mkdirSync, rmSync } from "node:fs";
import { dirname } from "node:path";
import { fileSizeBytes } from "../../scripts/support/logged_process.ts";
import { run } from "../../scripts/support/run.ts";
import { tryClaim } from "../base/claims.ts";
import { readRange } from "../disks/files.ts";
import type { Command } from "../systems/node_process.ts";
import { ProgramProcess } from "../systems/program/process.ts";
import { programFile } from "../systems/program/program_file.ts";
import { HostTable } from "./host_table.ts";
import { answerProbes, probePort } from "./port_probe.ts";
import {
  type FilterRules,
  type HostFacts,
  type NodeEvent,
  type Operations,
  RUN_FOLDER,
} from "./protocol.ts";

const LOG_INTERVAL_MS = 100;
const LOG_CHUNK_BYTES = 256 * 1024;
const RUN_TIMEOUT_MS = 15_000;

export class HostOperations implements Operations {
  readonly #folder: string;
  readonly #id: string;
  readonly #report: (event: NodeEvent) => void;
  readonly #table: HostTable;
  readonly #logFile: string;
  /** The claim on the host's address, which lasts until the agent exits. */
  #claim: unknown;
  #sentLogBytes = 0;
  #listeners: Deno.Listener[] = [];
  #node: ProgramProcess | undefined;

  /** @param id names the table, and marks the node's processes */
  constructor(folder: string, id: string, report: (event: NodeEvent) => void) {
    this.#folder = folder;
    this.#id = id;
    this.#report = report;
    this.#table = new HostTable(id);
    this.#logFile = `${folder}/${RUN_FOLDER}/node.log`;
    setInterval(() => this.#sendLog(), LOG_INTERVAL_MS);
  }

  async describe(): Promise<HostFacts> {
    const [, , address = "", port] = (Deno.env.get("SSH_CONNECTION") ?? "").split(" ");
    return {
      address,
      sshPort: Number(port),
      os: `${Deno.build.os} ${Deno.osRelease()} ${Deno.build.arch}`,
      filterObstacle: await this.#table.open(),
    };
  }

  write(path: string, data: string, mode: number, isFirst: boolean): void {
    this.makeFolder(dirname(path));
    // The later chunks of a read-only file need the permission to write.
    const options = { append: !isFirst, mode: mode | 0o200 };
    Deno.writeFileSync(`${this.#folder}/${path}`, Buffer.from(data, "base64"), options);
  }

  readText(path: string): string {
    return Deno.readTextFileSync(`${this.#folder}/${path}`);
  }

  makeFolder(path: string): void {
    mkdirSync(`${this.#folder}/${path}`, { recursive: true });
  }

  findProgram({ program, folder }: Command): void {
    programFile(program, folder ?? this.#folder);
  }

  run({ program, args }: Command): Promise<string> {
    return run(program, args, { signal: AbortSignal.timeout(RUN_TIMEOUT_MS) });
  }

  listen(address: string, ports: readonly number[], token: string): void {
    for (const listener of this.#listeners.splice(0)) listener.close();
    if (ports.length > 0 && (this.#claim ??= tryClaim(`host-${address}`)) === undefined) {
      throw new Error("another chaos run is using it: wait until that has ended");
    }
    for (const port of ports) {
      try {
        this.#listeners.push(answerProbes(address, port, token));
      } catch (cause) {
        throw new Error(`port ${port} is not free: ${(cause as Error).message}`);
      }
    }
  }

  probe(address: string, port: number, token: string): Promise<string> {
    return probePort(address, port, token);
  }

  start(command: Command): void {
    const node = this.#node ??= new ProgramProcess(this.#logFile, this.#id, () => {}, (code) => {
      this.#sendLog();
      this.#report({ kind: "exit", code, lastWords: node.lastWords });
    });
    node.start(command);
  }

  async kill(): Promise<void> {
    await this.#node?.kill();
  }

  async terminate(timeoutMs: number): Promise<number> {
    return await this.#node?.terminate(timeoutMs) ?? 0;
  }

  async pause(): Promise<void> {
    await this.#node?.pause();
  }

  resume(): void {
    this.#node?.resume();
  }

  filter(rules: FilterRules): Promise<void> {
    return this.#table.replaceRules(rules);
  }

  listCounters(): Promise<string> {
    return this.#table.listCounters();
  }

  async finish(): Promise<void> {
    this.listen("", [], "");
    const ends = await Promise.allSettled([this.kill(), this.#table.remove()]);
    this.#node?.close();
    this.#node = undefined;
    this.#sendLog();
    rmSync(`${this.#folder}/${RUN_FOLDER}`, { recursive: true, force: true });
    this.#sentLogBytes = 0;
    for (const end of ends) if (end.status === "rejected") throw end.reason;
  }

  /** Sends what the log has gained. `BoundedLog` limits its size, and so what can be in transit. */
  #sendLog(): void {
    while (this.#sentLogBytes < fileSizeBytes(this.#logFile)) {
      const bytes = readRange(this.#logFile, this.#sentLogBytes, LOG_CHUNK_BYTES);
      this.#sentLogBytes += bytes.length;
      this.#report({ kind: "log", data: Buffer.from(bytes).toString("base64") });
    }
  }
}
