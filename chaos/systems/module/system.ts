// Implements `--system ./my_system.ts`: a user's module supplies each node's command and a client,
// and a gateway process (`host.ts`) translates the key API into calls on that client.

import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { hostCommand } from "../../base/host_command.ts";
import { prepareImports } from "../../base/import_map.ts";
import type { Interface, NodeInfo, SystemModule } from "../../system_module.ts";
import type { Ability, FaultOutline } from "../../types.ts";
import { UNPOOLED_CLIENT } from "../../workloads/session.ts";
import { CAPABILITIES, listDeclaredAbilities } from "../capabilities.ts";
import type { SystemKind } from "../cluster.ts";
import { withGateways } from "../gateways.ts";
import { findEndpoint, type Layout, split } from "../network_layout.ts";
import { LeaderTracker, userFolder } from "../program/command.ts";
import { programFile } from "../program/program_file.ts";
import { ReaperClient } from "../program/reaper_client.ts";
import { describeNode } from "./declarations.ts";
import type { HostRequest } from "./host.ts";

const HOST = new URL("./host.ts", import.meta.url);
/** Time allowed for loading the module, which may download its dependencies. */
const LOAD_TIMEOUT_MS = 120_000;
const FAULT_STEP_TIMEOUT_MS = 60_000;

async function queryModule(
  system: string,
  request: (out: string) => HostRequest,
  signal: AbortSignal | undefined,
): Promise<unknown> {
  const file = resolve(userFolder(), system);
  if (!existsSync(file)) throw new Error(`Cannot find the module ${file}`);
  await prepareImports(file);
  const out = Deno.makeTempFileSync();
  try {
    const { program, args, folder } = hostCommand(HOST, file, JSON.stringify(request(out)));
    const timeout = AbortSignal.timeout(LOAD_TIMEOUT_MS);
    const { success, stderr } = await new Deno.Command(program, {
      args: [...args],
      cwd: folder,
      env: { NO_COLOR: "1" },
      stdin: "null",
      stdout: "null",
      stderr: "piped",
      signal: AbortSignal.any(signal === undefined ? [timeout] : [timeout, signal]),
    }).spawn().output();
    if (success) return JSON.parse(Deno.readTextFileSync(out));
    const reason = timeout.aborted
      ? `it did not load within ${LOAD_TIMEOUT_MS / 1000} s`
      : new TextDecoder().decode(stderr).trim().replace(/^error: /, "");
    throw new Error(`Cannot use the module ${system}: ${reason}`);
  } finally {
    Deno.removeSync(out);
  }
}

const INTERFACES: readonly Interface[] = ["transact", "runTransaction", "watch", "lock", "setup"];

export interface ModuleDescription {
  readonly ports: readonly string[];
  readonly interfaces: readonly Interface[];
  readonly advertisesAddresses: boolean;
  readonly faults: readonly FaultOutline[];
  readonly snapshots?: SystemModule["snapshots"];
  /** The faults for which the module declares the means. */
  readonly abilities: readonly Ability[];
}

/** Returns what a module declares. */
export async function describeModule(
  system: string,
  signal?: AbortSignal,
): Promise<ModuleDescription> {
  const { ports = [], interfaces = [], advertisesAddresses, faults, snapshots, transfer } = Object(
    await queryModule(system, (out) => ({ do: "describe", out }), signal),
  );
  if (!Array.isArray(ports) || !ports.every((name) => typeof name === "string")) {
    throw new Error(`Cannot use the module ${system}: ports must be an array of names`);
  }
  if (!Array.isArray(interfaces) || !interfaces.every((name) => INTERFACES.includes(name))) {
    throw new Error(
      `Cannot use the module ${system}: interfaces must list some of ${INTERFACES.join(", ")}`,
    );
  }
  const { flags, writes } = Object(snapshots);
  const hasFlags = Array.isArray(flags) && flags.every((flag) => typeof flag === "string");
  if (snapshots !== undefined && !(hasFlags && Number.isSafeInteger(writes) && writes > 0)) {
    throw new Error(
      `Cannot use the module ${system}: snapshots must have an array of flags and a number of writes`,
    );
  }
  const abilities = listDeclaredAbilities({ snapshots, transfer });
  const support = snapshots && { snapshots: { flags, writes } };
  return { ports, interfaces, advertisesAddresses, faults, abilities, ...support };
}

