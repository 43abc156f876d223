// Tests TLS on the API and peer links with real processes, including untrusted peers and live
// rotation of certificates and tokens.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { fileURLToPath } from "node:url";
import { lockFlag } from "../../scripts/support/lock_file.ts";
import { freePorts } from "../../scripts/support/ports.ts";
import { until } from "../../scripts/support/wait.ts";
import { connect } from "../../src/client/mod.ts";
import { findUncoveredHosts, isServerAuthOnly } from "../../src/platform/deno/mod.ts";
import { TestCluster } from "../../scripts/support/cluster.ts";
import { run } from "../cli/terminal.ts";
import { lacks } from "../support/needs.ts";

const DAY = "30";

async function openssl(...args: string[]): Promise<void> {
  const { success, stderr } = await new Deno.Command("openssl", { args, stdout: "null" }).output();
  if (!success) throw new Error(new TextDecoder().decode(stderr));
}

/** A temporary CA that issues certificates for 127.0.0.1. */
class Certificates {
  readonly dir: string;
  readonly ca: string;

  private constructor(dir: string) {
    this.dir = dir;
    this.ca = `${dir}/ca.pem`;
  }

  static async create(): Promise<Certificates> {
    const made = new Certificates(Deno.makeTempDirSync({ prefix: "pontoon-tls-" }));
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];
    await openssl(
      ...["req", "-x509", ...key, "-keyout", `${made.dir}/ca.key`, "-out", made.ca],
      ...["-days", DAY, "-subj", "/CN=test ca"],
    );
    return made;
  }

  /** Issues a certificate and returns its path prefix. Negative `days` make it expired. */
  async issue(name: string, days = 30, uses = "serverAuth,clientAuth"): Promise<string> {
    const path = `${this.dir}/${name}`;
    const end = new Date(Date.now() + days * 86_400_000);
    const begin = new Date(Math.min(Date.now(), end.getTime()) - 86_400_000);
    const time = (date: Date) => date.toISOString().replace(/[-:T]|\.\d+/g, "").slice(2);
    await openssl(
      ...["req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"],
      ...["-keyout", `${path}.key`, "-out", `${path}.csr`, "-subj", `/CN=${name}`],
    );
    Deno.writeTextFileSync(`${this.dir}/index`, "");
    Deno.writeTextFileSync(
      `${this.dir}/ca.conf`,
      `[ca]\ndefault_ca=d\n[d]\ndatabase=${this.dir}/index\nrand_serial=yes\nnew_certs_dir=${this.dir}\n` +
        `policy=p\ndefault_md=sha256\nx509_extensions=e\n[p]\ncommonName=supplied\n` +
        `[e]\nsubjectAltName=IP:127.0.0.1,DNS:localhost\nextendedKeyUsage=critical,${uses}\n`,
    );
    await openssl(
      ...["ca", "-batch", "-config", `${this.dir}/ca.conf`, "-cert", this.ca],
      ...["-keyfile", `${this.dir}/ca.key`, "-in", `${path}.csr`, "-out", `${path}.pem`],
      ...["-startdate", time(begin), "-enddate", time(end), "-notext"],
    );
    return path;
  }
}

/** Sends a request on a new connection, so that each call performs a handshake. */
async function get(url: string, ca: string, init: RequestInit = {}): Promise<Response> {
  using client = Deno.createHttpClient({ caCerts: [Deno.readTextFileSync(ca)] });
  const response = await fetch(url, { ...init, client });
  return new Response(await response.text(), response);
}

