// Detects optional programs and data that some tests need. A missing one is printed in the form
// that the test runner counts as a skip. With PONTOON_TEST_REQUIRE=1 it is a failure.

import { existsSync } from "node:fs";
import { findProgram } from "../../scripts/support/find_program.ts";
import { findWeed } from "../../scripts/support/seaweed.ts";

/** The executable and the Debian package of each optional program. */
const PROGRAMS = {
  chromium: { program: "chromium", apt: "chromium" },
  curl: { program: "curl", apt: "curl" },
  etcd: { program: "etcd", apt: "etcd-server" },
  faketime: { program: "faketime", apt: "faketime" },
  haproxy: { program: "haproxy", apt: "haproxy" },
  mariadbd: { program: "mariadbd", apt: "mariadb-server" },
  "mkfs.ext4": { program: "mkfs.ext4", apt: "e2fsprogs" },
  "nats-server": { program: "nats-server", apt: "nats-server" },
  nginx: { program: "nginx", apt: "nginx" },
  node: { program: "node", apt: "nodejs" },
  nft: { program: "nft", apt: "nftables" },
  openssl: { program: "openssl", apt: "openssl" },
  pgrep: { program: "pgrep", apt: "procps" },
  postgres: { program: "postgres", apt: "postgresql" },
  promtool: { program: "promtool", apt: "prometheus" },
  python3: { program: "python3", apt: "python3" },
  "redis-server": { program: "redis-server", apt: "redis-server" },
  ssh: { program: "ssh", apt: "openssh-client" },
  sshd: { program: "sshd", apt: "openssh-server" },
  "systemd-analyze": { program: "systemd-analyze", apt: "systemd" },
  tc: { program: "tc", apt: "iproute2" },
  zsh: { program: "zsh", apt: "zsh" },
} as const;

/** Debian's Python, which finds the modules that apt installs. */
export const SYSTEM_PYTHON = "/usr/bin/python3";
const REDIS_PY = { path: "/usr/lib/python3/dist-packages/redis", apt: "python3-redis" } as const;

/** A program, or the Python Redis client. */
export type Need = keyof typeof PROGRAMS | "redis-py" | "weed" | "actionlint";

/**
 * The sorted Debian packages of all optional programs, except Node, which `npx` already implies.
 */
export const APT_PACKAGES: readonly string[] = [...Object.values(PROGRAMS), REDIS_PY].map((
  { apt },
) => apt)
  .filter((apt) => apt !== PROGRAMS.node.apt).sort();

function reasonOf(need: Need): string | undefined {
  if (need === "weed") {
    return findWeed() === undefined
      ? "needs weed on PATH or in PONTOON_WEED (micromamba install -c conda-forge seaweedfs)"
      : undefined;
  }
  if (need === "actionlint") {
    return findProgram(need) === undefined
      ? "needs actionlint (micromamba install -c conda-forge actionlint)"
      : undefined;
  }
  if (need === "redis-py") {
    return existsSync(REDIS_PY.path)
      ? undefined
      : `needs redis-py (apt-get install ${REDIS_PY.apt})`;
  }
  const { program, apt } = PROGRAMS[need];
  return findProgram(program) === undefined
    ? `needs ${program} (apt-get install ${apt})`
    : undefined;
}

/**
 * Returns whether a need is missing, for use as `Deno.test({ name, ignore: lacks("etcd"), fn })`.
 *
 * @returns true after printing `skipped: needs X (apt-get install Y)`
 * @throws if the need is missing and PONTOON_TEST_REQUIRE=1, so that the file fails to load
 */
export function lacks(need: Need): boolean {
  const reason = reasonOf(need);
  if (reason === undefined) return false;
  if (Deno.env.get("PONTOON_TEST_REQUIRE") === "1") throw new Error(reason);
  console.log(`skipped: ${reason}`);
  return true;
}

/**
 * Returns whether conformance data is missing at `path`. No package installs that data, so it is
 * required only if PONTOON_SHARED names its folder, and the function then throws.
 */
export function lacksData(path: string | URL): boolean {
  if (existsSync(path)) return false;
  if (Deno.env.get("PONTOON_SHARED")) throw new Error(`Cannot find the conformance data: ${path}`);
  console.log("skipped: the conformance data is absent (deno task conformance fetches it)");
  return true;
}
