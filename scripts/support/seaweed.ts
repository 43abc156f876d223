// Starts SeaweedFS as an S3 server on loopback, for tests and benchmarks of backups.

import { existsSync } from "node:fs";
import { AwsClient } from "aws4fetch";
import { findProgram } from "./find_program.ts";
import { freePorts } from "./ports.ts";
import { until } from "./wait.ts";

const CREDENTIALS = { accessKeyId: "backup", secretAccessKey: "loopback-only" };
const START_TIMEOUT_MS = 90_000;

export interface S3Server extends AsyncDisposable {
  readonly port: number;
  /** The variables with which `kv` reaches the server. Its bucket is `backups`. */
  readonly env: Readonly<Record<string, string>>;
  /** Sends a signed request for a key of the bucket, or with a query for the bucket itself. */
  request(key: string, init?: RequestInit): Promise<Response>;
}

/** Returns the path of `weed`, from PONTOON_WEED or PATH, or undefined if it is not installed. */
export function findWeed(): string | undefined {
  const path = Deno.env.get("PONTOON_WEED") || findProgram("weed");
  return path !== undefined && existsSync(path) ? path : undefined;
}

export async function startSeaweed(): Promise<S3Server> {
  const program = findWeed();
  if (program === undefined) {
    throw new Error("Cannot find weed: install seaweedfs from conda-forge");
  }
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-s3-" });
  const credentials = [{
    accessKey: CREDENTIALS.accessKeyId,
    secretKey: CREDENTIALS.secretAccessKey,
  }];
  const identities = [{ name: "backup", credentials, actions: ["Admin"] }];
  Deno.writeTextFileSync(`${dir}/s3.json`, JSON.stringify({ identities }));
  const ports = freePorts(8);
  const flags = {
    ...Object.fromEntries(["s3", "master", "volume", "filer"].flatMap((part, i) => {
      return [[`${part}.port`, ports[2 * i]], [`${part}.port.grpc`, ports[2 * i + 1]]];
    })),
    dir,
    ip: "127.0.0.1",
    "ip.bind": "127.0.0.1",
    "master.telemetry": false,
    "master.peers": "none",
    "master.volumeSizeLimitMB": 1024,
    "volume.max": 50,
    "filer.localSocket": `${dir}/filer.sock`,
    s3: true,
    "s3.config": `${dir}/s3.json`,
    "s3.localSocket": `${dir}/s3.sock`,
    "s3.port.iceberg": 0,
  };
  const child = new Deno.Command(program, {
    args: [
      `-logdir=${dir}`,
      "server",
      ...Object.entries(flags).map(([name, value]) => `-${name}=${value}`),
    ],
    cwd: dir,
    clearEnv: true,
    env: { HOME: dir, TMPDIR: dir },
    stdin: "null",
    stdout: "null",
    stderr: "null",
  }).spawn();
  let hasExited = false;
  const exited = child.status.then(() => hasExited = true);
  const endpoint = `http://127.0.0.1:${ports[0]}`;
  const client = new AwsClient({ ...CREDENTIALS, service: "s3", region: "us-east-1", retries: 0 });
  const server: S3Server = {
    port: ports[0],
    env: {
      AWS_ENDPOINT_URL_S3: endpoint,
      AWS_REGION: "us-east-1",
      AWS_ACCESS_KEY_ID: CREDENTIALS.accessKeyId,
      AWS_SECRET_ACCESS_KEY: CREDENTIALS.secretAccessKey,
    },
    request: (key, init) => client.fetch(`${endpoint}/backups/${key}`, init),
    async [Symbol.asyncDispose]() {
      if (!hasExited) child.kill("SIGKILL");
      await exited;
      Deno.removeSync(dir, { recursive: true });
    },
  };
  const put = async (key: string, body?: string) => {
    const signal = AbortSignal.timeout(20_000);
    const response = await server.request(key, { method: "PUT", body, signal }).catch(() => null);
    await response?.body?.cancel();
    return response?.ok === true;
  };
  try {
    await until("SeaweedFS stores an object", START_TIMEOUT_MS, async () => {
      if (hasExited) throw new Error("SeaweedFS has exited");
      await put("");
      return await put("ready", "x".repeat(10_000));
    });
  } catch (error) {
    await server[Symbol.asyncDispose]();
    throw error;
  }
  return server;
}
