// Commands for client-side caching: CLIENT TRACKING, CACHING, TRACKINGINFO and GETREDIR.

import { allowsRead } from "../../auth/mod.ts";
import type { TrackingOptions } from "../client.ts";
import { findRedirectId } from "../client_directory.ts";
import { prefixOfDatabase } from "../../redis_data/databases.ts";
import { syntaxError } from "../errors.ts";
import { MapReply, OK, type Reply, SetReply } from "../../redis_data/resp/reply.ts";
import { parseInteger } from "./arguments.ts";
import { type Call, type Command, family } from "./command.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { REDIS_TRACKED_PREFIXES_MAX } from "../../base/limits.ts";

const OTHER_MODE = "before disabling tracking for this client, and then re-enabling it with a " +
  "different mode.";

/** Options of one CLIENT TRACKING request, before they are merged with those in effect. */
interface GivenOptions {
  readonly redirect: number | undefined;
  readonly isBroadcast: boolean;
  readonly noLoop: boolean;
  readonly prefixes: readonly string[];
  readonly modes: ReadonlySet<"optin" | "optout">;
}

/** Parses the options of CLIENT TRACKING. Throws `CommandError`. */
function parseOptions({ words }: Call): GivenOptions {
  let redirect: number | undefined;
  let isBroadcast = false;
  let noLoop = false;
  const prefixes: string[] = [];
  const modes = new Set<"optin" | "optout">();
  for (let i = 2; i < words.length; i++) {
    const option = words[i].toUpperCase();
    if (option === "REDIRECT" && i + 1 < words.length) {
      if (redirect !== undefined) {
        throw new CommandError("ERR A client can only redirect to a single other client");
      }
      redirect = parseInteger(words[++i]);
    } else if (option === "BCAST") isBroadcast = true;
    else if (option === "NOLOOP") noLoop = true;
    else if (option === "OPTIN") modes.add("optin");
    else if (option === "OPTOUT") modes.add("optout");
    else if (option === "PREFIX" && i + 1 < words.length) prefixes.push(words[++i]);
    else throw syntaxError();
  }
  return { redirect, isBroadcast, noLoop, prefixes, modes };
}

/** Combines the options of CLIENT TRACKING ON with those in effect. Throws CommandError. */
function combineOptions(
  call: Call,
  { redirect, isBroadcast, noLoop, prefixes, modes }: GivenOptions,
): TrackingOptions {
  if (prefixes.length > 0 && !isBroadcast) {
    throw new CommandError("ERR PREFIX option requires BCAST mode to be enabled");
  }
  const [counts] = modes;
  const before = call.client.tracked?.options;
  if (before !== undefined && isBroadcast !== (before.prefixes !== undefined)) {
    throw new CommandError(`ERR You can't switch BCAST mode on/off ${OTHER_MODE}`);
  }
  if (isBroadcast && counts !== undefined) {
    throw new CommandError("ERR OPTIN and OPTOUT are not compatible with BCAST");
  }
  if (modes.size > 1) {
    throw new CommandError("ERR You can't specify both OPTIN mode and OPTOUT mode");
  }
  if (
    before !== undefined && before.counts !== "all" && counts !== undefined &&
    counts !== before.counts
  ) {
    throw new CommandError(`ERR You can't switch OPTIN/OPTOUT mode ${OTHER_MODE}`);
  }
  if (!isBroadcast) return { redirect, prefixes: undefined, counts: counts ?? "all", noLoop };
  const all = [...before?.prefixes ?? []];
  for (const prefix of prefixes.length === 0 ? [""] : new Set(prefixes)) {
    addPrefix(call, all, prefix, before);
  }
  return { redirect, prefixes: all, counts: "all", noLoop };
}

/**
 * Adds a BCAST prefix. Throws `CommandError` if it overlaps another, exceeds the limit or is
 * forbidden.
 */
