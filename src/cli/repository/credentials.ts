// Finds and renews the credentials for S3, with the variables of the AWS SDKs. Those SDKs are not
// used because they need `--allow-sys`, which no `kv` command line grants.
//
// The sources are, in order: keys in the environment, a web identity token, container credentials,
// and a profile's credential process. An instance's metadata service is never asked.

import { exec } from "node:child_process";
import { rootCauseMessage } from "../../client/calls/connect_errors.ts";
import { usage } from "../exit.ts";
import { parseFields } from "../format.ts";
import type { Io } from "../io.ts";
import { readProfileSetting } from "./aws_profile.ts";
import { StoreError } from "./store.ts";
import { readElements } from "./xml.ts";

/** Time before their expiry at which credentials are renewed, and the pause between attempts. */
const RENEW_EARLY_MS = 300_000;
const RENEW_PAUSE_MS = 5000;
const FETCH_MS_MAX = 30_000;
/** The agent of ECS, and the hosts that may serve container credentials without TLS. */
const ECS_ORIGIN = "http://169.254.170.2";
const CONTAINER_HOST = /^(localhost|127(\.\d+){3}|\[::1\]|169\.254\.170\.23?|\[fd00:ec2::23\])$/;
/** The errors that STS sends with status 400 although a retry can succeed. */
const TRANSIENT_CODE =
  /Throttl|^(IDPCommunicationError|RequestLimitExceeded|RequestTimeout|TooManyRequests|PriorRequestNotComplete)/;

export interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken: string | undefined;
}

/** The fields of a source's response. They are secret, so no error may quote the response. */
type Fields = Readonly<Record<string, string | undefined>>;
type Source = (init: FetchInit) => Promise<Fields>;
/** The options of a request for credentials, and the function that sends it. */
type FetchInit = RequestInit & { readonly signal: AbortSignal; readonly fetch: typeof fetch };

async function fetchText(url: string | URL, { fetch, ...init }: FetchInit): Promise<string> {
  const response = await fetch(url, { ...init, redirect: "manual" });
  const text = await response.text();
  if (response.ok) return text;
  const { status } = response;
  const code = readElements(text, "Code").join();
  const isTransient = status >= 500 || status === 408 || status === 429 ||
    TRANSIENT_CODE.test(code);
  throw new StoreError(isTransient ? "transient" : "rejected", `status ${status} ${code}`.trim());
}

function findWebIdentity(env: Io["env"], region: string): Source | undefined {
  const [tokenFile, role] = [env("AWS_WEB_IDENTITY_TOKEN_FILE"), env("AWS_ROLE_ARN")];
  if (!tokenFile) return undefined;
  const url = env("AWS_ENDPOINT_URL_STS") || env("AWS_ENDPOINT_URL") ||
    `https://sts.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`;
  return async (init) => {
    const body = new URLSearchParams({
      Action: "AssumeRoleWithWebIdentity",
      Version: "2011-06-15",
      ...role && { RoleArn: role },
      RoleSessionName: env("AWS_ROLE_SESSION_NAME") || "pontoon-backup",
      // The platform rotates the token, so it is read each time.
      WebIdentityToken: Deno.readTextFileSync(tokenFile).trim(),
    });
    const xml = await fetchText(url, { ...init, method: "POST", body });
    const names = ["AccessKeyId", "SecretAccessKey", "SessionToken", "Expiration"];
    return Object.fromEntries(names.map((name) => [name, readElements(xml, name)[0]?.trim()]));
  };
}

