// Runs the wrk load generator with one thread against one address. Paths are chosen at random, so
// that requests in lockstep do not all hit the same partition.

import { run } from "../../support/run.ts";

/**
 * Lua script for wrk. It builds all requests in advance, because wrk shares the CPU with the nodes.
 */
const SCRIPT = `
local requests = {}
function init(args)
  math.randomseed(tonumber(args[1]))
  local bodies = {}
  for body in io.lines(args[4]) do table.insert(bodies, body) end
  local headers = { ["content-type"] = args[5] }
  for path in io.lines(args[3]) do
    if #bodies == 0 then table.insert(requests, wrk.format(args[2], path, headers)) end
    for _, body in ipairs(bodies) do
      table.insert(requests, wrk.format(args[2], path, headers, body))
    end
  end
end
function request() return requests[math.random(#requests)] end
function done(summary)
  local errors = summary.errors
  local broken = errors.connect + errors.read + errors.write + errors.timeout
  io.write(string.format("RESULT %d %d %d\\n", summary.requests, errors.status + broken, summary.duration))
end
`;

export interface WrkLoad {
  /** Server address as host:port. */
  readonly host: string;
  readonly paths: readonly string[];
  readonly method: "PUT" | "GET" | "POST";
  /** Request bodies, each on a single line. Every path is combined with every body. */
  readonly bodies?: readonly string[];
  /** Content type of the bodies. Default: text/plain. */
  readonly contentType?: string;
  readonly connections: number;
  readonly seconds: number;
  /** Seed for the random order of requests. */
  readonly seed: number;
}

export interface WrkResult {
  readonly requests: number;
  readonly perSecond: number;
  /** Number of socket errors and error responses. */
  readonly failed: number;
}

/** Runs a closed-loop load against one address. Throws if wrk itself fails. */
export async function wrk(load: WrkLoad): Promise<WrkResult> {
  const folder = Deno.makeTempDirSync({ prefix: "pontoon-wrk-" });
  try {
    Deno.writeTextFileSync(`${folder}/load.lua`, SCRIPT);
    Deno.writeTextFileSync(`${folder}/paths`, load.paths.join("\n"));
    Deno.writeTextFileSync(`${folder}/bodies`, (load.bodies ?? []).join("\n"));
    const text = await run("wrk", [
      ...["-t1", "-c", String(load.connections), "-d", `${load.seconds}s`],
      ...["-s", `${folder}/load.lua`, `http://${load.host}`, "--", String(load.seed), load.method],
      ...[`${folder}/paths`, `${folder}/bodies`, load.contentType ?? "text/plain"],
    ]);
    const [, requests, failed, durationUs] = /RESULT (\d+) (\d+) (\d+)/.exec(text) ?? [];
    if (requests === undefined) throw new Error(`wrk failed: ${text}`);
    const perSecond = Number(requests) / (Number(durationUs) / 1e6);
    return { requests: Number(requests), perSecond, failed: Number(failed) };
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
}
