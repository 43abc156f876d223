// Reads a cluster's cache rules, and words them for the commands that list, save and copy them.

import { Level } from "../base/levels.ts";
import type { CacheRuleView, ClusterView } from "../client/admin.ts";
import type { Context } from "./context.ts";
import {
  DISCOVERY_TIMEOUT_MS,
  newestView,
  type NodeResponse,
  queryCluster,
  queryNode,
} from "./endpoints.ts";
import { EXIT, Exit } from "./exit.ts";

/** Returns the rules of the newest cluster map that any member has. Throws `Exit` if none responds. */
export async function fetchCacheRules(context: Context): Promise<readonly CacheRuleView[]> {
  const ask = (timeoutMs: number) => queryCluster<ClusterView>(context, "/cluster", timeoutMs);
  // A node that hangs is waited for only if no node is quick.
  let responses = await ask(Math.min(context.timeoutMs, DISCOVERY_TIMEOUT_MS));
  if (newestView(responses) === undefined) responses = await ask(context.timeoutMs);
  return await readCacheRules(context, responses);
}

/** Returns the rules of the newest among the responses to `GET /cluster`. */
export async function readCacheRules(
  context: Context,
  responses: readonly NodeResponse<ClusterView>[],
): Promise<readonly CacheRuleView[]> {
  const view = newestView(responses);
  let failed: NodeResponse<unknown> = responses[0];
  if (view !== undefined) {
    if (view.caches !== undefined) return view.caches;
    if ((view.featureLevel?.level ?? Level.First) < Level.OneCluster) return [];
    // Version 0.4 lists its rules only in its status.
    const { endpoint } = responses.find(({ body }) => body === view)!;
    const status = await queryNode<Pick<ClusterView, "caches">>(
      context,
      endpoint,
      "/cluster/status",
    );
    if (status.body !== undefined) return status.body.caches ?? [];
    failed = status;
  }
  const code = failed.status >= 400 && failed.status < 500 ? EXIT.error : EXIT.unavailable;
  throw new Exit(code, `Cannot read the cache rules of ${failed.endpoint.name}: ${failed.error}`);
}

/** Returns a rule as one line, such as `"page:" allkeys-lru`. */
export function describeCacheRule({ prefix, policy, redisOnly }: CacheRuleView): string {
  return `${JSON.stringify(prefix)} ${policy}${redisOnly ? ", only what Redis clients wrote" : ""}`;
}