function addPrefix(
  { client: { principal }, database }: Call,
  prefixes: string[],
  prefix: string,
  before: TrackingOptions | undefined,
): void {
  if (prefixes.includes(prefix)) return;
  if (prefixes.length >= REDIS_TRACKED_PREFIXES_MAX) {
    throw new CommandError(`ERR a client may track at most ${REDIS_TRACKED_PREFIXES_MAX} prefixes`);
  }
  const other = prefixes.find((candidate) =>
    candidate.startsWith(prefix) || prefix.startsWith(candidate)
  );
  if (other !== undefined) {
    throw new CommandError(
      before?.prefixes?.includes(other)
        ? `ERR Prefix '${prefix}' overlaps with an existing prefix '${other}'. Prefixes for a single client must not overlap.`
        : `ERR Prefix '${other}' overlaps with another provided prefix '${prefix}'. Prefixes for a single client must not overlap.`,
    );
  }
  if (
    principal !== undefined &&
    ![prefix, prefixOfDatabase(database) + prefix].some((key) => allowsRead(principal, key))
  ) {
    throw new CommandError(
      "NOPERM this user has no permissions to access one of the keys used as arguments",
    );
  }
  prefixes.push(prefix);
}

async function track(call: Call): Promise<Reply> {
  const { client, context, words } = call;
  const mode = words[1].toUpperCase();
  if (mode !== "ON" && mode !== "OFF") throw syntaxError();
  const given = parseOptions(call);
  if (given.redirect !== undefined && !await context.tracking.canRedirect(client, given.redirect)) {
    throw new CommandError("ERR The client ID you want redirect to does not exist");
  }
  if (mode === "OFF") context.tracking.end(client);
  else await context.tracking.begin(client, combineOptions(call, given));
  return OK;
}

function caching({ client: { tracked }, words }: Call): Reply {
  const counts = tracked?.options.counts ?? "all";
  if (counts === "all") {
    throw new CommandError(
      "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
    );
  }
  const isYes = /^yes$/i.test(words[1]);
  if (!isYes && !/^no$/i.test(words[1])) throw syntaxError();
  if (isYes !== (counts === "optin")) {
    throw new CommandError(
      `ERR CLIENT CACHING ${isYes ? "YES" : "NO"} is only valid when tracking is enabled in ` +
        `${isYes ? "OPTIN" : "OPTOUT"} mode.`,
    );
  }
  tracked!.caching = isYes;
  return OK;
}

function trackingInfo({ client }: Call): Reply {
  const { tracked } = client;
  const flags: string[] = [];
  if (tracked === undefined) flags.push("off");
  else {
    const { options, caching } = tracked;
    flags.push("on");
    if (options.prefixes !== undefined) flags.push("bcast");
    if (options.counts !== "all") flags.push(options.counts);
    if (caching !== undefined) flags.push(caching ? "caching-yes" : "caching-no");
    if (options.noLoop) flags.push("noloop");
    if (tracked.isRedirectBroken) flags.push("broken_redirect");
  }
  return new MapReply([
    ["flags", new SetReply(flags)],
    ["redirect", findRedirectId(client)],
    ["prefixes", tracked?.options.prefixes?.toSorted() ?? []],
  ]);
}

const BASE = {
  isProbe: true,
  group: "connection",
  flags: ["noscript", "loading", "stale"],
  since: "6.0.0",
} as const;

export const TRACKING_COMMANDS: readonly Command[] = family(BASE, [
  {
    name: "client|tracking",
    arity: -3,
    summary: "Turns invalidation messages for client-side caching on or off.",
    roles: ([, mode]) => /^off$/i.test(mode) ? [] : ["read"],
    steps: track,
  },
  {
    name: "client|caching",
    arity: 3,
    summary: "Sets whether the keys of the next command are tracked.",
    respond: caching,
  },
  {
    name: "client|trackinginfo",
    arity: 2,
    since: "6.2.0",
    summary: "Returns the connection's tracking settings.",
    respond: trackingInfo,
  },
  {
    name: "client|getredir",
    arity: 2,
    summary: "Returns the client ID that receives invalidations (0: no redirect, -1: no tracking).",
    respond: ({ client }) => findRedirectId(client),
  },
]);
