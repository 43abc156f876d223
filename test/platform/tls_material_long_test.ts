// Tests TLS certificate validation and the rotation of certificates on running listeners.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { connect } from "node:net";
import { sleep } from "../../scripts/support/wait.ts";
import { BodyReader } from "../../src/http/request_body.ts";
import {
  DenoClock,
  DenoHttpServer,
  oneAtATime,
  TlsNetwork,
  validateTls,
} from "../../src/platform/deno/mod.ts";
import type { TlsMaterial, TlsSource } from "../../src/platform/deno/mod.ts";
import type { Log } from "../../src/platform/ports.ts";
import { lacks } from "../support/needs.ts";

/** Generates a self-signed certificate and its key with `openssl`. */
async function selfSigned(): Promise<TlsMaterial> {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-tls-" });
  const { success, stderr } = await new Deno.Command("openssl", {
    args: [
      ...["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"],
      ...["-keyout", `${dir}/key`, "-out", `${dir}/cert`, "-days", "2", "-subj", "/CN=test"],
      ...["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"],
    ],
    stdout: "null",
  }).output();
  assert(success, new TextDecoder().decode(stderr));
  const read = (name: string) => Deno.readTextFileSync(`${dir}/${name}`);
  const material = { cert: read("cert"), key: read("key"), ca: read("cert") };
  Deno.removeSync(dir, { recursive: true });
  return material;
}

class HandSource implements TlsSource {
  readonly #callbacks: ((material: TlsMaterial) => void)[] = [];
  current: TlsMaterial;

  constructor(current: TlsMaterial) {
    this.current = current;
  }

  onChange(callback: (material: TlsMaterial) => void): void {
    this.#callbacks.push(callback);
  }

