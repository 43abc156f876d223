// The security flags of a node, and the token file that they name.

import { type AccessPolicy, parseHosts, parseOrigins, TokenTable } from "../http/access/mod.ts";
import type { NodeConfig } from "../node/config.ts";
import { watchFiles } from "../platform/deno/mod.ts";
import type { Log } from "../platform/ports.ts";
import type { Flags } from "./flag_values.ts";

export interface SecurityFlags {
  readonly tokenFile: string | undefined;
  readonly secretFile: string | undefined;
  readonly secondSecretFile: string | undefined;
  /** Paths of the certificate, the private key and, for mutual TLS between peers, the CA. */
  readonly tlsFiles: readonly string[];
  readonly hosts: readonly string[];
  readonly corsOrigins: readonly string[];
  /** Messages about hosts and origins that no client would match. */
  readonly warnings: readonly string[];
}

export type AccessFlags = Pick<SecurityFlags, "tokenFile" | "hosts" | "corsOrigins" | "warnings">;

type Listeners = Pick<NodeConfig, "http" | "advertiseHttp" | "peer" | "redis">;

/** Throws if the flags do not fit together, or leave a listener open without `--insecure`. */
export function readSecurityFlags(values: Flags, listeners: Listeners): SecurityFlags {
  const secretFile = values["secret-file"];
  const secondSecretFile = values["second-secret-file"];
  if (secondSecretFile !== undefined && secretFile === undefined) {
    throw new Error("--second-secret-file requires --secret-file");
  }
  const { cert, key, ca } = values;
  if ((cert === undefined) !== (key === undefined)) {
    throw new Error("--cert and --key must be used together");
  }
  if (ca !== undefined && cert === undefined) {
    throw new Error("--ca requires --cert and --key");
  }
  if (!values.insecure) requireProtection(values, listeners);
  const hosts = parseHosts(values["allow-host"] ?? []);
  const origins = parseOrigins(values["cors-origin"] ?? []);
  return {
    tokenFile: values["token-file"],
    secretFile,
    secondSecretFile,
    tlsFiles: [cert, key, ca].filter((path) => path !== undefined),
    hosts: [listeners.advertiseHttp ?? listeners.http, ...hosts.names],
    corsOrigins: origins.names,
    warnings: [...hosts.warnings, ...origins.warnings],
  };
}

/** Throws if other machines can reach a listener that does not authenticate them. */
function requireProtection(values: Flags, { http, peer, redis }: Listeners): void {
  const listeners = { "--http": http, "--redis": redis?.plain, "--redis-cluster": redis?.strict };
  for (const [flag, port] of Object.entries(listeners)) {
    if (port === undefined || isLoopback(port) || values["token-file"] !== undefined) continue;
    throw new Error(
      `${flag} ${port} can be reached from other machines: pass --token-file or --insecure`,
    );
  }
  if (!isLoopback(peer) && values["secret-file"] === undefined && values.ca === undefined) {
    throw new Error(
      `--peer ${peer} can be reached from other machines: pass --secret-file, --ca or --insecure`,
    );
  }
}

export function isLoopback(address: string): boolean {
  return /^(?:localhost|127\.\d+\.\d+\.\d+|\[::1\]):\d+$/.test(address);
}

/**
 * Builds the access policy and reloads the token file when it changes. Throws if the file is
 * invalid.
 */
export function loadAccessPolicy(
  { tokenFile, hosts, corsOrigins, warnings }: AccessFlags,
  log: Log,
): AccessPolicy {
  for (const warning of warnings) log.log("warn", warning, { event: "flag.ignored" });
  const policy = { hosts, corsOrigins };
  if (tokenFile === undefined) return { ...policy, tokens: () => undefined };
  const logFailure = (_: readonly string[], reason: string) =>
    log.log("error", "failed to reload token file; keeping the previous tokens", {
      event: "tokens.reload_failed",
      tokenFile,
      reason,
    });
  try {
    const tokens = watchFiles([tokenFile], ([text]) => TokenTable.parse(text), logFailure);
    tokens.onChange((table) =>
      log.log("info", "tokens replaced", { event: "tokens.replaced", count: table.size })
    );
    return { ...policy, tokens: () => tokens.current };
  } catch (cause) {
    throw new Error(`Cannot use --token-file ${tokenFile}: ${(cause as Error).message}`, { cause });
  }
}