Deno.test({
  name:
    "a TLS cluster serves requests, reloads certificates and tokens, and rejects untrusted peers",
  ignore: lacks("openssl"),
  async fn() {
    const certificates = await Certificates.create();
    const { dir, ca } = certificates;
    const node = await certificates.issue("node");
    const tokenFile = `${dir}/tokens.json`;
    const issueToken = async (name: string): Promise<string> => {
      const { stdout } = await new Deno.Command(Deno.execPath(), {
        args: ["run", "--quiet", lockFlag(), "-A", "scripts/token.ts", name, "--file", tokenFile],
        stderr: "null",
      }).output();
      return new TextDecoder().decode(stdout).trim();
    };
    const first = await issueToken("app");
    assert(
      !Deno.readTextFileSync(tokenFile).includes(first),
      "the file holds a hash, not the token",
    );
    const flags = ["--cert", `${node}.pem`, "--key", `${node}.key`, "--ca", ca];
    await using cluster = TestCluster.start({
      nodes: 3,
      flags: [...flags, "--token-file", tokenFile],
    });
    const [{ http, peer, logFile }] = cluster.nodes;
    const status = async (token: string, path = "/key/a", method = "GET", body?: string) => {
      try {
        const headers = { authorization: `Bearer ${token}` };
        return (await get(`https://${http}${path}`, ca, { method, body, headers })).status;
      } catch {
        return 0;
      }
    };
    await until("ready over TLS", 60_000, async () => await status("", "/health/ready") === 200);
    await until("a write", 10_000, async () => await status(first, "/key/a", "PUT", "1") < 300);
    assertEquals(await status("wrong"), 401);

    // The Docker image's health check must also work with TLS.
    const dockerfile = new URL("../../scripts/deploy/Dockerfile", import.meta.url);
    const check = /^HEALTHCHECK .*? CMD (.*)$/m.exec(Deno.readTextFileSync(dockerfile))![1];
    const folder = fileURLToPath(new URL("../../scripts/deploy", import.meta.url));
    const there = check.replaceAll("127.0.0.1:7001", http).replaceAll("/opt/pontoon", folder);
    const [, ...args] = JSON.parse(there) as string[];
    const healthy = await new Deno.Command(Deno.execPath(), { args }).output();
    assertEquals(healthy.code, 0, new TextDecoder().decode(healthy.stderr));

    // The CLI must reach leaders over TLS and, for a backup, every node.
    const kv = async (...args: string[]) => {
      const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
        args: [
          "run",
          "--quiet",
          lockFlag(),
          "-A",
          "src/cli/main.ts",
          "-e",
          `https://${http}`,
          ...args,
        ],
        env: { [args[0] === "get" ? "DENO_CERT" : "PONTOON_CA"]: ca, PONTOON_TOKEN: first },
      }).output();
      assertEquals(code, 0, new TextDecoder().decode(stderr));
      return new TextDecoder().decode(stdout);
    };
    await kv("put", "by-kv", "over TLS");
    assertEquals((await kv("get", "by-kv")).trim(), "over TLS");
    assert(/n3/.test(await kv("endpoint", "status")), "the command queries every node");
    await kv("backup", `${dir}/tls.kvb`);
    await kv("verify", `${dir}/tls.kvb`, "--cluster");
    const health = async (url: string, ...flags: string[]) =>
      (await run(["endpoint", "health", "-e", url, ...flags], { env: { PONTOON_TOKEN: first } }))
        .out;
    assertMatch(await health(`https://${http}`, "--ca", ca), / yes /);
    assertMatch(await health(`https://${http}`), /certificate not trusted: .*--ca/);
    assertMatch(await health(`http://${http}`), /try https:/);
    for (const [scheme, advice] of [["https", /NODE_EXTRA_CA_CERTS/], ["http", /try https:/]]) {
      // Only the last attempt is reported, and it may time out on a busy machine.
      await until(
        `the SDK advises ${advice}`,
        30_000,
        () =>
          connect(`${scheme}://${http}`, { timeoutMs: 1 }).catch(({ message }) =>
            advice.test(message)
          ),
      );
    }
    {
      using plain = await Deno.connect({ hostname: "127.0.0.1", port: +peer.split(":")[1] });
      await plain.write(new Uint8Array(64));
      await until(
        "a peer without TLS is logged",
        10_000,
        () => Deno.readTextFileSync(logFile).includes("this node uses TLS and the peer does not"),
      );
    }

    const second = await issueToken("app");
    await until("the new token is accepted", 5000, async () => await status(second) === 200);
    assertEquals(await status(first), 401);

    const serialBefore = await serial(http);
    const renewed = await certificates.issue("renewed");
    // The key and certificate files are not replaced atomically. The node must survive the
    // mismatch.
    Deno.copyFileSync(`${renewed}.key`, `${node}.key`);
    await until("the mismatched key is rejected", 10_000, () => {
      return Deno.readTextFileSync(logFile).includes("failed to reload certificates");
    });
    assertEquals(await status(second), 200);
    assertEquals([await serial(http), await serial(peer, renewed)], [serialBefore, serialBefore]);
    Deno.copyFileSync(`${renewed}.pem`, `${node}.pem`);
    // For a few milliseconds, while the listeners are replaced, no certificate is served.
    const isNew = (found: string) => found !== "" && found !== serialBefore;
    await until(
      "the API serves the new certificate",
      10_000,
      async () => isNew(await serial(http)),
    );
    assertEquals(await status(second), 200);
    await until(
      "the peer port serves the new certificate",
      10_000,
      async () => isNew(await serial(peer, renewed)),
    );

    const expired = await certificates.issue("expired", -1);
    const stranger = await Certificates.create();
    const foreign = await stranger.issue("foreign");
    const rejections = () => Deno.readTextFileSync(logFile).split('"code":"certificate"').length;
    for (const path of [expired, foreign]) {
      const before = rejections();
      await dialWith(peer, path);
      await until(`${path} is rejected and logged`, 10_000, () => rejections() > before);
    }
    const serverOnly = await certificates.issue("server", 30, "serverAuth");
    const isAlerting = async () => {
      const headers = { authorization: `Bearer ${second}` };
      const metrics = await (await get(`https://${http}/metrics`, ca, { headers })).text();
      return /^pontoon_certificate_rejected\S* 1$/m.test(metrics);
    };
    const install = (path: string) => {
      for (const end of ["key", "pem"]) Deno.copyFileSync(`${path}.${end}`, `${node}.${end}`);
    };
    const serialKept = await serial(http);
    const flaws = [
      [expired, "has expired"],
      [foreign, "no valid chain"],
      [serverOnly, "servers only"],
    ];
    for (const [path, reason] of flaws) {
      install(path);
      await until(reason, 10_000, () => Deno.readTextFileSync(logFile).includes(reason));
      assertEquals([await serial(http), await isAlerting()], [serialKept, true]);
    }
    install(renewed);
    await until("the alert ends", 10_000, () => isAlerting().then((is) => !is, () => false));
    await until("the API listens again", 10_000, async () => await status(second) === 200);
    assert(await status(second, "/key/b", "PUT", "2") === 201, "writes still succeed");
    for (const made of [dir, stranger.dir]) Deno.removeSync(made, { recursive: true });
  },
});

