// Test fixture: runs the repository commands in-process, and serves a bucket on loopback.

import { assertEquals } from "@std/assert";
import { readdirSync } from "node:fs";
import { until } from "../../../scripts/support/wait.ts";
import { run } from "../terminal.ts";
import { FakeS3 } from "./fake_s3.ts";
import { LoopbackCluster, seen } from "./loopback_cluster.ts";

export const kv = (cluster, ...args) => run([...args, "-e", cluster.url]);
const waitFor = (what, holds) => until(what, 60_000, holds);
export const list = async (url) => JSON.parse((await run(["backups", url, "-o", "json"])).out);
export const filesOf = (path) =>
  readdirSync(path, { recursive: true }).map((name) => `${path}/${name}`)
    .filter((name) => Deno.statSync(name).isFile).sort();

export async function good(cluster, ...args) {
  const end = await kv(cluster, ...args);
  assertEquals(end.code, 0, `${args.join(" ")}: ${end.err}`);
  return end;
}

export async function restoredValue(url, ...flags) {
  await using target = new LoopbackCluster("target");
  await good(target, "restore", url, ...flags);
  return seen(target).get("a").value;
}

export function startAgent(cluster, url, flags = [], env = {}) {
  let send, hasEnded = false;
  const agent = {
    log: "",
    says: (pattern) =>
      waitFor(`the log matches ${pattern}`, () => hasEnded || pattern.test(agent.log)),
    ended: () => ended,
    stop: () => (send("SIGTERM"), ended),
    [Symbol.asyncDispose]: () => agent.stop(),
  };
  const ended = run(["backup", url, "--continuous", "-e", cluster.url, ...flags], {
    env,
    onStart: (given) => send = given,
    onNote: (text) => agent.log += text,
  }).finally(() => hasEnded = true);
  return agent;
}

/** Serves a `FakeS3` on loopback. `intercept` can replace a response. */
export function serveS3() {
  const s3 = Object.assign(new FakeS3(), { intercept: (_request, respond) => respond() });
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const { method, url, headers } = request;
    const body = await request.bytes();
    return s3.intercept(
      { method, url, headers, body },
      () => s3.handle(method, url, headers, body),
    );
  });
  const env = {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${server.addr.port}`,
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: "secret",
  };
  return Object.assign(s3, { env, [Symbol.asyncDispose]: () => server.shutdown() });
}
