// PostgreSQL as a system under test, with streaming replication and failover (`postgres_agent.ts`).
// `postgres` replicates asynchronously; with `postgres-sync`, writes and reads wait for a majority.

import { existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import { until } from "../../base/sleep.ts";
import { denoCommand, localPath } from "../deno_command.ts";
import type { NodeLocation } from "../network_layout.ts";
import { type ExternalSystem, findProgram } from "./external_system.ts";
import type { AgentOptions, AgentStatus } from "./postgres_agent.ts";

const AGENT = localPath("./postgres_agent.ts", import.meta.url);
const PERMISSIONS = ["--allow-all"];
const FORMED_TIMEOUT_MS = 40_000;
/** Directory in which Debian installs each server version, outside `PATH`. */
const DEBIAN = "/usr/lib/postgresql";

/** Returns the directory of the server binaries: from `PATH`, or else the newest Debian version. */
function programs(): string | undefined {
  let versions: string[] = [];
  try {
    versions = [...Deno.readDirSync(DEBIAN)].map((entry) => entry.name);
  } catch {
    // Not Debian, or not installed.
  }
  const newest = versions.sort((a, b) => Number(b) - Number(a));
  const found = findProgram(["postgres"]) ??
    findProgram(["postgres"], newest.map((version) => `${DEBIAN}/${version}/bin`));
  return found === undefined ? undefined : realpathSync(found).replace(/\/postgres$/, "");
}

function statusFile({ dataDir }: NodeLocation): string {
  return `${dataDir}.status`;
}

/** Reads the latest status that a node's agent wrote. */
function readAgentStatus(place: NodeLocation): AgentStatus {
  return JSON.parse(readFileSync(statusFile(place), "utf8"));
}

function obstacle(): string | undefined {
  if (programs() === undefined) return "needs the PostgreSQL server (apt-get install postgresql)";
  return Deno.uid() === 0 && findProgram(["setpriv"]) === undefined
    ? "PostgreSQL does not run as root: use another user, or install setpriv (apt-get install util-linux)"
    : undefined;
}

export function postgres(isSync: boolean): ExternalSystem {
  return {
    name: `postgres${isSync ? "-sync" : ""}`,
    features: ["kv", "conditions", "txn", "sums"],
    obstacle,
    suffers: ["clocks"],
    links: { peersByHttp: true },
    endpoint: ({ clientHttp }) => ({ address: clientHttp, ports: {}, isHttp: false }),
    nodes: ({ locations, dialAddress }, { settings = {}, mayCutPower = false }) => {
      const othersOf = ({ name }: NodeLocation) => locations.filter((other) => other.name !== name);
      return {
        store: isSync ? "postgres-sync" : "postgres",
        // A client tries its local server first.
        target: (place) =>
          JSON.stringify([place, ...othersOf(place)].map(({ clientHttp }) => clientHttp)),
        command(place) {
          const { name, http, dataDir } = place;
          const options: AgentOptions = {
            name,
            address: http,
            peers: Object.fromEntries(
              othersOf(place).map((other) => [other.name, dialAddress(name, other.name)]),
            ),
            isFirst: place === locations[0],
            dataDir,
            programs: programs()!,
            syncs: mayCutPower,
            settings,
            copies: isSync ? Math.floor(locations.length / 2) : 0,
          };
          return denoCommand(PERMISSIONS, AGENT, [JSON.stringify(options)]);
        },
        status: (place) => {
          const { term, leader, isLinked } = readAgentStatus(place);
          const isDeposed = othersOf(place).some((other) =>
            existsSync(statusFile(other)) && readAgentStatus(other).term > term
          );
          const isRejoining = !isLinked || isDeposed;
          return Promise.resolve([{ partition: "1", term, leader, isRejoining }]);
        },
        /**
         * Waits until the node is replicating, because a replica without the log cannot be
         * promoted.
         */
        examine: (place) =>
          until(`${place.name} is replicating`, FORMED_TIMEOUT_MS, () => {
            return existsSync(statusFile(place)) && readAgentStatus(place).isLinked;
          }).then(() => {}),
        clock: (place) =>
          Promise.resolve(
            Date.now() + readAgentStatus(place).wallMs - statSync(statusFile(place)).mtimeMs,
          ),
        versions: () => {
          const { stdout } = new Deno.Command(`${programs()}/postgres`, { args: ["--version"] })
            .outputSync();
          return Promise.resolve({ postgres: new TextDecoder().decode(stdout).trim() });
        },
      };
    },
  };
}
