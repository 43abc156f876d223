// An object store in an S3 bucket: GetObject, conditional PutObject, ListObjectsV2 and
// DeleteObject. The endpoint and region come from the environment, never from a response.

import { createHash } from "node:crypto";
import { AwsV4Signer } from "aws4fetch";
import { concatBytes, NO_BYTES } from "../../base/bytes.ts";
import { REPOSITORY_RESPONSE_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { rootCauseMessage } from "../../client/calls/connect_errors.ts";
import { CaFile } from "../credential_files.ts";
import { usage } from "../exit.ts";
import { IdleTimer } from "../idle_timer.ts";
import type { Io } from "../io.ts";
import { readProfileSetting } from "./aws_profile.ts";
import { CredentialProvider, type Credentials } from "./credentials.ts";
import {
  type Bytes,
  conflictError,
  isSameVersion,
  type ObjectStore,
  oversizedError,
  type Page,
  StoreError,
  type Version,
} from "./store.ts";
import { readElements } from "./xml.ts";

/** Time for which a server may be silent. */
const IDLE_MS_MAX = 10_000;
/** Lowest upload rate. `fetch` reports no progress, so the size of a body extends the timeout. */
const UPLOAD_BYTES_PER_MS_MIN = 64;
/** Errors with status 400 that mean that the request was delayed or damaged on its way. */
const TRANSIENT_CODES = /^(RequestTimeout|IncompleteBody|BadDigest|XAmzContentSHA256Mismatch)$/;
/** The errors with which Amazon S3, MinIO, Ceph and others reject an expired session token. */
const EXPIRED_CODES = /^(ExpiredToken|TokenRefreshRequired|InvalidToken(Id)?|InvalidAccessKeyId)$/;
/** Time after which a session token that gets only other denials counts as expired too. */
const DENIED_MS_MAX = 45_000;
/** The ways in which servers word a full disk or bucket. The protocol has no code for it. */
const FULL = /quota|storage ?full|storage cap|insufficient ?(storage|capacity)|no space left/i;

interface S3Request {
  readonly method: "GET" | "PUT" | "DELETE";
  /** Name of the object, or of the folder if there is a query. */
  readonly name: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Bytes;
}

interface S3Response extends Version {
  readonly status: number;
}

/** Percent-encodes text as Signature Version 4 does, so that the signed and sent URLs agree. */
function encode(text: string): string {
  return encodeURIComponent(text)
    .replace(/[!'()*]/g, (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`);
}

/** Returns the URL of a bucket, without a trailing slash. Throws `Exit`. */
function locateBucket(bucket: string, region: string, endpoint: string | undefined): string {
  if (endpoint) {
    const url = URL.parse(endpoint);
    if (url === null || !/^https?:$/.test(url.protocol)) {
      throw usage("The S3 endpoint in AWS_ENDPOINT_URL must start with http:// or https://");
    }
    return `${url.origin}${url.pathname.replace(/\/+$/, "")}/${bucket}`;
  }
  const host = `s3.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`;
  // The wildcard certificate covers one label.
  return /^[a-z\d-]+$/.test(bucket) ? `https://${bucket}.${host}` : `https://${host}/${bucket}`;
}

export class S3Store implements ObjectStore {
  readonly #bucket: string;
  readonly #bucketUrl: string;
  /** Start of every key. It is empty or ends with "/". */
  readonly #prefix: string;
  readonly #region: string;
  readonly #credentials: CredentialProvider;
  readonly #caFile: CaFile | undefined;
  readonly #signal: AbortSignal;
  /**
   * Whether the server evaluates the conditions of a write. Otherwise a read precedes the write.
   */
  #hasConditions = true;
  /** Time since which all requests have been denied. */
  #deniedSinceMs: number | undefined;

  /** Throws `Exit` if the URL or a variable is invalid. */
  constructor(url: string, env: Io["env"], signal: AbortSignal) {
    const [bucket, ...folders] = url.slice("s3://".length).replace(/\/+$/, "").split("/");
    if (!/^\w[\w.-]*$/.test(bucket) || folders.some((name) => /^\.{0,2}$/.test(name))) {
      throw usage(`Invalid repository ${url}: expected s3://BUCKET/PREFIX`);
    }
    const region = env("AWS_REGION") || env("AWS_DEFAULT_REGION") ||
      readProfileSetting(env, "region")?.replace(/\s+[#;].*/, "") || "us-east-1";
    if (!/^[\w-]+$/.test(region)) {
      throw usage(`Invalid region in AWS_REGION or the AWS profile: ${region}`);
    }
    const endpoint = env("AWS_ENDPOINT_URL_S3") || env("AWS_ENDPOINT_URL");
    const ca = env("AWS_CA_BUNDLE");
    this.#bucket = bucket;
    this.#bucketUrl = locateBucket(bucket, region, endpoint);
    this.#prefix = folders.map((name) => `${name}/`).join("");
    this.#region = region;
    this.#caFile = ca ? new CaFile(ca) : undefined;
    this.#signal = signal;
    this.#credentials = new CredentialProvider(env, region, { signal, fetch: this.#fetch });
  }

  readonly #fetch: typeof fetch = (input, init) => (this.#caFile?.fetch ?? fetch)(input, init);

  async read(name: string): Promise<Version | undefined> {
    const response = await this.#send({ method: "GET", name }, [404]);
    return response.status === 404 ? undefined : response;
  }

  async write(name: string, bytes: Bytes, previous?: Version): Promise<Version> {
    const request = { method: "PUT", name, body: bytes } as const;
    const isConditional = this.#hasConditions && (previous === undefined || !!previous.etag);
    if (isConditional) {
      const headers: S3Request["headers"] = previous === undefined
        ? { "if-none-match": "*" }
        : { "if-match": previous.etag! };
      const { status, etag } = await this.#send({ ...request, headers }, [404, 412, 501]);
      if (status < 300) return { bytes, etag };
    }
    // An earlier attempt may have succeeded although its response was lost.
    const found = await this.read(name);
    if (isSameVersion(found, { bytes })) return found!;
    if (!isSameVersion(found, previous)) throw conflictError(this.#describe(name));
    // The condition holds, so a server that has rejected it does not implement it.
    if (isConditional) this.#hasConditions = false;
    return { bytes, etag: (await this.#send(request)).etag };
  }

  async list(folder: string, token?: string): Promise<Page> {
    const prefix = this.#prefix + folder;
    const query: Record<string, string> = { "list-type": "2", delimiter: "/", prefix };
    if (token !== undefined) query["continuation-token"] = token;
    const { bytes } = await this.#send({ method: "GET", name: folder, query });
    const xml = new TextDecoder().decode(bytes);
    const isTruncated = readElements(xml, "IsTruncated")[0] === "true";
    const [next] = readElements(xml, "NextContinuationToken");
    // A response with status 200 can be incomplete.
    if (!xml.includes("</ListBucketResult>") || isTruncated && (!next || next === token)) {
      const message = `Cannot list ${this.#describe(folder)}: the response is not a valid listing`;
      throw new StoreError("transient", message);
    }
    const names = [...readElements(xml, "Key"), ...readElements(xml, "Prefix")]
      .filter((key) => key.startsWith(prefix) && key !== prefix).map((key) =>
        key.slice(prefix.length)
      );
    return { names, next: isTruncated ? next : undefined };
  }

  async remove(name: string): Promise<void> {
    await this.#send({ method: "DELETE", name }, [404]);
  }

  #describe(name: string): string {
    return `s3://${this.#bucket}/${this.#prefix}${name}`;
  }

  /** Sends a request. Throws `StoreError` unless it succeeds or has a status in `expected`. */
  async #send(request: S3Request, expected: readonly number[] = []): Promise<S3Response> {
    const verb = request.query
      ? "list"
      : { GET: "read", PUT: "write", DELETE: "delete" }[request.method];
    const failure = `Cannot ${verb} ${this.#describe(request.name)}`;
    const credentials = await this.#credentials.get();
    const { status, headers, bytes } = await this.#exchange(request, credentials).catch((error) => {
      if (error instanceof StoreError) throw error;
      throw new StoreError("transient", `${failure}: ${rootCauseMessage(error)}`);
    });
    const isDenied = [400, 401, 403].includes(status);
    this.#deniedSinceMs = isDenied ? this.#deniedSinceMs ?? performance.now() : undefined;
    const response = { status, bytes, etag: headers.get("etag") ?? undefined };
    if (status < 300) return response;
    const xml = new TextDecoder().decode(bytes);
    const [[code = ""], [message]] = [readElements(xml, "Code"), readElements(xml, "Message")];
    if (expected.includes(status) && code !== "NoSuchBucket") return response;
    const region = headers.get("x-amz-bucket-region") ?? readElements(xml, "Region")[0];
    const advice = region && region !== this.#region ? `; set AWS_REGION=${region}` : "";
    throw new StoreError(
      this.#classify(status, code, message ?? "", credentials),
      `${failure}: ${`${status} ${code}`.trim()}${
        message ? `: ${message.slice(0, 300)}` : ""
      }${advice}`,
    );
  }

  #classify(status: number, code: string, message: string, used: Credentials): StoreError["kind"] {
    // A limit on the request rate can be called a quota too.
    const isThrottled = status === 429 || status === 503;
    if (status === 507 || !isThrottled && FULL.test(`${code} ${message}`)) return "full";
    // Status 409 means that a concurrent request has interfered with a conditional write.
    const isTransient = status >= 500 && status !== 501 || [408, 409, 429].includes(status);
    if (isTransient || TRANSIENT_CODES.test(code)) return "transient";
    if (this.#deniedSinceMs === undefined) return "rejected";
    this.#credentials.reject(used);
    if (this.#credentials.isRenewable) return EXPIRED_CODES.test(code) ? "transient" : "rejected";
    const isLasting = performance.now() - this.#deniedSinceMs >= DENIED_MS_MAX;
    return used.sessionToken && (isLasting || EXPIRED_CODES.test(code)) ? "expired" : "rejected";
  }

  async #exchange({ method, name, query, headers, body }: S3Request, credentials: Credentials) {
    const target = query === undefined
      ? (this.#prefix + name).split("/").map(encode).join("/")
      : `?${Object.entries(query).map((pair) => pair.map(encode).join("=")).join("&")}`;
    const url = `${this.#bucketUrl}/${target}`;
    // With the digest, the server rejects a body that was damaged on its way.
    const digest = createHash("sha256").update(body ?? NO_BYTES).digest("hex");
    // A bucket with Object Lock requires this checksum as well.
    const md5 = body && { "content-md5": createHash("md5").update(body).digest("base64") };
    const signed = await new AwsV4Signer({
      ...credentials,
      service: "s3",
      region: this.#region,
      method,
      url,
      headers: { ...headers, ...md5, "x-amz-content-sha256": digest },
      datetime: new Date(Date.now()).toISOString().replace(/[:-]|\.\d+/g, ""),
    }).sign();
    // A proxy that compresses a response also changes its ETag.
    signed.headers.set("accept-encoding", "identity");
    const uploadMs = Math.floor((body?.length ?? 0) / UPLOAD_BYTES_PER_MS_MIN);
    using silence = new IdleTimer(IDLE_MS_MAX + uploadMs, this.#signal);
    const response = await this.#fetch(url, {
      method,
      headers: signed.headers,
      body,
      // A signature is valid for one host, and the session token must not reach another.
      redirect: "manual",
      signal: silence.signal,
    });
    const parts: Uint8Array[] = [];
    const declaredBytes = Number(response.headers.get("content-length")) || 0;
    let sizeBytes = 0;
    for await (const part of response.body ?? []) {
      silence.reset();
      parts.push(part);
      sizeBytes += part.length;
      if (Math.max(sizeBytes, declaredBytes) > REPOSITORY_RESPONSE_SIZE_BYTES_MAX) {
        throw oversizedError(this.#describe(name));
      }
    }
    return { status: response.status, headers: response.headers, bytes: concatBytes(parts) };
  }

  [Symbol.dispose](): void {
    this.#caFile?.[Symbol.dispose]();
  }
}
