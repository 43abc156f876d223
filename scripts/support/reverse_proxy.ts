// Starts nginx or HAProxy in front of a test cluster, with the programs' default settings.

import { TestCluster } from "./cluster.ts";
import { findProgram } from "./find_program.ts";
import { freePorts } from "./ports.ts";
import { until } from "./wait.ts";

export type ProxyName = "nginx" | "haproxy";

export interface ReverseProxy extends AsyncDisposable {
  readonly url: string;
}

/**
 * Path prefix under which nginx also serves the cluster. There it decodes and normalizes paths, and
 * compresses responses.
 */
export const NGINX_PREFIX = "/store/v1";

function nginxConfig(port: number, nodes: readonly string[]): string {
  const folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  return `daemon off; master_process off; pid nginx.pid;
events {}
http {
  access_log off;
  ${folders.map((name) => `${name}_temp_path ${name};`).join(" ")}
  upstream pontoon { ${nodes.map((node) => `server ${node};`).join(" ")} }
  server {
    listen 127.0.0.1:${port};
    proxy_set_header Host $http_host;
    location / { proxy_pass http://pontoon; }
    location ${NGINX_PREFIX}/ {
      proxy_pass http://pontoon/;
      gzip on;
      gzip_types application/json text/plain;
    }
  }
}
`;
}

function haproxyConfig(
  port: number,
  nodes: readonly string[],
  mode = "http",
  settings: readonly string[] = [],
): string {
  return `defaults
  mode ${mode}
  balance roundrobin
  timeout connect 5s
  timeout client 50s
  timeout server 50s
listen pontoon
  bind 127.0.0.1:${port}
  ${mode === "http" ? "option httpchk GET /health/ready" : ""}
${settings.map((line) => `  ${line}\n`).join("")}${
  nodes.map((node, i) => `  server n${i + 1} ${node} check`).join("\n")
}
`;
}

/**
 * Starts a proxy for the nodes at these `HOST:PORT` addresses, and waits until it forwards.
 *
 * @param haproxySettings Lines that override HAProxy's defaults.
 */
export async function startProxy(
  name: ProxyName,
  nodes: readonly string[],
  port: number = freePorts(1)[0],
  haproxySettings: readonly string[] = [],
): Promise<ReverseProxy> {
  const program = findProgram(name);
  if (program === undefined) throw new Error(`Cannot start ${name}: it is not installed`);
  const dir = Deno.makeTempDirSync({ prefix: `pontoon-${name}-` });
  const file = `${dir}/config`;
  const config = name === "nginx"
    ? nginxConfig(port, nodes)
    : haproxyConfig(port, nodes, "http", haproxySettings);
  Deno.writeTextFileSync(file, config);
  const args = name === "nginx"
    ? ["-p", dir, "-e", "error.log", "-c", file]
    : ["-q", "-db", "-f", file];
  const child = new Deno.Command(program, { args, stdin: "null", stdout: "null" }).spawn();
  const url = `http://127.0.0.1:${port}`;
  const stop = async () => {
    await child[Symbol.asyncDispose]();
    Deno.removeSync(dir, { recursive: true });
  };
  const forwards = async () => {
    const response = await fetch(`${url}/health/live`).catch(() => undefined);
    await response?.body?.cancel();
    return response?.ok;
  };
  try {
    await until(`${name} forwards requests`, 30_000, forwards);
  } catch (error) {
    await stop();
    throw error;
  }
  return { url, [Symbol.asyncDispose]: stop };
}

/** Starts HAProxy as a TCP balancer, which leads each connection to the next address. */
export async function startBalancer(
  addresses: readonly string[],
): Promise<ReverseProxy & { readonly port: number }> {
  const [port] = freePorts(1);
  const file = Deno.makeTempFileSync({ prefix: "pontoon-haproxy-" });
  Deno.writeTextFileSync(file, haproxyConfig(port, addresses, "tcp"));
  const args = ["-q", "-db", "-f", file];
  const child = new Deno.Command(findProgram("haproxy")!, { args, stdin: "null", stdout: "null" })
    .spawn();
  const stop = async () => {
    await child[Symbol.asyncDispose]();
    Deno.removeSync(file);
  };
  const accepts = () =>
    Deno.connect({ hostname: "127.0.0.1", port }).then((one) => (one.close(), true), () => false);
  try {
    await until("haproxy accepts connections", 30_000, accepts);
  } catch (error) {
    await stop();
    throw error;
  }
  return { port, url: `http://127.0.0.1:${port}`, [Symbol.asyncDispose]: stop };
}

/** Starts three nodes that advertise closed ports, so that clients can reach them only by proxy. */
export function startHiddenCluster(): TestCluster {
  const closed = freePorts(3);
  const nodeFlags = () => ["--advertise-http", `127.0.0.1:${closed.pop()}`];
  return TestCluster.start({ nodes: 3, partitions: 4, nodeFlags });
}
