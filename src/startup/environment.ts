// Opens the platform of a node, with the secrets, certificates and tokens that its flags name.

import type { AccessPolicy } from "../http/access/mod.ts";
import {
  createDenoPlatform,
  loadSecrets,
  loadTls,
  logCertificateFlaws,
} from "../platform/deno/mod.ts";
import type { NodeConfig } from "../node/config.ts";
import type { Log, Platform } from "../platform/ports.ts";
import type { Invocation } from "./read_flags.ts";
import { loadAccessPolicy } from "./security.ts";

export interface Environment {
  readonly platform: Platform;
  readonly access: AccessPolicy;
  readonly secret: NodeConfig["secret"];
}

/**
 * Throws a `DiskError` if the data directory is unusable, and another error if a file of secrets,
 * certificates or tokens is.
 */
export function openEnvironment(
  { config, dataDir, logLevel, security }: Invocation,
  adapt: (platform: Platform) => Platform,
): Environment {
  const { tlsFiles, secretFile, secondSecretFile } = security;
  const { advertiseHttp = config.http, advertisePeer = config.peer } = config;
  const [http, peer] = [advertiseHttp, advertisePeer].map((address) =>
    address.replace(/:\d+$/, "")
  );
  // The log is needed only on a reload, by which time `platform` is initialized.
  const log = (): Log => platform.log;
  const secret = secretFile === undefined
    ? new Uint8Array(0)
    : loadSecrets(secretFile, secondSecretFile, log);
  const tls = tlsFiles.length === 0 ? undefined : loadTls(tlsFiles, { http, peer }, log);
  const platform = adapt(createDenoPlatform({ dataDir, logLevel, name: config.name, tls }));
  if (tls !== undefined) logCertificateFlaws(tls.current, { http, peer }, platform.log);
  return { platform, access: loadAccessPolicy(security, platform.log), secret };
}
