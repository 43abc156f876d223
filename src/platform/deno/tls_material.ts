// Validation of TLS certificates and keys, and support for rotating them at run time. Unusable
// files are rejected before any listener is closed, and listeners are replaced one rotation at a
// time.

import { X509Certificate } from "node:crypto";

/** Certificate, private key and optional CA in PEM format. */
export interface TlsMaterial {
  readonly cert: string;
  readonly key: string;
  /** Trusted certificate authorities, required for TLS on peer links. */
  readonly ca?: string;
}

/** Source of certificates that may be rotated while the node runs. */
export interface TlsSource {
  readonly current: TlsMaterial;
  /** Whether newer files than the current ones have been rejected. */
  readonly isRejected?: boolean;
  onChange(callback: (material: TlsMaterial) => void): void;
}

const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;

/**
 * Validates the PEM contents of a certificate, a key and an optional CA. Throws if a server could
 * not start with them, for example when only one of the files has been replaced so far. The check
 * opens a temporary listener, because only a listener enforces all requirements.
 */
export function validateTls([cert, key, ca]: readonly string[]): TlsMaterial {
  try {
    Deno.listenTls({ hostname: "127.0.0.1", port: 0, cert, key }).close();
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new Error(`Cannot use certificate and key: ${reason}`, { cause });
  }
  if (ca !== undefined) checkAuthorities(ca);
  return { cert, key, ca };
}

/** Throws unless `ca` has certificates, all of them well-formed. */
export function checkAuthorities(ca: string): void {
  const certificates = ca.match(PEM_CERTIFICATE) ?? [];
  if (certificates.length === 0) throw new Error("Cannot use the CA: it contains no certificate");
  for (const [i, pem] of certificates.entries()) {
    try {
      new X509Certificate(pem);
    } catch (cause) {
      throw new Error(`Cannot use the CA: certificate ${i + 1} is malformed`, { cause });
    }
  }
}

function parseCertificates(pem: string): X509Certificate[] {
  return (pem.match(PEM_CERTIFICATE) ?? []).map((block) => new X509Certificate(block));
}

function isCurrent({ validFrom, validTo }: X509Certificate, nowMs: number): boolean {
  return Date.parse(validFrom) <= nowMs && nowMs <= Date.parse(validTo);
}

/** Returns whether the first certificate in `cert` is within its period of validity. */
export function isValidAt(cert: string, nowMs: number): boolean {
  return isCurrent(parseCertificates(cert)[0], nowMs);
}

/** DER object identifier of RSASSA-PSS signatures (RFC 4055). */
const RSA_PSS = "\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a";

function isIssuedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  if (certificate.issuer !== issuer.subject) return false;
  // Deno cannot verify such a signature here, although its TLS does, so the names must suffice.
  if (certificate.raw.toString("latin1").includes(RSA_PSS)) return true;
  try {
    return certificate.verify(issuer.publicKey);
  } catch {
    // The issuer's key is of another type than the signature.
    return false;
  }
}

/**
 * Returns whether signatures lead from the first certificate in `cert` to one in `ca`, through
 * currently valid intermediates in `cert`.
 */
export function isTrusted(cert: string, ca: string, nowMs: number): boolean {
  const [leaf, ...others] = parseCertificates(cert);
  const authorities = parseCertificates(ca);
  const intermediates = others.filter((issuer) => issuer.ca && isCurrent(issuer, nowMs));
  // Iterating over a set also visits the members that are added meanwhile.
  const reached = new Set([leaf]);
  for (const certificate of reached) {
    if (authorities.some((authority) => isIssuedBy(certificate, authority))) return true;
    for (const issuer of intermediates) if (isIssuedBy(certificate, issuer)) reached.add(issuer);
  }
  return false;
}

/**
 * DER object identifiers (RFC 5280 §4.2.1.12) of the extended key usage extension, and of the
 * usages that allow client authentication.
 */
const EXTENDED_KEY_USAGE = "\x06\x03\x55\x1d\x25";
const CLIENT_USES = ["\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x02", "\x06\x04\x55\x1d\x25\x00"];

/**
 * Returns whether the first certificate in `cert` is restricted to server authentication. Nodes
 * also connect to each other as TLS clients, so peers would reject such a certificate.
 */
export function isServerAuthOnly(cert: string): boolean {
  const [pem = ""] = cert.match(PEM_CERTIFICATE) ?? [];
  const der = atob(pem.replace(/-----[^-]+-----|\s/g, ""));
  const extension = der.indexOf(EXTENDED_KEY_USAGE);
  if (extension < 0) return false;
  let at = extension + EXTENDED_KEY_USAGE.length;
  // An optional `critical` boolean precedes an octet string, whose length takes one byte up to 127.
  if (der.charCodeAt(at) === 0x01) at += 3;
  const lengthBytes = der.charCodeAt(at + 1);
  if (der.charCodeAt(at) !== 0x04 || lengthBytes > 127) return false;
  const uses = der.slice(at + 2, at + 2 + lengthBytes);
  return !CLIENT_USES.some((use) => uses.includes(use));
}

/**
 * Returns the host names and IP addresses in `hosts` that the first certificate in `cert` does not
 * cover. A client that connects to such a host rejects the certificate.
 */
export function findUncoveredHosts(cert: string, hosts: readonly string[]): string[] {
  const [pem = ""] = cert.match(PEM_CERTIFICATE) ?? [];
  const names = new X509Certificate(pem).subjectAltName?.split(", ") ?? [];
  return [...new Set(hosts)].filter((host) => !names.some((name) => matchesAltName(name, host)));
}

/** Returns whether a subject alternative name, such as `DNS:*.example`, matches `host`. */
function matchesAltName(name: string, host: string): boolean {
  const hostname = host.replace(/^\[|\]$/g, "").toLowerCase();
  const [, kind, value] = /^([^:]+):(.*)$/.exec(name.toLowerCase()) ?? [];
  if (kind !== "dns") return kind === "ip address" && canonicalIp(value) === canonicalIp(hostname);
  return value === hostname ||
    value.startsWith("*.") && hostname.slice(hostname.indexOf(".")) === value.slice(1);
}

/** Normalizes an IPv6 address with the URL parser. Other addresses are returned unchanged. */
function canonicalIp(address: string): string {
  if (!address.includes(":")) return address;
  return URL.parse(`http://[${address}]/`)?.hostname ?? address;
}

/**
 * Returns a function that runs `step` without overlap. Any number of calls during a run are
 * coalesced into one further run. If two steps replaced a listener concurrently, one of them would
 * wait for its address indefinitely.
 */
export function oneAtATime(step: () => Promise<void>): () => Promise<void> {
  let isRequested = false;
  let running: Promise<void> | undefined;
  const run = async () => {
    while (isRequested) {
      isRequested = false;
      await step();
    }
    running = undefined;
  };
  return () => {
    isRequested = true;
    return running ??= run();
  };
}
