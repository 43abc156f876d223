// PostgreSQL as a system under test, with streaming replication and failover (`postgres_agent.ts`).
// `postgres` replicates asynchronously; with `postgres-sync`, writes and reads wait for a majority.

import { readFileSync, statSync } from "node:fs";
import { until } from "../../base/sleep.ts";
import { denoCommand, localPath } from "../deno_command.ts";
import type { NodeLocation } from "../network_layout.ts";
import type { ExternalSystem } from "./external_system.ts";
import type { AgentOptions, AgentStatus } from "./postgres_agent.ts";
import { findObstacle } from "./postgres_programs.ts";

const AGENT = localPath("./postgres_agent.ts", import.meta.url);
const PERMISSIONS = ["--allow-all"];
const FORMED_TIMEOUT_MS = 40_000;
/** Keeps shared memory in the data directory, because a killed server leaves it behind. */
const HOST_SETTINGS = { dynamic_shared_memory_type: "mmap" };

function statusFile({ dataDir }: NodeLocation): string {
  return `${dataDir}.status`;
}

export function postgres(isSync: boolean): ExternalSystem {
  return {
    name: `postgres${isSync ? "-sync" : ""}`,
    features: ["kv", "conditions", "txn", "sums"],
    obstacle: findObstacle,
    suffers: ["clocks"],
    links: { peersByHttp: true },
    endpoint: ({ clientHttp }) => ({ address: clientHttp, ports: {}, isHttp: false }),
    nodes: ({ locations, dialAddress, hosts }, { settings = {}, mayCutPower = false }) => {
      const othersOf = ({ name }: NodeLocation) => locations.filter((other) => other.name !== name);
      /** Reads the latest status that a node's agent wrote. Rejects if there is none yet. */
      const readStatus = async (place: NodeLocation): Promise<AgentStatus> => {
        const path = statusFile(place);
        return JSON.parse(await hosts?.readText(place.name, path) ?? readFileSync(path, "utf8"));
      };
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
            trusted: hosts?.sources.map((address) => `${address}/32`) ?? ["0.0.0.0/0"],
            syncs: mayCutPower,
            settings: { ...hosts && HOST_SETTINGS, ...settings },
            copies: isSync ? Math.floor(locations.length / 2) : 0,
          };
          return denoCommand(PERMISSIONS, AGENT, [JSON.stringify(options)]);
        },
        async status(place) {
          const [{ term, leader, isLinked }, ...others] = await Promise.all([
            readStatus(place),
            ...othersOf(place).map((other) => readStatus(other).catch(() => ({ term: 0 }))),
          ]);
          const isRejoining = !isLinked || others.some((other) => other.term > term);
          return [{ partition: "1", term, leader, isRejoining }];
        },
        /**
         * Waits until the node is replicating, because a replica without the log cannot be
         * promoted.
         */
        examine: (place) =>
          until(`${place.name} is replicating`, FORMED_TIMEOUT_MS, () => {
            return readStatus(place).then(({ isLinked }) => isLinked, () => false);
          }).then(() => {}),
        clock: async (place) =>
          Date.now() - statSync(statusFile(place)).mtimeMs + (await readStatus(place)).wallMs,
        versions: async (run) => ({
          postgres: (await run(denoCommand(PERMISSIONS, AGENT, ["--version"]))).trim(),
        }),
      };
    },
  };
}
