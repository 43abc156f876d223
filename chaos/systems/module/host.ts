// Entry point of the process that loads a user's module. A separate process resolves the module's
// imports with the user's own configuration, and keeps client libraries out of the runner.
//
// It must not import packages, because it runs without this repository's import map.

import { importUserModule } from "../../base/user_import.ts";
import {
  connectDirectly,
  rerouteConnections,
  rerouteRequest,
  type Routes,
} from "../../links/reroute.ts";
import type { DeclaredFault, NodeInfo, SystemModule } from "../../system_module.ts";
import { clientApi } from "./client_api.ts";
import { outlineFaults } from "./declarations.ts";
import { Interfaces } from "./interfaces.ts";
import { Readiness } from "./readiness.ts";

export type HostRequest =
  /** Writes what the module declares to the file `out`. */
  | { readonly do: "describe"; readonly out: string }
  /** Writes the commands of each node to the file `out`. */
  | { readonly do: "commands"; readonly out: string; readonly nodes: readonly NodeInfo[] }
  /** Serves the key API for each node until stdin closes. */
  | {
    readonly do: "serve";
    readonly gateways: readonly Gateway[];
    readonly routes?: Routes | undefined;
  };

interface Gateway {
  readonly listen: string;
  /** The node, at the addresses on which it listens. */
  readonly node: NodeInfo;
  /** The addresses at which clients reach the node, through the proxy if there is one. */
  readonly route: Pick<NodeInfo, "host" | "port" | "ports">;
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

/** Calls the step of a declared fault that the path `/fault/NAME/STEP` names. */
async function performFaultStep(
  faults: Readonly<Record<string, DeclaredFault>>,
  path: string,
  node: NodeInfo,
): Promise<unknown> {
  const [name, step] = path.split("/").slice(2) as [string, "inject" | "whileStopped" | "heal"];
  const result = await faults[name]![step]!(node);
  const isUsed = typeof result === "string" || result === false || Array.isArray(result);
  return isUsed && step !== "heal" ? result : undefined;
}

/** Responds to the runner with the result or the error of the module's code. */
async function respondWith(call: () => Promise<unknown>): Promise<Response> {
  try {
    return Response.json({ result: await connectDirectly(call) });
  } catch (cause) {
    return Response.json({ error: cause instanceof Error ? cause.message : String(cause) });
  }
}

async function execute(url: string, request: HostRequest): Promise<void> {
  if (request.do === "serve" && request.routes !== undefined) {
    rerouteConnections(request.routes);
    const plainFetch = fetch;
    globalThis.fetch = (to: RequestInfo | URL, init?: RequestInit) =>
      plainFetch(rerouteRequest(to), init);
  }
  const system = await importUserModule<SystemModule>(url);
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
        snapshots: system.snapshots,
        transfer: typeof system.transferLeadership === "function",
      }
      : await Promise.all(request.nodes.map(async (node) => {
        const first = await system.command(node);
        return { first, later: system.restartCommand ? await system.restartCommand(node) : first };
      }));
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
    await (setup ??= Promise.try(connectDirectly, () => system.setup!(request.gateways[0]!.node))
      .catch((cause) => {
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
    isListening: () => connectDirectly(() => isListening(node)),
    serves: async () => (await api(new Request(`http://gateway${READY_PATH}`))).ok,
  })));
  gateways.forEach(({ listen, node, route, api }, index) => {
    const [hostname, port] = listen.split(":") as [string, string];
    Deno.serve({ hostname, port: Number(port), onListen: () => {} }, async (request) => {
      const { pathname } = new URL(request.url);
      if (pathname.startsWith("/fault/")) {
        return respondWith(() => performFaultStep(system.faults!, pathname, node));
      }
      const successor = gateways.find((one) => pathname === `/transfer/${one.node.name}`)?.node;
      if (successor !== undefined) {
        return respondWith(async () => void await system.transferLeadership!(node, successor));
      }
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