  change(material: TlsMaterial): void {
    this.current = material;
    for (const callback of this.#callbacks) callback(material);
  }
}

const LOG: Log = { log: () => {}, with: () => LOG };

/** Retries `attempt` until it succeeds, for up to 30 seconds. */
async function reached(attempt: () => Promise<void>): Promise<void> {
  const deadlineMs = performance.now() + 30_000;
  for (;;) {
    try {
      return await attempt();
    } catch (cause) {
      if (performance.now() > deadlineMs) throw cause;
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }
}

function isFree(port: number): boolean {
  try {
    Deno.listen({ hostname: "127.0.0.1", port }).close();
    return true;
  } catch {
    return false;
  }
}

Deno.test({
  name: "usableTls() rejects certificates that a listener cannot use, and reports the reason",
  ignore: lacks("openssl"),
  async fn() {
    const [one, other] = [await selfSigned(), await selfSigned()];
    assertEquals(validateTls([one.cert, one.key]), { cert: one.cert, key: one.key, ca: undefined });
    assertEquals(validateTls([one.cert, one.key, one.ca!]), one);
    assertEquals(validateTls([one.cert, one.key, one.ca! + other.ca!]).ca, one.ca! + other.ca!);
    const half = (text: string) => text.slice(0, text.length / 2);
    for (
      const [texts, reason] of [
        [[one.cert, other.key], "certificate and key"],
        [[half(one.cert), one.key], "certificate and key"],
        [[one.cert, half(one.key)], "certificate and key"],
        [["", one.key], "certificate and key"],
        [[one.cert, ""], "certificate and key"],
        [[one.cert, one.key, ""], "the CA: it contains no certificate"],
        [[one.cert, one.key, half(one.ca!)], "the CA: it contains no certificate"],
        [[one.cert, one.key, one.ca! + other.ca!.replace("MII", "AAA")], "certificate 2"],
      ] as const
    ) {
      assertThrows(() => validateTls(texts), Error, reason);
    }
  },
});

Deno.test({
  name: "listeners switch to the latest of several certificates and release their address on close",
  ignore: lacks("openssl"),
  async fn() {
    const [first, second, third] = [await selfSigned(), await selfSigned(), await selfSigned()];
    const source = new HandSource(first);
    const http = await new DenoHttpServer(source).listen("127.0.0.1:0", () => new Response("here"));
    const peers = new TlsNetwork(source, LOG);
    const accepted = Promise.withResolvers<void>();
    const links = await peers.listen("127.0.0.1:0", (connection) => {
      connection.close();
      accepted.resolve();
    });
    source.change(second);
    source.change(third);
    await reached(async () => {
      using client = Deno.createHttpClient({ caCerts: [third.cert] });
      const response = await fetch(`https://${http.address}/`, { client });
      assertEquals(await response.text(), "here");
    });
    // The dialing side trusts only `third`, and presents it as its client certificate.
    await reached(async () => (await peers.dial(links.address, 5000)).close());
    await accepted.promise;
    links.close();
    await http.shutdown(0);
    for (const { address } of [links, http]) {
      const port = Number(address.split(":")[1]);
      await reached(() => Promise.resolve(assert(isFree(port), `${address} is still bound`)));
    }
  },
  // Deno's server closes its connections asynchronously, after the test has finished.
  sanitizeOps: false,
  sanitizeResources: false,
});

Deno.test("oneAtATime() coalesces calls during a run into one further run, and never overlaps runs", async () => {
  let runs = 0;
  let running = 0;
  const gates: (() => void)[] = [];
  const call = oneAtATime(async () => {
    assertEquals(++running, 1);
    runs++;
    await new Promise<void>((resolve) => gates.push(resolve));
    running--;
  });
  const ended = call();
  for (let i = 0; i < 3; i++) call();
  assertEquals(runs, 1);
  gates.shift()!();
  while (gates.length === 0) await Promise.resolve();
  assertEquals(runs, 2);
  gates.shift()!();
  await ended;
  assertEquals(runs, 2);
  const again = call();
  gates.shift()!();
  await again;
  assertEquals(runs, 3);
});

Deno.test({
  name: "an early error response reaches an HTTP/2 client that is still sending its body",
  ignore: lacks("openssl"),
  async fn() {
    const current = await selfSigned();
    const source: TlsSource = { current, onChange() {} };
    const server = await new DenoHttpServer(source).listen("127.0.0.1:0", () => {
      return new Response("too large", { status: 413 });
    });
    using client = Deno.createHttpClient({ caCerts: [current.cert], http1: false, http2: true });
    let sent = 0;
    const body = new ReadableStream<Uint8Array>({
      pull(controller) {
        sent++;
        if (sent > 400) controller.close();
        else controller.enqueue(new Uint8Array(64 * 1024));
      },
    });
    const response = await fetch(`https://${server.address}/`, { method: "PUT", body, client });
    assertEquals([response.status, await response.text()], [413, "too large"]);
    assertEquals(sent, 401, "the response must follow the end of the request body");
    await server.shutdown(100);
  },
});

Deno.test({
  name: "a peer without a certificate is refused and logged, and a mere hang-up is not logged",
  ignore: lacks("openssl"),
  async fn() {
    const material = await selfSigned();
    const reasons = [];
    const log = { log: (_level, _message, { reason }) => reasons.push(reason) };
    let accepted = 0;
    const links = await new TlsNetwork(new HandSource(material), log)
      .listen("127.0.0.1:0", () => accepted++);
    const address = { hostname: "127.0.0.1", port: Number(links.address.split(":")[1]) };
    const silent = await Deno.connect(address);
    await silent.closeWrite();
    await silent.read(new Uint8Array(1)).catch(() => {});
    silent.close();
    await new Promise((resolve) => {
      const socket = connect(address.port, address.hostname, () => socket.resetAndDestroy());
      socket.on("close", resolve);
    });
    using anonymous = await Deno.connectTls({ ...address, caCerts: [material.cert] });
    await anonymous.handshake();
    await reached(() => Promise.resolve(assert(accepted > 0 || /certif/.test(reasons.join()))));
    links.close();
    assertEquals([accepted, reasons.length], [0, 1], reasons.join("; "));
  },
  sanitizeOps: false,
  sanitizeResources: false,
});

Deno.test({
  name: "a connection that is reset before it is accepted does not pause the HTTP listener",
  ignore: lacks("openssl"),
  async fn() {
    const current = await selfSigned();
    using client = Deno.createHttpClient({ caCerts: [current.cert] });
    for (const source of [undefined, { current, onChange() {} }]) {
      const server = await new DenoHttpServer(source).listen(
        "127.0.0.1:0",
        () => new Response("a"),
      );
      const reset = `import { connect } from "node:net";
        const socket = connect(${server.address.split(":")[1]}, "127.0.0.1");
        socket.on("connect", () => socket.resetAndDestroy());`;
      // The server cannot accept while this process waits for the child.
      assert(new Deno.Command(Deno.execPath(), { args: ["eval", reset] }).outputSync().success);
      const response = await fetch(`${source ? "https" : "http"}://${server.address}/`, { client });
      assertEquals(await response.text(), "a");
      await server.shutdown(100);
    }
  },
});

Deno.test({
  name: "a renewed certificate takes effect after the uploads in flight",
  ignore: lacks("openssl"),
  async fn() {
    const [first, second] = [await selfSigned(), await selfSigned()];
    for (const http2 of [false, true]) {
      const source = new HandSource(first);
      const server = new DenoHttpServer(source);
      const bodies = new BodyReader(new DenoClock(), 60_000, server);
      const started = Promise.withResolvers<void>();
      const listener = await server.listen("127.0.0.1:0", async (request) => {
        started.resolve();
        return new Response(await bodies.read(request, null, 100));
      });
      const echo = async ({ cert }, body) => {
        using client = Deno.createHttpClient({ caCerts: [cert], http1: !http2, http2 });
        const init = { method: "PUT", body, client, signal: AbortSignal.timeout(10_000) };
        return await (await fetch(`https://${listener.address}/`, init)).text();
      };
      const sendSlowly = async function* () {
        yield Uint8Array.of(97);
        await started.promise;
        source.change(second);
        await sleep(100);
        yield Uint8Array.of(98);
      };
      assertEquals(await echo(first, ReadableStream.from(sendSlowly())), "ab");
      await reached(async () => assertEquals(await echo(second, "c"), "c"));
      await listener.shutdown(100);
    }
  },
  sanitizeOps: false,
  sanitizeResources: false,
});