function findContainer(env: Io["env"]): Source | undefined {
  const path = env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
  const text = path ? ECS_ORIGIN + path : env("AWS_CONTAINER_CREDENTIALS_FULL_URI");
  if (!text) return undefined;
  const url = URL.parse(text);
  if (
    url?.protocol !== "https:" && !(url?.protocol === "http:" && CONTAINER_HOST.test(url.hostname))
  ) {
    throw usage(
      `Cannot get container credentials from ${text}: expected https:// or a local agent`,
    );
  }
  return async (init) => {
    const file = env("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    const token = file ? Deno.readTextFileSync(file) : env("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    const headers = token ? { authorization: token.trim() } : undefined;
    return parseFields<string>(await fetchText(url, { ...init, headers }));
  };
}

function findProcess(env: Io["env"]): Source | undefined {
  const command = readProfileSetting(env, "credential_process");
  if (command === undefined) return undefined;
  return ({ signal }) =>
    new Promise((resolve, reject) => {
      exec(command, { signal }, (error, output, log) => {
        if (error === null) return resolve(parseFields<string>(output));
        reject(new Error(`credential_process failed: ${log.trim().slice(-300) || error.code}`));
      });
    });
}

export class CredentialProvider {
  /** The source of temporary credentials, or undefined if the environment has the keys. */
  readonly #source: Source | undefined;
  readonly #init: FetchInit;
  #current: Credentials | undefined;
  #expiresMs = Infinity;
  #renewMs = Infinity;
  #renewal: Promise<Credentials> | undefined;

  /** Throws `Exit` if no source is configured. `init` applies to the requests for credentials. */
  constructor(env: Io["env"], region: string, init: FetchInit) {
    this.#init = init;
    const [accessKeyId, secretAccessKey] = [env("AWS_ACCESS_KEY_ID"), env("AWS_SECRET_ACCESS_KEY")];
    if (accessKeyId && secretAccessKey) {
      const sessionToken = env("AWS_SESSION_TOKEN") || undefined;
      this.#current = { accessKeyId, secretAccessKey, sessionToken };
      return;
    }
    this.#source = findWebIdentity(env, region) ?? findContainer(env) ?? findProcess(env);
    if (this.#source !== undefined) return;
    throw usage(
      "Cannot use S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or configure a web " +
        "identity token, container credentials or a credential process",
    );
  }

  get isRenewable(): boolean {
    return this.#source !== undefined;
  }

  /** Returns valid credentials. Throws `StoreError`. */
  get(): Credentials | Promise<Credentials> {
    if (this.#current !== undefined && Date.now() < this.#renewMs) return this.#current;
    return this.#renewal ??= this.#renew().finally(() => this.#renewal = undefined);
  }

  /** Makes the next request renew the credentials, unless they have been renewed since. */
  reject(credentials: Credentials): void {
    if (this.isRenewable && credentials === this.#current) this.#renewMs = 0;
  }

  async #renew(): Promise<Credentials> {
    try {
      const signal = AbortSignal.any([this.#init.signal, AbortSignal.timeout(FETCH_MS_MAX)]);
      const fields = await this.#source!({ ...this.#init, signal });
      const { AccessKeyId: accessKeyId, SecretAccessKey: secretAccessKey } = fields;
      if (!accessKeyId || !secretAccessKey) throw new Error("the response has no access key");
      this.#expiresMs = Date.parse(fields.Expiration ?? "") || Infinity;
      const sessionToken = fields.SessionToken ?? fields.Token;
      return this.#current = { accessKeyId, secretAccessKey, sessionToken };
    } catch (error) {
      if (this.#current !== undefined && Date.now() < this.#expiresMs) return this.#current;
      // `fetch` reports a network error as a `TypeError`, and a timeout as a `DOMException`.
      const mayPass = error instanceof TypeError || error instanceof DOMException;
      const kind = error instanceof StoreError ? error.kind : mayPass ? "transient" : "rejected";
      throw new StoreError(kind, `Cannot get credentials for S3: ${rootCauseMessage(error)}`);
    } finally {
      const earliestMs = Math.min(Date.now() + RENEW_PAUSE_MS, this.#expiresMs);
      this.#renewMs = Math.max(earliestMs, this.#expiresMs - RENEW_EARLY_MS);
    }
  }
}