export interface ModuleOptions extends Pick<NodeInfo, "consistency" | "settings"> {
  readonly description: ModuleDescription;
  /** True if the nodes run on hosts, which have the program. Default: false. */
  readonly isRemote?: boolean;
  /** False if the nodes are known not to speak HTTP. Default: true. */
  readonly isHttp?: boolean;
  /** Ends the loading of the module. */
  readonly signal?: AbortSignal | undefined;
}

/** Calls the module's code for a fault in the module's host, through the node's gateway. */
async function requestFault(gateway: string, path: string): Promise<unknown> {
  const response = await fetch(`http://${gateway}${path}`, {
    method: "POST",
    signal: AbortSignal.timeout(FAULT_STEP_TIMEOUT_MS),
    client: UNPOOLED_CLIENT,
  });
  const { result, error } = await response.json();
  if (error !== undefined) throw new Error(error);
  return result;
}

/** The results of a module's `command` and `restartCommand` for one node. */
interface NodeCommands {
  readonly first: unknown[];
  later: unknown[];
}

/** Builds the `SystemKind` and layout that run a module's nodes behind gateways. */
export async function moduleKind(
  system: string,
  plain: Layout,
  { description, signal, isRemote, isHttp = true, ...given }: ModuleOptions,
): Promise<{ readonly kind: SystemKind; readonly layout: Layout }> {
  const { interfaces, faults, snapshots, abilities } = description;
  const nodes = plain.locations.map((place) => ({ ...describeNode(place, plain), ...given }));
  for (const { dataDir } of nodes) Deno.mkdirSync(dataDir, { recursive: true });
  const request = (out: string) => ({ do: "commands", out, nodes }) as const;
  const commands = await queryModule(system, request, signal) as NodeCommands[];
  for (const [start, name] of [["first", "command"], ["later", "restartCommand"]] as const) {
    if (commands.every((one) => Array.isArray(one[start]) && one[start].length > 0)) continue;
    throw new Error(`Cannot use the module ${system}: ${name}() must return [program, …arguments]`);
  }
  const file = resolve(userFolder(), system);
  const folder = dirname(file);
  const { layout, fronts } = withGateways(plain, (place) => ({ ...findEndpoint(place), isHttp }));
  const gateways = fronts.map(({ listen, target }, i) => {
    const { ports } = findEndpoint(layout.locations[i]!);
    return { listen, node: nodes[i]!, route: { ...split(target), ports } };
  });
  const findIndex = (node: string) => nodes.findIndex(({ name }) => name === node);
  const reaping = new ReaperClient();
  const leaders = new LeaderTracker("/leader");
  return {
    kind: {
      name: system,
      features: CAPABILITIES.module.features
        .filter((feature) => feature !== "steps" || interfaces.includes("runTransaction")),
      abilities: ["processes"],
      readyPath: "/health/ready",
      companion: hostCommand(
        HOST,
        file,
        JSON.stringify({ do: "serve", gateways, routes: plain.clientRoutes } satisfies HostRequest),
      ),
      command({ name }, _layout, _joining, isRestart) {
        const words = commands[findIndex(name)]![isRestart ? "later" : "first"];
        const [program, ...args] = words.map(String);
        return { program: isRemote ? program! : programFile(program!, folder), args, folder };
      },
      faults: {
        outlines: faults,
        async perform(fault, step, { name, http }) {
          const result = await requestFault(http, `/fault/${fault}/${step}`);
          const isCommand = step === "whileStopped" && Array.isArray(result) && result.length > 0;
          if (isCommand) commands[findIndex(name)]!.later = result;
          return result;
        },
      },
      snapshots,
      transfer: abilities.includes("transfers")
        ? ({ http }, { name }) => requestFault(http, `/transfer/${name}`)
        : undefined,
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
