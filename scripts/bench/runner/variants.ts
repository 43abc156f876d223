// Pontoon clusters whose benchmark needs its own data, client or side process.

import { createHash } from "node:crypto";
import { fill } from "../support/fill.ts";
import { createHttpSender } from "../support/http_connection.ts";
import { connectByHttp, pick } from "./clients.ts";
import type { System } from "./runner.ts";
import { pontoon } from "./systems.ts";

const DOCUMENT_COUNT = 2000;
const DOCUMENTS_PER_BATCH = 16;
const SCRAPE_INTERVAL_MS = 1000;
const TOKEN = "t".repeat(40);
const encoder = new TextEncoder();

/** Generates typical JSON, with repeated field names and varying numbers. */
function createDocument(sizeBytes: number, salt: number): string {
  let text = "[";
  for (let id = salt; text.length < sizeBytes; id++) {
    const user = `user-${id * 7919 % 10_007}`;
    text += JSON.stringify({ id, user, active: id % 3 === 0, score: Math.sin(id) }) + ",";
  }
  return text.slice(0, sizeBytes - 1) + "]";
}

/** Describes a cluster that stores JSON documents. The workload `get-zstd` accepts compression. */
export function withDocuments(compression: string, sizeBytes: number, nodes: number): System {
  return pontoon(`${sizeBytes} bytes, ${compression}`, {
    nodes,
    flags: ["--compression", compression, "--compression-threshold", "1"],
    isAtLeader: true,
    keyCount: 0,
    clients: [],
    connect: async ([{ http }]) => {
      const createPut = (i: number) => ({ key: `d${i}`, value: createDocument(sizeBytes, i * 13) });
      await fill(http, DOCUMENT_COUNT, createPut, DOCUMENTS_PER_BATCH);
      const body = encoder.encode(createDocument(sizeBytes, 0));
      const send = createHttpSender([http]);
      const sendAcceptingZstd = createHttpSender([http], "accept-encoding: zstd\r\n");
      const pickPath = () => `/key/d${pick(DOCUMENT_COUNT)}`;
      return {
        http: {
          "put": () => send("PUT", pickPath(), body),
          "get": () => send("GET", `${pickPath()}?raw`),
          "get-zstd": () => sendAcceptingZstd("GET", `${pickPath()}?raw`),
        },
      };
    },
  });
}

/** Describes a cluster with the workload `increment`. It fails if the counter ends up wrong. */
export function withCounter(): System {
  return pontoon("Pontoon", {
    isAtLeader: true,
    clients: [],
    connect: ([{ http }], stack) => {
      const send = createHttpSender([http]);
      const body = encoder.encode("{}");
      let acknowledged = 0;
      stack.defer(async () => {
        const value = await (await fetch(`http://${http}/key/counter?raw`)).text();
        console.log(`${acknowledged} increments were acknowledged, and the counter is ${value}`);
        if (value !== String(acknowledged)) Deno.exitCode = 1;
      });
      const increment = async () => {
        const succeeded = await send("POST", "/key/counter/increment", body);
        if (succeeded) acknowledged++;
        return succeeded;
      };
      return { http: { ...connectByHttp([http]), increment } };
    },
  });
}

/** Starts an OpenTelemetry collector, and returns the variables that make a node export to it. */
function startCollector(stack: AsyncDisposableStack): Record<string, string> {
  let receivedBytes = 0;
  const listen = { hostname: "127.0.0.1", port: 0, onListen: () => {} };
  const collector = Deno.serve(listen, async (request) => {
    receivedBytes += (await request.arrayBuffer()).byteLength;
    return Response.json({});
  });
  stack.defer(async () => {
    await collector.shutdown();
    console.log(`the collector received ${Math.round(receivedBytes / 1024)} KiB`);
    if (receivedBytes === 0) Deno.exitCode = 1;
  });
  return {
    OTEL_DENO: "true",
    OTEL_EXPORTER_OTLP_PROTOCOL: "http/protobuf",
    OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${collector.addr.port}`,
    OTEL_SERVICE_NAME: "pontoon",
  };
}

/** Describes a cluster with bearer tokens, logs and a metrics scrape every second. */
export function observed(name: string, { hasTracing }: { readonly hasTracing: boolean }): System {
  const start: System["start"] = (stack) => {
    const tokenFile = Deno.makeTempFileSync({ prefix: "pontoon-tokens-" });
    stack.defer(() => Deno.removeSync(tokenFile));
    const sha256 = createHash("sha256").update(TOKEN).digest("hex");
    const tokens = [{ name: "bench", sha256, roles: ["read", "write", "admin"] }];
    Deno.writeTextFileSync(tokenFile, JSON.stringify({ tokens }));
    return pontoon(name, {
      flags: ["--token-file", tokenFile, "--log-level", "info"],
      env: hasTracing ? startCollector(stack) : {},
      keyCount: 0,
      clients: [],
      connect: (nodes) => {
        const hosts = nodes.map(({ http }) => http);
        const header = `authorization: Bearer ${TOKEN}\r\n`;
        const scrapers = hosts.map((host) => createHttpSender([host], header));
        const scrape = () => scrapers.forEach((send) => send("GET", "/metrics"));
        stack.adopt(setInterval(scrape, SCRAPE_INTERVAL_MS), clearInterval);
        return { http: connectByHttp(hosts, header) };
      },
    }).start(stack);
  };
  return { name, start };
}
