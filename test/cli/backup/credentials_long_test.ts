// Tests the sources of S3 credentials and their renewal, against mocks on loopback.

import {
  assertEquals,
  assertMatch,
  assertNotMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { S3Store } from "../../../src/cli/repository/s3_store.ts";
import { s3Error } from "./fake_s3.ts";
import { Folder, LoopbackCluster } from "./loopback_cluster.ts";
import { serveS3, startAgent } from "./repository_support.ts";

const BUCKET = "s3://bucket/prod";
const HOUR_MS = 3_600_000;
const open = (env) => new S3Store(BUCKET, (name) => env[name], new AbortController().signal);

/** Returns the variables of each source, which proves its identity with the content of a file. */
const SOURCES = {
  "a web identity token": (url, proofFile) => ({
    AWS_WEB_IDENTITY_TOKEN_FILE: proofFile,
    AWS_ROLE_ARN: "role",
    AWS_ENDPOINT_URL_STS: `${url}/sts`,
  }),
  "a container's agent": (url, proofFile) => ({
    AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/agent`,
    AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: proofFile,
  }),
  "a credential process": (_, proofFile) => {
    const config = `[default]\ncredential_process = false\n[profile backup]\nregion = x\n` +
      `credential_process = cat "${proofFile}.json"\n[profile other]\n`;
    Deno.writeTextFileSync(`${proofFile}.config`, config);
    return { AWS_CONFIG_FILE: `${proofFile}.config`, AWS_PROFILE: "backup" };
  },
  "a process in the credentials file": (_, proofFile) => {
    Deno.writeTextFileSync(`${proofFile}.config`, "[profile backup]\ncredential_process = false\n");
    const text = `[backup]\r\ncredential_process = cat "${proofFile}.json"\r\n`;
    Deno.writeTextFileSync(`${proofFile}.credentials`, text);
    return {
      AWS_CONFIG_FILE: `${proofFile}.config`,
      AWS_SHARED_CREDENTIALS_FILE: `${proofFile}.credentials`,
      AWS_PROFILE: "backup",
    };
  },
};

for (const [name, configure] of Object.entries(SOURCES)) {
  Deno.test({
    name: `credentials from ${name} are renewed before they expire, and when they are rejected`,
    ignore: Deno.build.os === "windows",
  }, async () => {
    using folder = new Folder();
    await using s3 = serveS3();
    const { AWS_ENDPOINT_URL } = s3.env;
    const proofFile = folder.file("proof");
    const { now } = Date;
    using _clock = { [Symbol.dispose]: () => Date.now = now };
    const issue = (id) => ({
      AccessKeyId: id,
      SecretAccessKey: "secret",
      SessionToken: `token-${id}`,
      Expiration: new Date(Date.now() + HOUR_MS).toISOString(),
    });
    const rotate = (id) => {
      Deno.writeTextFileSync(proofFile, `${id}\n`);
      Deno.writeTextFileSync(`${proofFile}.json`, id ? JSON.stringify(issue(id)) : "secret");
    };
    let accepted = "first";
    s3.intercept = ({ url, headers, body }, respond) => {
      if (url.endsWith("/sts")) {
        const form = new URLSearchParams(new TextDecoder().decode(body));
        const id = form.get("RoleArn") === "role" && form.get("WebIdentityToken");
        const xml = Object.entries(issue(id)).map(([tag, text]) => `<${tag}>${text}</${tag}>`);
        return id ? new Response(xml.join("")) : s3Error(400, "InvalidIdentityToken");
      }
      if (url.endsWith("/agent")) {
        const { SessionToken: Token, ...rest } = issue(headers.get("authorization"));
        return Response.json({ ...rest, Token });
      }
      const isValid = headers.get("authorization").includes(`Credential=${accepted}/`) &&
        headers.get("x-amz-security-token") === `token-${accepted}`;
      return isValid ? respond() : s3Error(403, "InvalidAccessKeyId");
    };
    rotate("first");
    using store = open({ AWS_ENDPOINT_URL, ...configure(AWS_ENDPOINT_URL, proofFile) });
    await store.list("");
    // The credentials outlast a failure of their source.
    Date.now = () => now() + HOUR_MS - 120_000;
    rotate("");
    await store.list("");
    Date.now = () => now() + HOUR_MS - 60_000;
    rotate(accepted = "second");
    await store.list("");
    rotate(accepted = "third");
    assertEquals((await assertRejects(() => store.list(""))).kind, "transient");
    await store.list("");
    rotate("");
    Date.now = () => now() + 3 * HOUR_MS;
    const { message } = await assertRejects(() => store.list(""), Error, "Cannot get credentials");
    assertNotMatch(message, /secret/);
  });
}

Deno.test("no request is sent without a configured source, or with a token in plain text", () => {
  assertThrows(() => open({}), Error, "set AWS_ACCESS_KEY_ID");
  const env = { AWS_CONTAINER_CREDENTIALS_FULL_URI: "http://127.0.0.1.invalid/" };
  assertThrows(() => open(env), Error, "expected https://");
});

Deno.test("a session token that cannot be renewed ends the backup once it has expired", async () => {
  await using s3 = serveS3();
  await using source = new LoopbackCluster("source");
  const env = { ...s3.env, AWS_SESSION_TOKEN: "token" };
  await using agent = startAgent(source, BUCKET, ["--base-every", "1s"], env);
  await agent.says(/is restorable from/);
  s3.intercept = () => s3Error(403, "InvalidAccessKeyId");
  const { code, err } = await agent.ended();
  assertMatch(err, /InvalidAccessKeyId/);
  assertEquals(code, 1);

  // A server may use any other code, so a denial that lasts counts too.
  s3.intercept = () => s3Error(403, "AccessDenied");
  using store = open(env);
  const readKind = async () => (await assertRejects(() => store.list(""))).kind;
  assertEquals(await readKind(), "rejected");
  const now = performance.now.bind(performance);
  performance.now = () => now() + 60_000;
  assertEquals(await readKind().finally(() => delete performance.now), "expired");
});

Deno.test("the errors that STS documents as passing are transient, and others are final", async () => {
  using folder = new Folder();
  await using s3 = serveS3();
  const { AWS_ENDPOINT_URL } = s3.env;
  Deno.writeTextFileSync(folder.file("proof"), "dummy");
  const identity = SOURCES["a web identity token"](AWS_ENDPOINT_URL, folder.file("proof"));
  const kinds = {
    IDPCommunicationError: "transient",
    Throttling: "transient",
    RequestLimitExceeded: "transient",
    IDPRejectedClaim: "rejected",
  };
  for (const [code, kind] of Object.entries(kinds)) {
    s3.intercept = () => s3Error(400, code);
    using store = open({ AWS_ENDPOINT_URL, ...identity });
    assertEquals((await assertRejects(() => store.list(""))).kind, kind, code);
  }
});

Deno.test("requests are signed for the profile's region, unless a variable names one", async () => {
  using folder = new Folder();
  await using s3 = serveS3();
  const AWS_CONFIG_FILE = folder.file("config");
  const config = "[default]\nregion = eu-west-1 # Ireland\n[profile far]\nregion=sa-east-1\n";
  Deno.writeTextFileSync(AWS_CONFIG_FILE, config);
  const regions = [];
  s3.intercept = ({ headers }, respond) => {
    regions.push(headers.get("authorization").split("/")[2]);
    return respond();
  };
  for (const more of [{}, { AWS_PROFILE: "far" }, { AWS_PROFILE: "none" }, { AWS_REGION: "r" }]) {
    using store = open({ ...s3.env, AWS_REGION: "", AWS_CONFIG_FILE, ...more });
    await store.list("");
  }
  assertEquals(regions, ["eu-west-1", "sa-east-1", "us-east-1", "r"]);
});

Deno.test("keys in the environment suffice if the profile's files cannot be read", async () => {
  using folder = new Folder();
  await using s3 = serveS3();
  Deno.mkdirSync(folder.file("mounted/.aws/credentials"), { recursive: true });
  Deno.writeTextFileSync(folder.file("plain"), "");
  Deno.symlinkSync(folder.file("loop"), folder.file("loop"));
  for (const home of ["mounted", "plain", "loop"]) {
    using store = open({ ...s3.env, AWS_REGION: "", HOME: folder.file(home) });
    assertEquals((await store.list("")).names, []);
  }
});
