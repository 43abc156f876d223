// Sends requests to specific nodes, for commands that report on each node. It bypasses the SDK,
// which chooses the node itself.

import { isReplaced } from "../base/roles.ts";
import { checkNodeVersion } from "../base/version.ts";
import type { ClusterView } from "../client/mod.ts";
import { completeAddress } from "../client/calls/addresses.ts";
import { chooseFailure } from "../client/calls/connect_advice.ts";
import { TIMER_MS_MAX } from "../client/calls/long_timer.ts";
import type { Context } from "./context.ts";
import { EXIT, Exit } from "./exit.ts";
import { parseFields } from "./format.ts";
import { describeFailure } from "./unreachable.ts";

/** Time for which a search for the cluster map waits for each node. */
export const DISCOVERY_TIMEOUT_MS = 2000;

/** A node's base URL and display name. */
export interface Endpoint {
  readonly url: string;
  /** The member's name, or its address if the name is unknown. */
  readonly name: string;
  /** Fallback URL at which the node responded, in case its advertised address is unreachable. */
  readonly via?: string;
}

/** One node's response, or the reason why there was none. */
export interface NodeResponse<T> {
  readonly endpoint: Endpoint;
  /** The parsed JSON body of a 200 response, or of a 503 response from a health route. */
  readonly body?: T;
  readonly status: number;
  readonly error?: string;
  /** The error of a request that got no response. */
  readonly cause?: unknown;
  readonly durationMs: number;
}

export function toBaseUrl(address: string, scheme = "http:"): string {
  return completeAddress(address, scheme).replace(/\/+$/, "");
}

/** Sends one node a GET, or a POST of `document`. Reports failures in the result and never throws. */
export async function queryNode<T>(
  context: Context,
  endpoint: Endpoint,
  path: string,
  timeoutMs = context.timeoutMs,
  document?: object,
): Promise<NodeResponse<T>> {
  const { via, name } = endpoint;
  const query = (endpoint: Endpoint) => queryUrl<T>(context, endpoint, path, timeoutMs, document);
  if (via === undefined) return await query(endpoint);
  const [own, other] = await Promise.all([query(endpoint), query({ url: via, name })]);
  return own.status === 0 ? other : own;
}

async function queryUrl<T>(
  { token, fetch }: Context,
  endpoint: Endpoint,
  path: string,
  timeoutMs: number,
  document: object | undefined,
): Promise<NodeResponse<T>> {
  const startedMs = performance.now();
  const took = () => performance.now() - startedMs;
  try {
    const response = await fetch(`${endpoint.url}${path}`, {
      signal: AbortSignal.timeout(Math.min(timeoutMs, TIMER_MS_MAX)),
      ...document && { method: "POST", body: JSON.stringify(document) },
      headers: {
        ...document && { "content-type": "application/json" },
        "pontoon-timeout-ms": String(Math.max(1, Math.floor(Math.min(timeoutMs, 60_000)))),
        ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
      },
    });
    const { status } = response;
    const text = await response.text();
    if (status === 200 || status === 503 && path.startsWith("/health")) {
      return { endpoint, body: JSON.parse(text) as T, status, durationMs: took() };
    }
    const { detail } = parseFields(text);
    const error = `status ${status}${typeof detail === "string" ? `: ${detail}` : ""}`;
    return { endpoint, status, error, durationMs: took() };
  } catch (error) {
    return { endpoint, status: 0, error: describeFailure(error), cause: error, durationMs: took() };
  }
}

/** Sends the same request to all endpoints concurrently and returns the results in order. */
export function queryAllNodes<T>(
  context: Context,
  endpoints: readonly Endpoint[],
  path: string,
  timeoutMs?: number,
): Promise<NodeResponse<T>[]> {
  return Promise.all(endpoints.map((endpoint) => queryNode<T>(context, endpoint, path, timeoutMs)));
}

/** Sends the same request to all nodes that `discoverEndpoints` finds. */
export async function queryCluster<T>(
  context: Context,
  path: string,
  timeoutMs?: number,
): Promise<NodeResponse<T>[]> {
  return await queryAllNodes(context, await discoverEndpoints(context), path, timeoutMs);
}

/** Returns the response that best explains why no node has served a request. */
export function chooseRejection<T>(responses: readonly NodeResponse<T>[]): NodeResponse<T> {
  return responses.find(({ status }) => status !== 0) ??
    responses.reduceRight((kept, one) =>
      chooseFailure(kept.cause, one.cause) === one.cause ? one : kept
    );
}

/** Returns the cluster view with the highest epoch, from a node that is not cut off if possible. */
export function newestView<View extends ClusterView>(
  responses: readonly Pick<NodeResponse<View>, "body">[],
): View | undefined {
  return responses.flatMap(({ body }) => body ?? []).toSorted((a, b) =>
    b.epoch - a.epoch || Number(a.cutOff ?? 0) - Number(b.cutOff ?? 0)
  )[0];
}

/** Throws `Exit` if every node that has responded is too old. */
function refuseOutdated(responses: readonly NodeResponse<ClusterView>[]): void {
  const problems = responses.filter(({ body }) => body !== undefined)
    .map(({ endpoint, body }) => checkNodeVersion(endpoint.url, body!.version));
  if (!problems.includes(undefined)) throw new Exit(EXIT.error, problems[0]!);
}

/**
 * Returns the members in the newest cluster map, plus any other nodes in `--endpoints`. Dead
 * members that have been replaced are left out, unless `withReplaced` is set.
 */
export async function discoverEndpoints(
  context: Context,
  withReplaced = false,
): Promise<Endpoint[]> {
  const given = context.endpoints.map((address) => ({ url: toBaseUrl(address), name: address }));
  const timeoutMs = Math.min(context.timeoutMs, DISCOVERY_TIMEOUT_MS);
  const responses = await queryAllNodes<ClusterView>(context, given, "/cluster", timeoutMs);
  const newest = newestView(responses);
  const scheme = new URL(given[0].url).protocol;
  if (newest === undefined) return given;
  refuseOutdated(responses);
  const reached = new Map(
    responses.flatMap(({ endpoint, body }) =>
      body?.clusterId === newest.clusterId ? [[body.nodeId, endpoint.url]] : []
    ),
  );
  const current = newest.members.filter((member) => withReplaced || !isReplaced(member));
  const members = current.map(({ nodeId, http, name }): Endpoint => {
    const url = toBaseUrl(http, scheme);
    const via = reached.get(nodeId);
    return via === undefined || via === url ? { url, name } : { url, name, via };
  });
  if (!context.hasEndpoints) return members;
  const known = new Set([...members.map(({ url }) => url), ...reached.values()]);
  return [...members, ...given.filter(({ url }) => !known.has(url))];
}
