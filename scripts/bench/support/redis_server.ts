// Starts a Redis server for comparison.

import { freePorts } from "../../support/ports.ts";
import { run } from "../../support/run.ts";
import { Background } from "./programs.ts";

/** A single Redis server that is killed on disposal. */
export class RedisServer implements AsyncDisposable {
  readonly port: number;
  readonly #program: Background;
  readonly #dir = Deno.makeTempDirSync({ prefix: "pontoon-redis-" });

  constructor(appendfsync: string) {
    [this.port] = freePorts(1);
    this.#program = new Background("redis-server", [
      ...["--port", String(this.port), "--bind", "127.0.0.1", "--dir", this.#dir, "--save", ""],
      ...["--appendonly", "yes", "--appendfsync", appendfsync],
    ]);
  }

  get pid(): number {
    return this.#program.pid;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#program[Symbol.asyncDispose]();
    Deno.removeSync(this.#dir, { recursive: true });
  }
}

/** Returns whether `redis-cli` can run a SET against the port. */
export function acceptsCommands(port: number): Promise<boolean> {
  return run("redis-cli", ["-p", String(port), "SET", "bench", "1"]).then(() => true, () => false);
}
