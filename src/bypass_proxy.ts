// Keeps a tool's traffic to this machine away from `HTTP_PROXY`, to which `fetch` would otherwise send
// even loopback requests. Other hosts, such as S3 and the package registry, still use the proxy.

const PROXY_VARIABLES = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"];
/** Not every program that a tool starts understands a range, so 127.0.0.1 is also listed. */
const LOOPBACK_HOSTS = ["localhost", "127.0.0.1", "127.0.0.0/8", "::1"];

function readVariable(name: string): string | undefined {
  return Deno.env.get(name) || Deno.env.get(name.toLowerCase());
}

/**
 * Adds the loopback addresses and `hosts` to `NO_PROXY`, which child processes inherit. Call it
 * before the first `fetch` or HTTP client, which reads the variable once.
 * Without `--allow-env` it does nothing.
 */
export function bypassProxy(...hosts: string[]): void {
  if (Deno.permissions.querySync({ name: "env" }).state !== "granted") return;
  if (!PROXY_VARIABLES.some(readVariable)) return;
  const names = ["NO_PROXY", "no_proxy"];
  const listed = names.flatMap((name) => Deno.env.get(name)?.split(",") ?? [])
    .map((host) => host.trim()).filter((host) => host !== "");
  if (listed.includes("*")) return;
  const all = new Set([...listed, ...LOOPBACK_HOSTS, ...hosts]);
  for (const name of names) Deno.env.set(name, [...all].join());
}
