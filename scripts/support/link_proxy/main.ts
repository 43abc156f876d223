// Entry point of the fault-injecting TCP proxy, which carries every link of one cluster. It takes a
// `ProxyConfig` as a JSON argument, speaks the protocol in `messages.ts`, and exits when stdin
// closes.

import { TextLineStream } from "@std/streams";
import { seededRandom } from "../seeded_random.ts";
import { SiteLines } from "./distance.ts";
import { FrameReplayBuffer } from "./frame_replay.ts";
import { LinkProxy } from "./link_proxy.ts";
import {
  addCounters,
  noCounters,
  type ProxiedLink,
  type ProxyReady,
  type ProxyRequest,
  type ProxyResponse,
} from "./messages.ts";

/** The command-line argument of the proxy process. */
export interface ProxyConfig {
  readonly seed: number;
  readonly links: readonly ProxiedLink[];
}

function respond(message: ProxyResponse | ProxyReady): void {
  const bytes = new TextEncoder().encode(`${JSON.stringify(message)}\n`);
  for (let at = 0; at < bytes.length;) at += Deno.stdout.writeSync(bytes.subarray(at));
}

function execute(links: readonly LinkProxy[], request: ProxyRequest): ProxyResponse {
  const chosen = request.links.map((place) => links[place]);
  if (chosen.includes(undefined!)) return { ok: false, reason: "no such link" };
  if (request.do === "set") {
    for (const link of chosen) link!.set(request.effect);
    return { ok: true };
  }
  const counters = noCounters();
  for (const link of chosen) addCounters(counters, link!.counters);
  return { ok: true, counters };
}

/** Groups the links that share a listen address, indexed by their dialler header value. */
function sharedAddresses(
  configs: readonly ProxiedLink[],
  links: readonly LinkProxy[],
): Map<string, Map<string, LinkProxy>> {
  const shared = new Map<string, Map<string, LinkProxy>>();
  configs.forEach(({ listen, dialler }, place) => {
    if (dialler === undefined) return;
    const siblings = shared.get(listen) ?? new Map();
    shared.set(listen, siblings.set(dialler.value, links[place]));
  });
  return shared;
}

async function main(): Promise<void> {
  const config: ProxyConfig = JSON.parse(Deno.args[0]!);
  const random = seededRandom(config.seed);
  const late = new Map(config.links.map(({ to }) => [to, new FrameReplayBuffer(random)]));
  const siteLines = new SiteLines();
  const links = config.links.map((link) =>
    new LinkProxy(link, late.get(link.to)!, random, link.sites && siteLines.findPaths(link.sites))
  );
  const fronts = links.filter((_, place) => config.links[place]!.dialler === undefined);
  for (const [listen, siblings] of sharedAddresses(config.links, links)) {
    // No fault applies to a connection until its dialler is identified.
    const { to, target, dialler } = config.links.find((link) => link.listen === listen)!;
    const unknown = { from: "", to, listen, target, framed: false, dialler: dialler! };
    fronts.push(new LinkProxy(unknown, late.get(to)!, random, undefined, siblings));
  }
  await Promise.all(fronts.map((link) => link.listen()));
  respond({ ready: true });
  const lines = Deno.stdin.readable.pipeThrough(new TextDecoderStream())
    .pipeThrough(new TextLineStream());
  for await (const line of lines) respond(execute(links, JSON.parse(line)));
}

try {
  await main();
  Deno.exit(0);
} catch (cause) {
  console.error(cause);
  Deno.exit(1);
}
