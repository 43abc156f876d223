// Tests the deployment artifacts. The single-file build must start outside the repository with the
// exact command lines of the Dockerfile, the systemd units and the Kubernetes manifests, and the
// files in `scripts/deploy` must agree with each other and with the node.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Redis } from "ioredis";
import { cpSync } from "node:fs";
import { basename } from "node:path";
import { fileURLToPath } from "node:url";
import { freePorts } from "../../../scripts/support/ports.ts";
import { until } from "../../../scripts/support/wait.ts";
import { isReady } from "../../../scripts/support/cluster.ts";
import { run as runProgram } from "../../../scripts/support/run.ts";
import { serveS3 } from "../../cli/backup/repository_support.ts";
import { run as runKv } from "../../cli/terminal.ts";
import { lacks } from "../../support/needs.ts";

const ROOT = new URL("../../../", import.meta.url);
const START_TIMEOUT_MS = 60_000;
const read = (path: string) => Deno.readTextFileSync(new URL(path, ROOT));

/** Joins backslash-continued lines, and drops comments and blank lines. */
function joined(text: string): string[] {
  return text.replaceAll(/\\\n\s*/g, " ").split("\n").filter((line) => !/^\s*(#|$)/.test(line));
}

const dockerfile = joined(read("scripts/deploy/Dockerfile"));
const unit = joined(read("scripts/deploy/pontoon.service"));
const compose = read("scripts/deploy/compose.yaml");

function instructions(name: string): string[] {
  return dockerfile.filter((line) => line.startsWith(`${name} `))
    .map((line) => line.slice(name.length + 1));
}

function setting(name: string): string | undefined {
  return unit.find((line) => line.startsWith(`${name}=`))?.slice(name.length + 1);
}

/**
 * The container's command line without its init process, and the service's below. Both start with
 * `deno`.
 */
const [, , ...imageCommand]: string[] = JSON.parse(instructions("ENTRYPOINT")[0]);
const unitCommand = setting("ExecStart")!.split(/\s+/).filter((word) =>
  word !== "$PONTOON_OPTIONS"
);

/** Builds the image's files as its build stage does: from only the files that the stage copies. */
async function buildImageFiles() {
  const context = Deno.makeTempDirSync({ prefix: "pontoon-context-" });
  try {
    const [shipping, ...sources] = instructions("COPY").toReversed();
    for (const line of sources) {
      const paths = line.split(" ");
      const target = `${context}/${paths.pop()}`;
      for (const path of paths) {
        const copy = path.endsWith("/") ? target : `${target}${basename(path)}`;
        cpSync(fileURLToPath(new URL(path, ROOT)), copy, { recursive: true });
      }
    }
    const [, ...args] = instructions("RUN")[0].split(" ");
    await runProgram(Deno.execPath(), args, { cwd: context });
    return shipping.split(" ").slice(1, -1).map((path) => ({
      name: basename(path),
      bytes: Deno.readFileSync(path.replace("/pontoon", context)),
    }));
  } finally {
    Deno.removeSync(context, { recursive: true });
  }
}
let imageFiles;

/** Returns a temporary folder that contains only the image's files. */
async function shipped(): Promise<string> {
  const files = await (imageFiles ??= buildImageFiles());
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-shipped-" });
  for (const { name, bytes } of files) Deno.writeFileSync(`${dir}/${name}`, bytes);
  return dir;
}

/** The image's files at one path for all tests, so that nodes share their compiled code. */
const installed = await shipped();
Deno.test.afterAll(() => Deno.removeSync(installed, { recursive: true }));

/** Runs Deno in `dir` with an almost empty environment, through `wrapper` if there is one. */
function run(dir: string, args: readonly string[], { wrapper = [], env = {} } = {}) {
  const [program, ...first] = [...wrapper, Deno.execPath()];
  return new Deno.Command(program, {
    args: [...first, ...args],
    cwd: dir,
    clearEnv: true,
    env: { PATH: "/usr/bin:/bin", HOME: dir, DENO_DIR: `${dir}/cache`, ...env },
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
}

const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

/**
 * Returns the arguments of a deployed `deno` command with every system path moved into a test folder.
 * That includes systemd's socket, so the node can reach only a socket that the test has created.
 */
function relocate(command: readonly string[], dir: string, name: string, more = {}): string[] {
  const places = {
    "/opt/pontoon": installed,
    "/usr/local/lib/pontoon": installed,
    "/etc/pontoon": `${dir}/secrets`,
    "/data": `${dir}/${name}`,
    "/var/lib/pontoon": `${dir}/${name}`,
    "/var/lib/pontoon-backup": `${dir}/repository`,
    "/var/tmp": `${dir}/tmp`,
    "/run/systemd/notify": `${dir}/notify`,
    ...more,
  };
  return command.slice(1).map((word) =>
    word.replaceAll(/(?<=^|[=,])\/[^,]*/g, (path) => {
      const place = Object.keys(places).find((place) => `${path}/`.startsWith(`${place}/`));
      assert(place !== undefined, `${path} has no replacement in the test's folder`);
      return places[place] + path.slice(place.length);
    })
  );
}

/** Starts a node that is killed on disposal, unless `stop()` has ended it gracefully. */
function startNode(dir: string, args: readonly string[], options = {}) {
  const child = run(dir, [...args, "--lifeline", "stdin"], {
    env: { DENO_DIR: `${installed}/cache` },
    ...options,
  });
  let hasExited = false;
  const output = child.output().finally(() => hasExited = true);
  const ending = async () => {
    const { code, stderr } = await output;
    return { code, log: text(stderr) };
  };
  return {
    pid: child.pid,
    ready: (http, probe = () => isReady(http)) =>
      until(`${http} is ready`, START_TIMEOUT_MS, async () => {
        if (hasExited) throw new Error(`the node exited: ${JSON.stringify(await ending())}`);
        return probe();
      }),
    async stop() {
      child.kill("SIGTERM");
      const { code, log } = await ending();
      assertEquals(code, 0, log);
    },
    async [Symbol.asyncDispose]() {
      if (!hasExited) child.kill("SIGKILL");
      await child.stdin.close().catch(() => {});
      await output;
    },
  };
}

async function assertServes(writeTo: string, readFrom: string, headers = {}) {
  const put = await fetch(`http://${writeTo}/key/k`, { method: "PUT", body: "v", headers });
  await put.body?.cancel();
  assertEquals(put.status, 201);
  assertEquals(await (await fetch(`http://${readFrom}/key/k?raw`, { headers })).text(), "v");
}

/** Creates the secrets that the deployment files name, and returns headers with the token. */
async function createSecrets(dir: string) {
  Deno.mkdirSync(`${dir}/secrets`);
  Deno.writeFileSync(`${dir}/secrets/peer`, crypto.getRandomValues(new Uint8Array(32)));
  const options = ["me", "--roles", "read,write,admin", "--file", `${dir}/secrets/tokens.json`];
  const child = run(dir, ["run", "--no-config", "-RW", "pontoon.js", "token", ...options]);
  await child.stdin.close();
  return { authorization: `Bearer ${text((await child.output()).stdout).trim()}` };
}

Deno.test("the built file starts a node with the command lines of the image and the systemd unit", async () => {
  const dir = await shipped();
  try {
    for (const [name, command] of Object.entries({ imageCommand, unitCommand })) {
      const [http, peer] = freePorts(2).map((port) => `127.0.0.1:${port}`);
      const options = ["--name", "n1", "--http", http, "--peer", peer];
      await using node = startNode(dir, [...relocate(command, dir, name), ...options]);
      await node.ready(http);
      await assertServes(http, http);
      await node.stop();
    }
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("the edge proxy's unit serves its copy and its outbox after a restart without the cluster", async () => {
  const dir = await shipped();
  try {
    const [http, peer, local] = freePorts(3).map((port) => `127.0.0.1:${port}`);
    const options = ["--name", "n1", "--http", http, "--peer", peer];
    await using node = startNode(dir, [...relocate(unitCommand, dir, "node"), ...options]);
    await node.ready(http);
    await assertServes(http, http);
    const command = joined(read("scripts/deploy/pontoon-edge.service"))
      .find((line) => line.startsWith("ExecStart="))!
      .replace(
        "$PONTOON_OPTIONS",
        `--upstream http://${http} --prefix k --http ${local} --name shop --outbox /var/lib/pontoon-outbox`,
      );
    const args = relocate(command.split(/\s+/), dir, "", {
      "/var/lib/pontoon-edge": `${dir}/edge`,
      "/var/lib/pontoon-outbox": `${dir}/outbox`,
    });
    for (const isOffline of [false, true]) {
      if (isOffline) await node.stop();
      await using edge = startNode(dir, args);
      await edge.ready(local);
      assertEquals(await (await fetch(`http://${local}/key/k?raw&consistency=stale`)).text(), "v");
      const submitted = await fetch(`http://${local}/outbox/sale`, {
        method: "PUT",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ then: [{ op: "increment", key: "sold" }] }),
      });
      const { id, repeat } = await submitted.json();
      assertEquals([id, repeat], ["sale", isOffline ? "same" : undefined]);
      await edge.stop();
    }
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

/** Runs a backup's command line until it has stored a base, and stops it. */
async function recordBase(dir: string, args: readonly string[], env: Record<string, string>) {
  const backup = run(dir, args, { env: { ...env, TMPDIR: `${dir}/tmp` } });
  const timer = setTimeout(() => backup.kill("SIGKILL"), START_TIMEOUT_MS);
  let log = "";
  for await (const chunk of backup.stderr) {
    const wasRestorable = log.includes("is restorable from");
    log += text(chunk);
    if (!wasRestorable && log.includes("is restorable from")) backup.kill("SIGTERM");
  }
  clearTimeout(timer);
  await Promise.all([backup.stdin.close(), backup.stdout.cancel()]);
  assertEquals((await backup.status).code, 0, log);
}

Deno.test({
  name: "the backup's unit and manifest record a cluster that has TLS and tokens",
  ignore: lacks("openssl"),
  fn: async () => {
    const dir = await shipped();
    try {
      await using s3 = serveS3();
      using secrets = await secureDeployment(dir, { m1: "DNS:pontoon" });
      const [http, peer, metrics] = freePorts(3).map((port) => `127.0.0.1:${port}`);
      const folders = { "/etc/pontoon": `${dir}/m1`, "/var/run/secrets": `${dir}/identity` };
      const task = ["task", "--quiet", "token", "backup", "--roles", "read"];
      const token = await new Deno.Command(Deno.execPath(), {
        args: [...task, "--file", `${dir}/m1/tokens.json`],
        cwd: ROOT,
      }).output();
      Deno.writeFileSync(`${dir}/m1/backup.token`, token.stdout);
      Deno.writeTextFileSync(`${dir}/m1/backup.key`, crypto.randomUUID());
      for (const name of ["repository", "tmp"]) Deno.mkdirSync(`${dir}/${name}`);
      const options = `--name=n1 --http=${http} --peer=${peer} --cert=/etc/pontoon/node.pem ` +
        "--key=/etc/pontoon/node.key --ca=/etc/pontoon/ca.pem --token-file=/etc/pontoon/tokens.json";
      const nodeCommand = [...imageCommand, ...options.split(" ")];
      await using node = startNode(dir, relocate(nodeCommand, dir, "data", folders));
      await node.ready(
        http,
        async () => await secrets.getStatus(`https://${http}/health/ready`) === 200,
      );
      const localize = (word: string) =>
        word.replaceAll(/(10\.0\.0\.\d|pontoon):7001/g, http).replace(/[\d.]+:7090/, metrics)
          .replace("BUCKET", "bucket");
      const record = (command: string[], env) =>
        recordBase(dir, relocate(command.map(localize), dir, "data", folders), {
          ...env,
          ...s3.env,
        });

      const { PONTOON_BACKUP_OPTIONS, ...env } = Object.fromEntries(
        joined(read("scripts/deploy/backup.env")).map((line) =>
          localize(line).replace("=/etc/pontoon", `=${dir}/m1`).split(/=(.*)/, 2)
        ),
      );
      const command = joined(read("scripts/deploy/pontoon-backup.service"))
        .find((line) => line.startsWith("ExecStart="))!
        .replace("$PONTOON_BACKUP_OPTIONS", PONTOON_BACKUP_OPTIONS);
      await record(command.split(/\s+/), env);
      await record(command.replace(/s3:\S+/, "/var/lib/pontoon-backup").split(/\s+/), env);

      const [, , { documents, errors }] = await (manifests ??= validateManifests());
      assertEquals(errors, []);
      const [account, service, { spec: { template } }] = documents;
      assertEquals(template.spec.serviceAccountName, account.metadata.name);
      assertEquals(service.spec.selector, template.metadata.labels);
      const [container] = template.spec.containers;
      await record([...container.command.slice(2), ...container.args], {});
      await node.stop();
    } finally {
      Deno.removeSync(dir, { recursive: true });
    }
  },
});

/** Expands a system call or one of systemd's sets, such as `@pkey`, into system calls. */
function expandSystemCalls(name: string): string[] {
  if (!name.startsWith("@")) return [name];
  const args = ["syscall-filter", name];
  const { success, stdout } = new Deno.Command("systemd-analyze", { args }).outputSync();
  assert(success, `systemd does not know ${name}`);
  return text(stdout).split("\n").slice(1).map((line) => line.trim())
    .filter((line) => /^[@\w]/.test(line)).flatMap(expandSystemCalls);
}

Deno.test({
  name: "the unit's node serves and notifies the watchdog under the unit's system call filter",
  ignore: Deno.build.os !== "linux" || lacks("systemd-analyze") || lacks("python3"),
  fn: async () => {
    const dir = await shipped();
    const notify = Deno.listenDatagram({ transport: "unixpacket", path: `${dir}/notify` });
    const timer = setTimeout(() => notify.close(), 2 * START_TIMEOUT_MS);
    try {
      const headers = await createSecrets(dir);
      const [http, peer] = freePorts(2).map((port) => `127.0.0.1:${port}`);
      // Run the example's first node alone, on loopback.
      const options = /^PONTOON_OPTIONS=(.*)$/m.exec(read("scripts/deploy/node.env"))![1]
        .replaceAll(/,n\d=[\d.:]+/g, "").replaceAll("10.0.0.1:7001", http)
        .replaceAll("10.0.0.1:8001", peer).split(" ");
      const calls = `@default ${setting("SystemCallFilter")}`.split(" ").flatMap(expandSystemCalls);
      // The wrapper is stricter than the unit: any other call kills the node.
      const filter = fileURLToPath(new URL("../with_system_calls.py", import.meta.url));
      const args = relocate([...unitCommand, ...options], dir, "n1");
      // The filter must also admit a first start, which fills an empty cache.
      await using node = startNode(dir, args, {
        env: {},
        wrapper: ["python3", filter, calls.join(",")],
      });
      await node.ready(http);
      await assertServes(http, http, headers);
      assertMatch(text((await notify.receive())[0]), /^WATCHDOG=1$/m);
      await node.stop();

      const copy = `${dir}/pontoon.service`;
      const source = read("scripts/deploy/pontoon.service");
      Deno.writeTextFileSync(copy, source.replace("=/usr/local/bin/deno", "=/bin/true"));
      const { code, stderr } = await new Deno.Command("systemd-analyze", { args: ["verify", copy] })
        .output();
      assertEquals([code, text(stderr).match(/.*pontoon.*/g)], [0, null]);
    } finally {
      clearTimeout(timer);
      notify.close();
      Deno.removeSync(dir, { recursive: true });
    }
  },
});

Deno.test("the Compose file's nodes form a cluster and pass the health check despite HTTP_PROXY", async () => {
  const dir = await shipped();
  try {
    await using stack = new AsyncDisposableStack();
    const headers = await createSecrets(dir);
    const ports = freePorts(6).map((port) => `127.0.0.1:${port}`);
    const [https, peers] = [ports.slice(0, 3), ports.slice(3)];
    const nodes = [...compose.matchAll(/^ {4}command:\n((?: {6}- .*\n)+)/gm)].map(([, list], i) => {
      const options = list.replace("0.0.0.0:7001", https[i]).replace(/localhost:\d+/, https[i])
        .replace("0.0.0.0:8001", peers[i]).replaceAll(/n(\d):8001/g, (_, n) => peers[n - 1])
        .match(/--\S+/g)!;
      return stack.use(startNode(dir, relocate([...imageCommand, ...options], dir, `n${i + 1}`)));
    });
    for (const [i, http] of https.entries()) await nodes[i].ready(http);
    await assertServes(https[0], https[2], headers);

    // The proxy never responds, so a check that used it would kill the node.
    using proxy = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const url = `http://127.0.0.1:${proxy.addr.port}`;
    const command = instructions("HEALTHCHECK")[0].replace(/.* CMD /, "");
    const args = relocate(JSON.parse(command.replace("127.0.0.1:7001", https[0])), dir, "n1");
    const env = { HTTP_PROXY: url, HTTPS_PROXY: url, ALL_PROXY: url };
    const check = run(dir, [...args, `${nodes[0].pid}`], { env });
    await check.stdin.close();
    const { code, stderr } = await check.output();
    assertEquals(code, 0, text(stderr));
    await Promise.all(nodes.map((node) => node.stop()));
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

/** Returns the first three bytes of loopback addresses that nothing else uses, such as `127.9.8.`. */
function drawLoopbackNetwork(): string {
  const [second, third] = crypto.getRandomValues(new Uint8Array(2));
  return `127.${1 + second % 254}.${third}.`;
}

/** Follows the manual to make a certificate in each folder, and returns a client with a token. */
async function secureDeployment(dir: string, namesByFolder: Record<string, string>) {
  const { authorization } = await createSecrets(dir);
  const script = fileURLToPath(new URL("scripts/deploy/certificate.sh", ROOT));
  for (const [folder, names] of Object.entries(namesByFolder)) {
    await runProgram(script, [folder, names], { cwd: dir });
    Deno.copyFileSync(`${dir}/secrets/tokens.json`, `${dir}/${folder}/tokens.json`);
  }
  const ca = Deno.readTextFileSync(`${dir}/ca.pem`);
  const client = Deno.createHttpClient({ caCerts: [ca], allowHost: true });
  return {
    /** Returns the status of a request without a token, or 0 if there is no response. */
    getStatus: (url: string, headers = {}) =>
      fetch(url, { client, headers }).then(
        (response) => response.text().then(() => response.status),
        () => 0,
      ),
    async kv(http: string, line: string) {
      const env = { PONTOON_TOKEN: authorization.split(" ")[1], PONTOON_CA: `${dir}/ca.pem` };
      const args = [...line.split(" "), "-e", `https://${http}`];
      const { code, out, err } = await runKv(args, { env });
      return code === 0 ? out : `exit ${code}: ${out}${err}`;
    },
    [Symbol.dispose]: () => client.close(),
  };
}

const template = joined(read("scripts/deploy/pontoon@.service"));

Deno.test({
  name: "the systemd template is valid, and confines a node as the plain unit does",
  ignore: lacks("systemd-analyze"),
  fn: async () => {
    const listShared = (lines: string[]) =>
      lines.filter((line) => !/^(Description|EnvironmentFile)=/.test(line))
        .map((line) => line.replaceAll("-%i", "").replace(/ +(--name .*)?\$PONTOON_OPTIONS/, ""));
    assertEquals(listShared(template), listShared(unit));
    const dir = Deno.makeTempDirSync();
    try {
      const source = read("scripts/deploy/pontoon@.service");
      Deno.writeTextFileSync(
        `${dir}/pontoon@.service`,
        source.replace("=/usr/local/bin/deno", "=/bin/true"),
      );
      const args = ["verify", `${dir}/pontoon@02.service`];
      const { code, stderr } = await new Deno.Command("systemd-analyze", { args }).output();
      assertEquals([code, text(stderr).match(/.*pontoon.*/g)], [0, null]);
    } finally {
      Deno.removeSync(dir, { recursive: true });
    }
  },
});

Deno.test({
  name: "the production example runs two nodes on each of three machines, and survives a zone",
  ignore: Deno.build.os !== "linux" || lacks("openssl"),
  fn: async () => {
    const dir = await shipped();
    try {
      await using stack = new AsyncDisposableStack();
      const network = drawLoopbackNetwork();
      const names = Object.fromEntries([1, 2, 3].map((i) => [`m${i}`, `IP:${network}${i}`]));
      const { getStatus, kv } = stack.use(await secureDeployment(dir, names));
      const example = joined(read("scripts/deploy/production.env").replaceAll("10.0.0.", network));
      const nodes = [1, 2, 3].flatMap((i) =>
        ["01", "02"].map((instance) => {
          const env = {
            ...Object.fromEntries(example.map((line) => /^(\w+)=(.*)/.exec(line)!.slice(1))),
            ...{ MACHINE: `m${i}`, ADDRESS: `${network}${i}`, ZONE: `az-${i}` },
          };
          const command = template.find((line) => line.startsWith("ExecStart="))!
            .replaceAll("%i", instance).replaceAll(/\$\{?(\w+)\}?/g, (_, name) => env[name]);
          const data = `${dir}/m${i}-${instance}`;
          Deno.mkdirSync(data);
          const folders = {
            "/etc/pontoon": `${dir}/m${i}`,
            [`/var/lib/pontoon-${instance}`]: data,
          };
          const node = stack.use(startNode(dir, relocate(command.split(/\s+/), dir, "", folders)));
          return { node, http: `${env.ADDRESS}:70${instance}` };
        })
      );
      for (const { node, http } of nodes) {
        await node.ready(http, async () => await getStatus(`https://${http}/health/ready`) === 200);
      }
      const [{ http }] = nodes;
      assertEquals(await getStatus(`https://${http}/key/k`), 401);
      await until(
        "a zone may fail",
        START_TIMEOUT_MS,
        async () => (await kv(http, "status --require zone")).startsWith("Tolerates"),
      );
      assertMatch(await kv(http, "partition prefer --all az-2"), /^accepted/);
      await until(
        "all leaders prefer the zone",
        START_TIMEOUT_MS,
        async () => (await kv(http, "partition list -o raw")).match(/\taz-2$/gm)?.length === 24,
      );

      await Promise.all(nodes.slice(4).map(({ node }) => node[Symbol.asyncDispose]()));
      assert(!(await kv(http, "put k v --timeout 60s")).startsWith("exit"));
      let hot: string | undefined;
      const sampling = kv(http, "hot --duration 1s -o table").then((table) => hot = table);
      while (hot === undefined) assertMatch(await kv(http, "get k"), /^v/);
      assertMatch(await sampling, /^KEY .*SHARE\nk +\d+ +m[12]-0\d +[1-9]\d* +0 +100\.0%\n$/);
    } finally {
      Deno.removeSync(dir, { recursive: true });
    }
  },
});

/** Returns the documents and schema errors of the manifests, and of a copy that has two mistakes. */
async function validateManifests() {
  const source = read("scripts/deploy/kubernetes.yaml");
  const wrong = source.replace("maxSkew", "maxSkw").replace(": Parallel", ": parallel");
  const script = fileURLToPath(new URL("../kubernetes_schema.ts", import.meta.url));
  const args = ["run", "--quiet", "--no-config", "--no-lock", "-RE", script, source, wrong];
  args.push(read("scripts/deploy/kubernetes-backup.yaml"));
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), { args }).output();
  assert(success, text(stderr));
  return text(stdout).trim().split("\n").map((line) => JSON.parse(line));
}
let manifests;

Deno.test("the Kubernetes manifests match the API schema, and refer to each other correctly", async () => {
  const [{ documents, errors }, wrong] = await (manifests ??= validateManifests());
  assertEquals(errors, []);
  assertMatch(wrong.errors.join("\n"), /podManagementPolicy violates enum[^]*\/maxSkw is unknown/);
  const [headless, service, budget, { spec: set }] = documents;
  const { metadata: { labels }, spec: pod } = set.template;
  const [{ ports, env, volumeMounts }] = pod.containers;
  const spreading = pod.topologySpreadConstraints.map(({ labelSelector }) => labelSelector);
  for (const { matchLabels } of [budget.spec.selector, set.selector, ...spreading]) {
    assertEquals(matchLabels, labels);
  }
  for (const { spec } of [headless, service]) {
    assertEquals(spec.selector, labels);
    for (const { port, targetPort } of spec.ports) {
      assertEquals(ports.find(({ name }) => name === targetPort).containerPort, port);
    }
  }
  assertEquals(set.serviceName, headless.metadata.name);
  // Only `rollout.sh` may replace pods, and a stopping pod needs time after its hook.
  assertEquals(set.updateStrategy.type, "OnDelete");
  const [hook, seconds] = pod.containers[0].lifecycle.preStop.exec.command;
  assert(hook === "sleep" && Number(seconds) < pod.terminationGracePeriodSeconds);
  assertEquals(env.at(-1).value, `${set.serviceName}.$(NAMESPACE).svc`);
  const volumes = [...set.volumeClaimTemplates.map(({ metadata }) => metadata), ...pod.volumes];
  assertEquals(volumeMounts.map(({ name }) => name), volumes.map(({ name }) => name));
  assertEquals(`${pod.securityContext.runAsUser}`, instructions("USER")[0].split(":")[0]);
});

Deno.test({
  name: "the StatefulSet's pods form a cluster and pass their probes, and a fourth pod joins",
  ignore: Deno.build.os !== "linux" || lacks("openssl"),
  fn: async () => {
    const [{ documents }] = await (manifests ??= validateManifests());
    const [container] = documents.at(-1).spec.template.spec.containers;
    const dir = await shipped();
    try {
      await using stack = new AsyncDisposableStack();
      const network = drawLoopbackNetwork();
      const addresses = [1, 2, 3, 4].map((i) => `${network}${i}`);
      const names = { pods: addresses.map((address) => `IP:${address}`).join() };
      const { getStatus, kv } = stack.use(await secureDeployment(dir, names));
      const pods = addresses.map((address, i) => {
        const fields = {
          "metadata.name": `pontoon-${i}`,
          "metadata.namespace": "shop",
          // A machine's name may be far longer than a label, and differ only at its end.
          "spec.nodeName": `${"machine.".repeat(30)}${i}`,
          // A missing label is empty.
          "metadata.labels['topology.kubernetes.io/zone']": i < 3 ? `az-${i}` : "",
        };
        const env = {};
        const expand = (word) => word.replaceAll(/\$\((\w+)\)/g, (_, name) => env[name]);
        for (const { name, value, valueFrom } of container.env) {
          env[name] = valueFrom ? fields[valueFrom.fieldRef.fieldPath] : expand(value);
        }
        const args = container.args.map((word) =>
          expand(word).replace("0.0.0.0", address)
            .replaceAll(/pontoon-(\d)\.pontoon-nodes\.shop\.svc/g, (_, n) => addresses[n])
        );
        Deno.mkdirSync(`${dir}/${env.POD}/lost+found`, { recursive: true });
        const folders = { "/etc/pontoon": `${dir}/pods` };
        return stack.use(
          startNode(dir, relocate([...imageCommand, ...args], dir, env.POD, folders)),
        );
      });
      for (const [i, pod] of pods.entries()) {
        for (const probe of ["startupProbe", "livenessProbe", "readinessProbe"]) {
          const { scheme, port, path } = container[probe].httpGet;
          const { containerPort } = container.ports.find(({ name }) => name === port);
          const url = `${scheme}://${addresses[i]}:${containerPort}${path}`;
          await pod.ready(url, async () => await getStatus(url) === 200);
        }
      }
      const http = `${addresses[3]}:7001`;
      const certificate =
        /certificate\.sh pods "([^"]*)"/.exec(read("docs/how-to/kubernetes.md"))[1];
      for (const name of ["", ".shop", ".shop.svc", ".shop.svc.cluster.local"]) {
        assertEquals(
          await getStatus(`https://${http}/key/k`, { host: `pontoon${name}:7001` }),
          401,
        );
        assert(certificate.split(/,(?:\\\n)?/).includes(`DNS:pontoon${name}`), name);
      }
      await kv(http, "put k v");
      assertMatch(await kv(http, "get k"), /^v/);
      assertEquals((await kv(http, "member list")).match(/^pontoon-\d/gm)?.length, 4);
      assertMatch(await kv(http, "member zone pontoon-3 az-9"), /^accepted/);
      await until(
        "the zone is in the map",
        START_TIMEOUT_MS,
        async () => (await kv(http, "partition prefer --partition 1 az-9")).startsWith("accepted"),
      );
    } finally {
      Deno.removeSync(dir, { recursive: true });
    }
  },
});

Deno.test("the built file runs a Lua script with the heap of a small container", async () => {
  await using resources = new AsyncDisposableStack();
  const dir = resources.adopt(await shipped(), (dir) => Deno.removeSync(dir, { recursive: true }));
  const [http, peer, redis, cluster] = freePorts(4).map((port) => `127.0.0.1:${port}`);
  const node = resources.use(startNode(dir, [
    ...["run", "--no-config", "-A", "--v8-flags=--max-old-space-size=64", "pontoon.js", "node"],
    ...["--name", "n1", "--data", "data", "--http", http, "--peer", peer],
    ...["--redis", redis, "--redis-cluster", cluster],
  ]));
  await node.ready(http);
  const client = new Redis(`redis://${redis}`, { retryStrategy: null });
  resources.defer(() => client.disconnect());
  assertEquals(await client.eval("return 1 + 1", 0), 2);
  await client.quit();
});

Deno.test("the built file includes the CLI and token tool and needs no other modules", async () => {
  const dir = await shipped();
  try {
    const call = async (...args: string[]) => {
      const child = run(dir, ["run", "--no-prompt", "--no-config", "--cached-only", ...args]);
      await child.stdin.close();
      const { code, stdout, stderr } = await child.output();
      return { code, stdout: text(stdout), stderr: text(stderr) };
    };
    const rights = ["--allow-read", `--allow-write=${dir}`];
    const made = await call(...rights, "pontoon.js", "token", "me", "--file", `${dir}/tokens.json`);
    assertEquals(made.code, 0, made.stderr);
    assertMatch(made.stdout, /^pontoon_[\w-]{43}\n$/);
    assertEquals(JSON.parse(Deno.readTextFileSync(`${dir}/tokens.json`)).tokens[0].name, "me");
    const kv = await call(
      "--allow-net",
      "--allow-env",
      "--allow-read",
      "pontoon.js",
      "kv",
      "--help",
    );
    assertEquals([kv.code, /^Usage: kv/.test(kv.stdout)], [0, true]);
    assertEquals((await call("pontoon.js", "--help")).code, 0);
    assertEquals((await call("pontoon.js", "nonsense")).code, 64);
    assertEquals((await call("pontoon.js")).code, 64);
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("the image runs as a non-root user and copies only the files that it needs", () => {
  const stages = instructions("FROM");
  assertEquals(stages, ["denoland/deno:2.9.11 AS build", "denoland/deno:2.9.11"]);
  const last = dockerfile.slice(dockerfile.lastIndexOf(`FROM ${stages[1]}`));
  const user = /^USER (\d+):\d+$/.exec(last.find((line) => line.startsWith("USER")) ?? "");
  assert(user !== null && user[1] !== "0", "the image must not run as root");
  assert(last.includes(`RUN install -d -o ${user[1]} -g ${user[1]} -m 0700 /data`));
  assertEquals(instructions("VOLUME"), ['["/data"]']);
  assertEquals(instructions("EXPOSE"), ["7001 8001"]);
  assertEquals(instructions("STOPSIGNAL"), ["SIGTERM"]);
  assertMatch(instructions("HEALTHCHECK")[0], /"\/opt\/pontoon\/health\.ts", "127\.0\.0\.1:7001"/);
  assertEquals(instructions("ADD"), []);
  assertEquals(instructions("CMD"), ['["--help"]']);
  for (const source of instructions("COPY").filter((line) => !line.startsWith("--from"))) {
    for (const path of source.split(" ").slice(0, -1)) {
      assert(Deno.statSync(new URL(path, ROOT)), path);
      const ignored = read("scripts/deploy/Dockerfile.dockerignore").split("\n");
      assert(
        ignored.includes(`!${path.replace(/\/$/, "")}`),
        `${path} is excluded from the build context`,
      );
    }
  }
});

Deno.test("the image, the systemd unit and the task use the same V8 flags and permissions", () => {
  const settings = (words: readonly string[]) =>
    words.filter((word) => /^--(?:v8-flags|allow-net|allow-sys)/.test(word)).toSorted();
  const task: string = JSON.parse(read("deno.json")).tasks.node;
  assertEquals(settings(imageCommand), settings(task.split(" ")));
  assertEquals(settings(unitCommand), settings(task.split(" ")));
  assertEquals(setting("Restart"), "always");
  // These are the node's exit codes for invalid options, an unusable data directory and a removed
  // node.
  assertEquals(setting("RestartPreventExitStatus"), "64 73 78");
});

Deno.test("the Compose file defines three nodes of one cluster with correct advertised addresses", () => {
  const nodes = [...compose.matchAll(/^ {2}(n\d):\n((?: {4}.*\n)+)/gm)];
  assertEquals(nodes.map(([, name]) => name), ["n1", "n2", "n3"]);
  const lists = new Set<string>();
  for (const [i, [, name, body]] of nodes.entries()) {
    const flags = new Map(
      [...body.matchAll(/^ {6}- --([\w-]+)=(.+)$/gm)].map(([, flag, value]) => [flag, value]),
    );
    assertEquals(flags.get("name"), name);
    assertEquals(flags.get("advertise-peer"), `${name}:8001`);
    assertEquals(flags.get("advertise-http"), `localhost:${7001 + i}`);
    assert(
      body.includes(`"127.0.0.1:${7001 + i}:7001"`),
      "the published port must match the advertised one",
    );
    assert(body.includes(`- ${name}:/data`), "each node needs a separate volume");
    assert(
      flags.has("secret-file") && flags.has("token-file"),
      "peers and clients must be authenticated",
    );
    lists.add(flags.get("initial")!);
  }
  assertEquals([...lists], ["n1=n1:8001,n2=n2:8001,n3=n3:8001"]);
});

Deno.test("the Compose file builds its image once, and never pulls it", () => {
  const [shared, services] = compose.split(/^services:$/m);
  assertMatch(shared, /^ {2}image: .*\n {2}pull_policy: never$/m);
  assertEquals([shared, services].map((part) => part.match(/^ +build:/gm)?.length ?? 0), [0, 1]);
});

Deno.test("every option in the deployment files is a node option", () => {
  const help = read("src/startup/help.ts");
  const files = [compose, read("scripts/deploy/node.env")].map((file) => joined(file).join("\n"));
  const named = files.flatMap((file) => [...file.matchAll(/(?<=[\s=])--([a-z][\w-]*)/g)])
    .map(([option]) => option).filter((option) => option !== "--build" && option !== "--wait");
  assert(named.length > 20);
  for (const option of new Set(named)) {
    assertMatch(help, new RegExp(`^ {2}(?:.* )?${option} [A-Z]`, "m"));
  }
});
