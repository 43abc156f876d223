// Starts the Redis server on its standalone and cluster-mode ports. A port that cannot be bound is
// logged, and the node keeps running without it.

import type { Address } from "../platform/ports.ts";
import { drawFirstClientId } from "./client_directory.ts";
import { monitorCutOff } from "./cut_off.ts";
import { copyPeerState } from "./peer_state.ts";
import { RedisServer, type RedisServerOptions } from "./server.ts";

export interface ListenAddresses {
  readonly plain: Address;
  readonly strict: Address;
  /** Address of the cluster-mode port that is advertised to clients. */
  readonly advertise: Address;
  /**
   * Address of the standalone port that is advertised to Sentinel clients. Defaults to the bound
   * address.
   */
  readonly advertisePlain?: Address;
}

export interface RunningRedisServer {
  /** Bound address of the standalone port. */
  readonly address: Address;
  /** Address to which cluster-aware clients are redirected for the keys that this node leads. */
  readonly announced: Address;
  /** Replies to the requests already received, then closes all connections. */
  stop(graceMs: number): Promise<void>;
}

/** Starts the server. Returns undefined if the standalone port cannot be bound. */
export async function startRedisServer(
  options: RedisServerOptions,
  ports: ListenAddresses,
): Promise<RunningRedisServer | undefined> {
  const server = new RedisServer({ ...options, firstClientId: drawFirstClientId(options.random) });
  const bind = async (address: Address, isClusterMode: boolean): Promise<Address | undefined> => {
    try {
      return await server.listen(address, isClusterMode);
    } catch (cause) {
      options.log.log("warn", "cannot open Redis port", {
        event: "redis.listen_failed",
        address,
        reason: cause instanceof Error ? cause.message : String(cause),
      });
      return undefined;
    }
  };
  const address = await bind(ports.plain, false);
  if (address === undefined) return undefined;
  server.context.sentinel.address = ports.advertisePlain ?? address;
  const strict = await bind(ports.strict, true);
  // Without a cluster-mode port, advertise the standalone port, which serves every key.
  const announced = strict === undefined ? address : ports.advertise;
  const monitor = monitorCutOff(server.context);
  const recovery = copyPeerState(server.context);
  const stop = (graceMs: number) => {
    monitor.stop();
    recovery.stop();
    return server.stop(graceMs);
  };
  return { address, announced, stop };
}

/**
 * Executes the commands that other nodes forward to a node without a Redis port. The server is
 * created for the first of them, so that a cluster without Redis clients does not pay for it.
 */
export function serveForwardedCommands(
  options: RedisServerOptions,
): Pick<RunningRedisServer, "stop"> {
  let server: RedisServer | undefined;
  options.forwarder.listen((request) => {
    server ??= new RedisServer(options);
    return server.executeForwarded(request);
  });
  return { stop: async (graceMs) => await server?.stop(graceMs) };
}
