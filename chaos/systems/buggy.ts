// Definitions of the deliberately buggy systems, which are implemented in `chaos/buggy/node.ts`.

import type { SystemKind } from "./cluster.ts";
import { denoCommand, localPath } from "./deno_command.ts";
import { CAPABILITIES } from "./capabilities.ts";

/** Systems in which the chaos runner must find a violation. */
export const BUGGY_SYSTEMS = ["wrong-lww", "wrong-stale", "wrong-unsynced"] as const;

const NODE = localPath("../buggy/node.ts", import.meta.url);
const PERMISSIONS = ["--allow-read", "--allow-write", "--allow-net"];

export function buggySystem(name: typeof BUGGY_SYSTEMS[number]): SystemKind {
  return {
    name,
    features: CAPABILITIES.wrong.features,
    abilities: ["processes"],
    readyPath: "/health/ready",
    command: (place, layout) =>
      denoCommand(PERMISSIONS, NODE, [
        ...[name, place.name, place.http, place.dataDir],
        layout.locations.map((other) =>
          other.name === place.name ? other.http : layout.dialAddress(place.name, other.name)
        ).join(","),
      ]),
    status: (_, { locations }) =>
      Promise.resolve([{
        partition: "1",
        term: 1,
        leader: name === "wrong-lww" ? undefined : locations[0]!.name,
      }]),
    versions: () => Promise.resolve({ deno: Deno.version.deno }),
  };
}
