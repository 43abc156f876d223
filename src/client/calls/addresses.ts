// Parses the addresses of nodes, as users give them to `connect` and to the CLI.

import { redactAddress } from "../../base/redaction.ts";

const SCHEME = /^https?:\/\//i;

/**
 * Returns the address as a URL whose scheme is in lower case. `scheme` is used if it has none. A
 * port alone, such as `7001` or `:7001`, is on loopback.
 */
export function completeAddress(address: string, scheme = "http:"): string {
  if (SCHEME.test(address)) return address.replace(SCHEME, (given) => given.toLowerCase());
  const port = /^:?(\d{1,5})\/?$/.exec(address)?.[1];
  return `${scheme}//${port === undefined ? address : `127.0.0.1:${port}`}`;
}

/** Normalizes a URL or `host:port` to a base URL, which keeps a path prefix. Throws `TypeError`. */
export function baseUrl(address: string, scheme?: string): string {
  // The address is not quoted, because such a URL often holds a password.
  if (/^(redis|valkey)s?:\/\//i.test(address)) {
    throw new TypeError(
      "Cannot connect to a redis:// URL: this client speaks HTTP. Give it a node's HTTP address, " +
        "such as http://127.0.0.1:7001, or give this URL to a Redis client",
    );
  }
  const refusal = `Cannot connect to "${redactAddress(address)}"`;
  let url: URL;
  try {
    url = new URL(completeAddress(address, scheme));
  } catch {
    throw new TypeError(`${refusal}: it is neither a URL nor HOST:PORT`);
  }
  if (url.username || url.password || url.search || url.hash) {
    throw new TypeError(
      `${refusal}: give http://HOST:PORT, an optional path prefix and nothing else`,
    );
  }
  return url.origin + url.pathname.replace(/\/+$/, "");
}

/** Splits a list of addresses at its commas. A comma within a path prefix separates nothing. */
export function splitAddresses(list: string): string[] {
  return list.split(/,\s*(?=https?:\/\/)/i)
    .flatMap((part) => /^(https?:\/\/)?[^/]*\/?$/i.test(part) ? part.split(",") : part)
    .map((address) => address.trim()).filter((address) => address !== "");
}
