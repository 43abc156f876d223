// Control API through which `cluster:add` and `cluster:remove` reach a running `deno task cluster`.
// The server listens on loopback, and its port and bearer token are stored in a file that only the
// owner can read. It only starts and stops processes; the caller talks to the nodes about
// membership.

import { join } from "node:path";
import { requestLocal } from "./local_http.ts";
import { ClusterError, type NodeSpec } from "./options.ts";

/**
 * Name of the file with the port and token. It exists in the cluster directory while the runner is
 * up.
 */
export const CONTROL_FILE = ".pontoon-control.json";
/** Request timeout, long enough for a graceful node shutdown. */
const CONTROL_TIMEOUT_MS = 15_000;

/** Operations that the runner exposes. */
export interface ClusterControl {
  nodes(): readonly NodeSpec[];
  /**
   * Starts an additional node.
   *
   * @throws ClusterError if the cluster is full or stopping, or a port is in use.
   */
  add(): NodeSpec;
  /** Stops a node and removes it from the roster. Returns false if there is no such node. */
  remove(name: string): Promise<boolean>;
}

interface ControlFile {
  readonly port: number;
  readonly token: string;
}

function controlPath(dataDir: string): string {
  return join(dataDir, CONTROL_FILE);
}

async function handleRequest(control: ClusterControl, request: Request): Promise<Response> {
  const { pathname } = new URL(request.url);
  const [, collection, name] = pathname.split("/");
  if (collection !== "nodes") return new Response("not found", { status: 404 });
  switch (request.method) {
    case "GET":
      return Response.json(control.nodes());
    case "POST":
      return Response.json(control.add());
    case "DELETE": {
      const gone = await control.remove(decodeURIComponent(name ?? ""));
      return gone ? Response.json({}) : new Response(`unknown node ${name}`, { status: 404 });
    }
    default:
      return new Response("GET, POST or DELETE", { status: 405 });
  }
}

/** Serves `control` and returns a function that stops the server. */
export function serveControl(dataDir: string, control: ClusterControl): () => Promise<void> {
  const token = crypto.randomUUID();
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, (request) => {
    if (request.headers.get("authorization") !== `Bearer ${token}`) {
      return new Response("invalid control token", { status: 403 });
    }
    return handleRequest(control, request).catch((cause) =>
      new Response(cause instanceof Error ? cause.message : String(cause), { status: 409 })
    );
  });
  const file: ControlFile = { port: server.addr.port, token };
  const path = controlPath(dataDir);
  // Write and rename, so that readers never see a partial file.
  Deno.writeTextFileSync(`${path}.tmp`, JSON.stringify(file), { mode: 0o600 });
  Deno.renameSync(`${path}.tmp`, path);
  return async () => {
    try {
      Deno.removeSync(path);
    } catch {
      // The file was already removed.
    }
    await server.shutdown();
  };
}

/** Client for the control API of the cluster in a data directory. */
export class RemoteControl {
  readonly #dataDir: string;
  readonly #file: ControlFile;

  /**
   * Reads the control file.
   *
   * @throws ClusterError if no cluster is running in `dataDir`.
   */
  constructor(dataDir: string) {
    this.#dataDir = dataDir;
    try {
      this.#file = JSON.parse(Deno.readTextFileSync(controlPath(dataDir)));
    } catch {
      throw this.#absent();
    }
  }

  #absent(): ClusterError {
    return new ClusterError(
      `no cluster is running in ${this.#dataDir}: start one with deno task cluster, or pass its --data`,
    );
  }

  nodes(): Promise<NodeSpec[]> {
    return this.#call("GET", "");
  }

  add(): Promise<NodeSpec> {
    return this.#call("POST", "");
  }

  async remove(name: string): Promise<void> {
    await this.#call("DELETE", `/${encodeURIComponent(name)}`);
  }

  async #call<Result>(method: string, path: string): Promise<Result> {
    const { port, token } = this.#file;
    const request = {
      method,
      headers: { authorization: `Bearer ${token}` },
      timeoutMs: CONTROL_TIMEOUT_MS,
    };
    const { status, body } = await requestLocal(`127.0.0.1:${port}`, `/nodes${path}`, request)
      .catch(() => {
        throw this.#absent();
      });
    if (status !== 200) throw new ClusterError(body);
    return JSON.parse(body);
  }
}