/** Returns the serial number of the certificate served at an address. */
async function serial(address: string, certificate?: string): Promise<string> {
  const own = certificate === undefined ? "" : ` -cert ${certificate}.pem -key ${certificate}.key`;
  const { stdout } = await new Deno.Command("sh", {
    args: [
      "-c",
      `openssl s_client -connect ${address}${own} </dev/null 2>/dev/null | openssl x509 -noout -serial`,
    ],
    stderr: "null",
  }).output();
  return new TextDecoder().decode(stdout).trim();
}

/** Attempts a handshake with a client certificate that the node should not trust. */
async function dialWith(address: string, certificate: string): Promise<void> {
  await new Deno.Command("sh", {
    args: [
      "-c",
      `(sleep 0.3) | openssl s_client -connect ${address} -cert ${certificate}.pem -key ${certificate}.key`,
    ],
    stdout: "null",
    stderr: "null",
  }).output();
}

Deno.test("a node does not listen on a public address without usable tokens and a peer secret", async () => {
  await using cluster = TestCluster.start({ nodes: 0 });
  const ports = freePorts(2);
  const rejected = async (words: string, ...flags: string[]) => {
    const { code, stderr } = await cluster.runOnce(["--data", `${cluster.dir}/x`, ...flags]);
    assertEquals(code, 64, stderr);
    assert(stderr.includes(words), stderr);
  };
  await rejected("--secret-file", "--peer", `0.0.0.0:${ports[0]}`);
  await rejected("--token-file", "--http", `0.0.0.0:${ports[1]}`);
  await rejected("--token-file", "--http", `[::]:${ports[1]}`);
  // Passing the flag is not enough: the file must be valid.
  const empty = `${cluster.dir}/empty`;
  Deno.writeTextFileSync(empty, "");
  await rejected(
    `--token-file ${empty}: the file is not JSON`,
    "--http",
    `0.0.0.0:${ports[1]}`,
    "--token-file",
    empty,
  );
  await rejected("is empty", "--peer", `0.0.0.0:${ports[0]}`, "--secret-file", empty);
  await rejected("certificate and key", "--cert", empty, "--key", empty);
});

Deno.test({
  name: "a node warns about a server-only certificate, which cannot authenticate it to peers",
  ignore: lacks("openssl"),
  async fn() {
    const certificates = await Certificates.create();
    try {
      const node = await certificates.issue("node", 30, "serverAuth");
      const pem = Deno.readTextFileSync(`${node}.pem`);
      const both = Deno.readTextFileSync(`${await certificates.issue("both")}.pem`);
      const plain = Deno.readTextFileSync(certificates.ca);
      assertEquals([pem, both, plain].map(isServerAuthOnly), [true, false, false]);
      assertEquals(findUncoveredHosts(both, ["localhost", "127.0.0.1", "10.9.9.9"]), ["10.9.9.9"]);
      const flags = ["--cert", `${node}.pem`, "--key", `${node}.key`, "--ca", certificates.ca];
      await using cluster = TestCluster.start({ nodes: 1, flags });
      const { logFile } = cluster.nodes[0];
      await until("the warning is logged", 60_000, () => {
        return Deno.readTextFileSync(logFile).includes("certificate is for servers only");
      });
    } finally {
      Deno.removeSync(certificates.dir, { recursive: true });
    }
  },
});
