// Loads a node's certificates and peer secrets, and reloads them when their files change.
//
// Open links outlive their credentials, so a bad reload would show only at the next reconnect,
// possibly on all nodes at once. A reload that would lock the node out is therefore rejected.

import { bytesEqual } from "../../base/bytes.ts";
import type { Log } from "../ports.ts";
import {
  findUncoveredHosts,
  isServerAuthOnly,
  isTrusted,
  isValidAt,
  type TlsMaterial,
  type TlsSource,
  validateTls,
} from "./tls_material.ts";
import { watchFiles, watchPaths } from "./watched_file.ts";

/** The host names or IP addresses that a node advertises. */
export interface AdvertisedHosts {
  readonly http: string;
  readonly peer: string;
}

/** A reason why the other side will reject a certificate. */
interface Flaw {
  readonly event: `tls.${string}`;
  readonly message: string;
  /** Addresses that the certificate lacks. */
  readonly missing?: readonly string[];
  /** Whether clients may never meet the flaw, because they use another name for the node. */
  readonly isTolerable?: boolean;
}

function listFlaws({ cert, ca }: TlsMaterial, hosts: AdvertisedHosts): Flaw[] {
  const flaws: Flaw[] = [];
  if (!isValidAt(cert, Date.now())) {
    flaws.push({ event: "tls.not_valid", message: "certificate has expired or is not valid yet" });
  }
  if (ca !== undefined && !isTrusted(cert, ca, Date.now())) {
    flaws.push({
      event: "tls.not_trusted",
      message: "certificate has no valid chain to this node's CA, so peers will reject it",
    });
  }
  if (ca !== undefined && isServerAuthOnly(cert)) {
    flaws.push({
      event: "tls.client_auth_missing",
      message:
        "certificate is for servers only, so peers will reject connections from this node; reissue it with clientAuth",
    });
  }
  const missing = findUncoveredHosts(cert, [hosts.http, ...ca === undefined ? [] : [hosts.peer]]);
  if (missing.length > 0) {
    flaws.push({
      event: "tls.address_not_covered",
      message:
        "certificate does not cover an address of this node; connections to that address will fail",
      missing,
      isTolerable: ca === undefined || !missing.includes(hosts.peer),
    });
  }
  return flaws;
}

/** Logs an error for each flaw of a certificate, which otherwise only the other side would see. */
export function logCertificateFlaws(material: TlsMaterial, hosts: AdvertisedHosts, log: Log): void {
  for (const { message, event, missing } of listFlaws(material, hosts)) {
    const remedy = "issue a new certificate; it is reloaded without a restart";
    log.log("error", message, { event, ...missing && { missing }, remedy });
  }
}

/**
 * Loads a certificate, a key and optionally a CA. Throws if they are malformed. A reload is
 * rejected if it has a flaw that the current files do not have.
 */
export function loadTls(
  files: readonly string[],
  hosts: AdvertisedHosts,
  log: () => Log,
): TlsSource {
  const listFatal = (material: TlsMaterial) =>
    listFlaws(material, hosts).filter(({ isTolerable }) => !isTolerable);
  const parse = (texts: readonly string[], previous: TlsMaterial | undefined) => {
    const material = validateTls(texts);
    const known = listFatal(previous ?? material).map(({ event }) => event);
    const defect = listFatal(material).find(({ event }) => !known.includes(event));
    if (defect !== undefined) throw new Error(`Cannot use the new files: the ${defect.message}`);
    return material;
  };
  const tls = watchFiles(files, parse, (_, reason) => {
    const message = "failed to reload certificates; keeping the previous ones";
    log().log("error", message, { event: "tls.reload_failed", files, reason });
  });
  tls.onChange((material) => {
    log().log("info", "certificates replaced", { event: "tls.certificates_replaced", files });
    logCertificateFlaws(material, hosts, log());
  });
  return tls;
}

/** Reads the second secret. An absent or empty file means that there is none. */
function readSecondSecret(path: string | undefined): Uint8Array[] {
  try {
    return path === undefined ? [] : [Deno.readFileSync(path)].filter(({ length }) => length > 0);
  } catch (cause) {
    if (cause instanceof Deno.errors.NotFound) return [];
    throw cause;
  }
}

/**
 * Loads the peer secret and optionally a second one, and returns a function that lists the current
 * ones. Throws if the first is empty, which would disable authentication. A reload may change the
 * first secret only to the second, which the peers have had time to learn.
 */
export function loadSecrets(
  path: string,
  secondPath: string | undefined,
  log: () => Log,
): () => readonly Uint8Array[] {
  const read = (previous: readonly Uint8Array[] | undefined): readonly Uint8Array[] => {
    const first = Deno.readFileSync(path);
    if (first.length === 0) throw new Error(`--secret-file ${path} is empty (--help)`);
    if (previous?.some((secret) => bytesEqual(secret, first)) === false) {
      throw new Error("Cannot use the new secret without a restart: it was not the second secret");
    }
    const second = readSecondSecret(secondPath);
    // The files are equal in the middle of a swap, during which both secrets must stay valid.
    const isSwapping = second.some((secret) => bytesEqual(secret, first));
    const others = isSwapping ? previous ?? [] : second;
    return [first, ...others.filter((secret) => !bytesEqual(secret, first))];
  };
  const files = secondPath === undefined ? [path] : [path, secondPath];
  const secrets = watchPaths(files, read, (_, reason) => {
    const message = "failed to reload peer secrets; keeping the previous ones";
    log().log("error", message, { event: "secrets.reload_failed", files, reason });
  });
  secrets.onChange(({ length: count }) =>
    log().log("info", "peer secrets replaced", { event: "secrets.replaced", count })
  );
  return () => secrets.current;
}
