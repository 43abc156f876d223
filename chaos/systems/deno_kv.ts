// Deno KV as a system under test: one gateway process that serves a local `Deno.openKv` database
// through the key API.

import type { SystemKind } from "./cluster.ts";
import { denoCommand, localPath } from "./deno_command.ts";
import { CAPABILITIES } from "./capabilities.ts";

const NODE = localPath("./gateway.ts", import.meta.url);
const PERMISSIONS = ["--allow-read", "--allow-write", "--allow-net", "--unstable-kv"];

export function denoKv(): SystemKind {
  return {
    name: "deno-kv",
    features: CAPABILITIES["deno-kv"].features,
    abilities: ["processes"],
    readyPath: "/health/ready",
    command: (place) =>
      denoCommand(PERMISSIONS, NODE, [
        "deno-kv-file",
        JSON.stringify([{ listen: place.http, target: `${place.dataDir}.sqlite` }]),
      ]),
    status: ({ name }) => Promise.resolve([{ partition: "1", term: 1, leader: name }]),
    versions: () => Promise.resolve({ deno: Deno.version.deno }),
  };
}
