// Runs `client_load.mjs` in a child process, to load a cluster through the packaged SDK or ioredis
// on Node or Deno.

import { buildClient } from "../../build_client.ts";
import { run } from "../../support/run.ts";

export const RUNTIMES = ["node", "deno"] as const;
export type Runtime = typeof RUNTIMES[number];

export interface ClientLoad {
  readonly runtime: Runtime;
  readonly kind: "sdk" | "ioredis";
  readonly operation: "get" | "set";
  readonly inFlight: number;
  readonly seconds: number;
  /** Server address as host:port. */
  readonly address: string;
  /** Process IDs of the cluster's nodes. */
  readonly pids: readonly number[];
}

export interface ClientResult {
  readonly perSecond: number;
  /** CPU time per call in the client. `nodesUs` is the total across all nodes. */
  readonly clientUs: number;
  readonly nodesUs: number;
  readonly p99Ms: number;
}

export class ClientLoader implements Disposable {
  readonly #folder: string;

  private constructor(folder: string) {
    this.#folder = folder;
  }

  /**
   * Builds the SDK package in a temporary folder, and installs ioredis there if `withRedis` is set.
   */
  static async prepare(withRedis: boolean): Promise<ClientLoader> {
    const folder = Deno.makeTempDirSync({ prefix: "pontoon-load-" });
    await buildClient(`${folder}/pontoon-client`);
    Deno.copyFileSync(new URL("client_load.mjs", import.meta.url), `${folder}/load.mjs`);
    Deno.writeTextFileSync(`${folder}/package.json`, '{"type":"module"}');
    const install = ["install", "--no-audit", "--no-fund", "ioredis@6.2.0"];
    if (withRedis) await run("npm", install, { cwd: folder });
    return new ClientLoader(folder);
  }

  async load(load: ClientLoad): Promise<ClientResult> {
    const { runtime, kind, operation, inFlight, seconds, address, pids } = load;
    const module = kind === "sdk" ? "./pontoon-client/mod.js" : "ioredis";
    const numbers = [inFlight, seconds].map(String);
    const args = ["load.mjs", kind, operation, ...numbers, address, module, pids.join()];
    const cwd = this.#folder;
    const text = runtime === "node"
      ? await run("node", args, { cwd })
      : await run(Deno.execPath(), ["run", "--quiet", "-A", ...args], { cwd });
    return JSON.parse(text.trim().split("\n").at(-1)!);
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.#folder, { recursive: true });
  }
}
