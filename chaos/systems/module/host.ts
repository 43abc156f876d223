// Entry point of the process that loads a user's module. A separate process resolves the module's
// imports with the user's own configuration, and keeps client libraries out of the runner.
//
// It must not import packages, because it runs without this repository's import map.

import type { DeclaredFault, NodeInfo, SystemModule } from "../../system_module.ts";
import { clientApi } from "./client_api.ts";
import { outlineFaults } from "./declarations.ts";
import { Interfaces } from "./interfaces.ts";
import { Readiness } from "./readiness.ts";

export type HostRequest =
  /** Writes what the module declares to the file `out`. */
  | { readonly do: "describe"; readonly out: string }
  /** Writes the command of each node to the file `out`. */
  | { readonly do: "commands"; readonly out: string; readonly nodes: readonly NodeInfo[] }
  /** Serves the key API for each node until stdin closes. */
  | {
    readonly do: "serve";
    readonly gateways: readonly Gateway[];
  };

interface Gateway {
  readonly listen: string;
  /** The node, at the addresses on which it listens. */
  readonly node: NodeInfo;
  /** The address at which clients reach the node, through the proxy if there is one. */
  readonly route: Pick<NodeInfo, "host" | "port">;
}

const READY_PATH = "/health/ready";

let lastError = "";

function logError(cause: unknown): void {
  const line = `error: ${cause instanceof Error ? cause.message : cause}`;
  if (line !== lastError) console.error(line);
  lastError = line;
}

function isListening({ host: hostname, port }: NodeInfo): Promise<boolean> {
  return Deno.connect({ hostname, port }).then((socket) => (socket.close(), true), () => false);
}

/** Serves `POST /fault/NAME/STEP`, by which the runner calls a step of a declared fault. */
async function performFaultStep(
  faults: Readonly<Record<string, DeclaredFault>>,
  path: string,
  node: NodeInfo,
): Promise<Response> {
  const [name, step] = path.split("/").slice(2) as [string, "inject" | "whileStopped" | "heal"];
  try {
    const result = await faults[name]![step]!(node);
    const isUsed = typeof result === "string" || result === false || Array.isArray(result);
    return Response.json(isUsed && step !== "heal" ? { result } : {});
  } catch (cause) {
    return Response.json({ error: cause instanceof Error ? cause.message : String(cause) });
  }
}

async function execute(url: string, request: HostRequest): Promise<void> {
  const loaded = await import(url);
  const system: SystemModule = loaded.default ?? loaded;
  for (const name of ["command", "connect"] as const) {
    if (typeof system[name] !== "function") {
      throw new Error(`its default export must have the function ${name}(node)`);
    }
  }
  if (request.do !== "serve") {
    const result = request.do === "describe"
      ? {
        ports: system.ports,
        interfaces: system.interfaces,
        advertisesAddresses: system.advertisesAddresses === true,
        faults: outlineFaults(system.faults),
      }
      : await Promise.all(request.nodes.map((node) => system.command(node)));
    return Deno.writeTextFileSync(request.out, JSON.stringify(result));
  }
  // Client libraries often raise connection errors outside any call.
  addEventListener("unhandledrejection", (event) => {
    event.preventDefault();
    logError(event.reason);
  });
  addEventListener("error", (event) => {
    event.preventDefault();
    logError(event.error);
  });
  const interfaces = new Interfaces(system.interfaces);
  let setup: Promise<unknown> | undefined = interfaces.has("setup") ? undefined : Promise.resolve();
  const connect = async (node: NodeInfo) => {
    await (setup ??= Promise.try(() => system.setup!(request.gateways[0]!.node)).catch((cause) => {
      setup = undefined;
      throw cause;
    }));
    return await system.connect(node);
  };
  const gateways = request.gateways.map((gateway) => ({
    ...gateway,
    api: clientApi(() => connect({ ...gateway.node, ...gateway.route }), logError, interfaces),
  }));
  const readiness = new Readiness(gateways.map(({ node, api }) => ({
    isListening: () => isListening(node),
    serves: async () => (await api(new Request(`http://gateway${READY_PATH}`))).ok,
  })));
  gateways.forEach(({ listen, node, route, api }, index) => {
    const [hostname, port] = listen.split(":") as [string, string];
    Deno.serve({ hostname, port: Number(port), onListen: () => {} }, async (request) => {
      const { pathname } = new URL(request.url);
      if (pathname.startsWith("/fault/")) return performFaultStep(system.faults!, pathname, node);
      // A user's workload connects clients of its own.
      if (pathname === "/module") return Response.json({ url, node: { ...node, ...route } });
      const response = await api(request);
      if (pathname !== READY_PATH) return response;
      return await readiness.isReady(index, response.ok) ? Response.json({}) : response;
    });
  });
  while (await Deno.stdin.read(new Uint8Array(64)) !== null);
}

try {
  await execute(Deno.args[0]!, JSON.parse(Deno.args[1]!));
  Deno.exit(0);
} catch (cause) {
  logError(cause);
  Deno.exit(1);
}
