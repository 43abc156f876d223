// Implements `--system ./my_system.ts`: a user's module supplies each node's command and a client,
// and a gateway process (`host.ts`) translates the key API into calls on that client.

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import type { NodeInfo } from "../../system_module.ts";
import { CAPABILITIES } from "../capabilities.ts";
import type { SystemKind } from "../cluster.ts";
import { withGateways } from "../gateways.ts";
import { type Layout, type NodeLocation, split } from "../network_layout.ts";
import type { Command } from "../node_process.ts";
import { LeaderTracker, programFile, userFolder } from "../program/command.ts";
import { ReaperClient } from "../program/reaper_client.ts";
import type { HostRequest } from "./host.ts";

const HOST = new URL("./host.ts", import.meta.url).href;
/** Time allowed for loading the module, which may download its dependencies. */
const LOAD_TIMEOUT_MS = 120_000;

/** Returns whether a value of `--system` is the path of a module. */
export function isModulePath(system: string): boolean {
  return !/^(cmd|maelstrom):/.test(system) && /\.m?[jt]s$/.test(system);
}

/** Builds the host's command. `deno eval` finds its configuration from the working directory. */
function hostCommand(file: string, request: HostRequest): Command {
  return {
    program: Deno.execPath(),
    args: [
      ...["eval", "--quiet", "--no-lock", `import ${JSON.stringify(HOST)}`],
      ...[pathToFileURL(file).href, JSON.stringify(request)],
    ],
    folder: dirname(file),
  };
}

function queryModule(system: string, request: (out: string) => HostRequest): unknown {
  const file = resolve(userFolder(), system);
  if (!existsSync(file)) throw new Error(`Cannot find the module ${file}`);
  const out = Deno.makeTempFileSync();
  try {
    const { program, args, folder } = hostCommand(file, request(out));
    const { status, stderr, error } = spawnSync(program, args, {
      cwd: folder,
      encoding: "utf8",
      timeout: LOAD_TIMEOUT_MS,
      env: { ...Deno.env.toObject(), NO_COLOR: "1" },
    });
    if (status === 0) return JSON.parse(Deno.readTextFileSync(out));
    const reason = error?.message ?? stderr.trim().replace(/^error: /, "");
    throw new Error(`Cannot use the module ${system}: ${reason}`);
  } finally {
    Deno.removeSync(out);
  }
}

/** Returns the names of the additional ports that the module requires. */
export function modulePorts(system: string): readonly string[] {
  const ports = queryModule(system, (out) => ({ do: "ports", out }));
  if (Array.isArray(ports) && ports.every((name) => typeof name === "string")) return ports;
  throw new Error(`Cannot use the module ${system}: ports must be an array of names`);
}

function describeNode(place: NodeLocation, layout: Layout): NodeInfo {
  const { name, http, dataDir, ports = {} } = place;
  const peers = layout.locations.filter((other) => other !== place).map((other) => ({
    name: other.name,
    address: layout.dialAddress(name, other.name),
    addresses: Object.fromEntries(
      Object.keys(ports).map((port) => [port, layout.dialAddress(name, other.name, port)]),
    ),
  }));
  return { name, ...split(http), ports, dataDir, peers };
}

/** Builds the `SystemKind` and layout that run a module's nodes behind gateways. */
export function moduleKind(
  system: string,
  plain: Layout,
): { readonly kind: SystemKind; readonly layout: Layout } {
  const nodes = plain.locations.map((place) => describeNode(place, plain));
  for (const { dataDir } of nodes) Deno.mkdirSync(dataDir, { recursive: true });
  const commands = queryModule(system, (out) => ({ do: "commands", out, nodes })) as unknown[];
  if (!commands.every((words) => Array.isArray(words) && words.length > 0)) {
    throw new Error(`Cannot use the module ${system}: command() must return [program, …arguments]`);
  }
  const file = resolve(userFolder(), system);
  const folder = dirname(file);
  const { layout, fronts } = withGateways(plain);
  const gateways = fronts.map(({ listen, target }, i) => (
    { listen, node: { ...nodes[i]!, ...split(target) } }
  ));
  const reaping = new ReaperClient();
  const leaders = new LeaderTracker("/leader");
  return {
    kind: {
      name: system,
      features: CAPABILITIES.module.features,
      abilities: ["processes"],
      readyPath: "/health/ready",
      companion: hostCommand(file, { do: "serve", gateways }),
      command(place) {
        const words = commands[nodes.findIndex(({ name }) => name === place.name)] as unknown[];
        const [program, ...args] = words.map(String);
        return { program: programFile(program!, folder), args, folder };
      },
      process: (place, onOwnEnd) => reaping.process(place, onOwnEnd),
      status: (place, layout) => leaders.ask(place, layout),
      versions: () => Promise.resolve({}),
      close: () => reaping.close(),
    },
    // Readiness and leader queries go to the node's gateway.
    layout: {
      ...layout,
      locations: layout.locations.map((place) => ({ ...place, http: place.clientHttp })),
    },
  };
}
