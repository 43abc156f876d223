// Runs a real Redis server, against which the model and the transcripts are checked.

import { freePorts } from "../../../../../scripts/support/ports.ts";
import { DenoNetwork } from "../../../../../src/platform/deno/mod.ts";
import { TestClient } from "../../../../redis/client.ts";

export interface RealServer extends AsyncDisposable {
  connect(): Promise<TestClient>;
}

export function startRealServer(): RealServer {
  const [port] = freePorts(1);
  const args = ["--port", String(port), "--bind", "127.0.0.1", "--save", ""];
  const server = new Deno.Command("redis-server", { args, stdout: "null" }).spawn();
  return {
    async connect() {
      for (;;) {
        try {
          return new TestClient(await new DenoNetwork().dial(`127.0.0.1:${port}`, 1000));
        } catch {
          await new Promise((resolve) => setTimeout(resolve, 20));
        }
      }
    },
    async [Symbol.asyncDispose]() {
      server.kill();
      await server.status;
    },
  };
}
