// An object store in an S3 bucket: GetObject, conditional PutObject, ListObjectsV2 and
// DeleteObject. The endpoint, region and credentials come only from the environment.

import { createHash } from "node:crypto";
import { AwsV4Signer } from "aws4fetch";
import { concatBytes, NO_BYTES } from "../../base/bytes.ts";
import { REPOSITORY_RESPONSE_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { rootCauseMessage } from "../../client/calls/connect_errors.ts";
import { readAuthorities } from "../context.ts";
import { usage } from "../exit.ts";
import { IdleTimer } from "../idle_timer.ts";
import type { Io } from "../io.ts";
import {
  type Bytes,
  conflictError,
  isSameVersion,
  type ObjectStore,
  type Page,
  StoreError,
  type Version,
} from "./store.ts";

/** Time for which a server may be silent. */
const IDLE_MS_MAX = 10_000;
/** Lowest upload rate. `fetch` reports no progress, so the size of a body extends the timeout. */
const UPLOAD_BYTES_PER_MS_MIN = 64;
/** Errors with status 400 that mean that the request was delayed or damaged on its way. */
const TRANSIENT_CODES = /^(RequestTimeout|IncompleteBody|BadDigest|XAmzContentSHA256Mismatch)$/;
const ENTITIES: Readonly<Record<string, string>> = {
  amp: "&",
  lt: "<",
  gt: ">",
  quot: '"',
  apos: "'",
};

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

/** Returns the text of each element with this name. S3 gives its text elements no attributes. */
function readElements(xml: string, name: string): string[] {
  return [...xml.matchAll(new RegExp(`<${name}>([^<]*)</${name}>`, "g"))].map(([, text]) =>
    text.replace(
      /&(?:#(x[\da-f]{1,5}|\d{1,6})|(\w+));/gi,
      (all, number, entity) =>
        number === undefined ? ENTITIES[entity] ?? all : String.fromCodePoint(Number(`0${number}`)),
    )
  );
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
  readonly #signing;
  readonly #client: Deno.HttpClient | undefined;
  readonly #signal: AbortSignal;
  /**
   * Whether the server evaluates the conditions of a write. Otherwise a read precedes the write.
   */
  #hasConditions = true;

  /** Throws `Exit` if the URL or a variable is invalid. */
  constructor(url: string, env: Io["env"], signal: AbortSignal) {
    const [bucket, ...folders] = url.slice("s3://".length).replace(/\/+$/, "").split("/");
    if (!/^\w[\w.-]*$/.test(bucket) || folders.some((name) => /^\.{0,2}$/.test(name))) {
      throw usage(`Invalid repository ${url}: expected s3://BUCKET/PREFIX`);
    }
    const [accessKeyId, secretAccessKey] = [env("AWS_ACCESS_KEY_ID"), env("AWS_SECRET_ACCESS_KEY")];
    if (!accessKeyId || !secretAccessKey) {
      throw usage(`Cannot use ${url}: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY`);
    }
    const region = env("AWS_REGION") || env("AWS_DEFAULT_REGION") || "us-east-1";
    if (!/^[\w-]+$/.test(region)) throw usage(`Invalid region in AWS_REGION: ${region}`);
    const endpoint = env("AWS_ENDPOINT_URL_S3") || env("AWS_ENDPOINT_URL");
    const sessionToken = env("AWS_SESSION_TOKEN") || undefined;
    const ca = env("AWS_CA_BUNDLE");
    this.#bucket = bucket;
    this.#bucketUrl = locateBucket(bucket, region, endpoint);
    this.#prefix = folders.map((name) => `${name}/`).join("");
    this.#signing = { service: "s3", region, accessKeyId, secretAccessKey, sessionToken };
    this.#client = ca ? Deno.createHttpClient({ caCerts: [readAuthorities(ca)] }) : undefined;
    this.#signal = signal;
  }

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
    const { status, headers, bytes } = await this.#exchange(request).catch((error) => {
      const kind = error instanceof RangeError ? "rejected" : "transient";
      throw new StoreError(kind, `${failure}: ${rootCauseMessage(error)}`);
    });
    const response = { status, bytes, etag: headers.get("etag") ?? undefined };
    if (status < 300) return response;
    const xml = new TextDecoder().decode(bytes);
    const [[code = ""], [message]] = [readElements(xml, "Code"), readElements(xml, "Message")];
    if (expected.includes(status) && code !== "NoSuchBucket") return response;
    // Status 409 means that a concurrent request has interfered with a conditional write.
    const isTransient = status >= 500 && status !== 501 || [408, 409, 429].includes(status) ||
      TRANSIENT_CODES.test(code);
    const region = headers.get("x-amz-bucket-region") ?? readElements(xml, "Region")[0];
    const advice = region && region !== this.#signing.region ? `; set AWS_REGION=${region}` : "";
    throw new StoreError(
      code === "ExpiredToken" ? "expired" : isTransient ? "transient" : "rejected",
      `${failure}: ${`${status} ${code}`.trim()}${
        message ? `: ${message.slice(0, 300)}` : ""
      }${advice}`,
    );
  }

  async #exchange({ method, name, query, headers, body }: S3Request) {
    const target = query === undefined
      ? (this.#prefix + name).split("/").map(encode).join("/")
      : `?${Object.entries(query).map((pair) => pair.map(encode).join("=")).join("&")}`;
    const url = `${this.#bucketUrl}/${target}`;
    // With the digest, the server rejects a body that was damaged on its way.
    const digest = createHash("sha256").update(body ?? NO_BYTES).digest("hex");
    const signed = await new AwsV4Signer({
      ...this.#signing,
      method,
      url,
      headers: { ...headers, "x-amz-content-sha256": digest },
      datetime: new Date(Date.now()).toISOString().replace(/[:-]|\.\d+/g, ""),
    }).sign();
    // A proxy that compresses a response also changes its ETag.
    signed.headers.set("accept-encoding", "identity");
    using silence = new IdleTimer(
      IDLE_MS_MAX + Math.floor((body?.length ?? 0) / UPLOAD_BYTES_PER_MS_MIN),
    );
    const response = await fetch(url, {
      method,
      headers: signed.headers,
      body,
      // A signature is valid for one host, and the session token must not reach another.
      redirect: "manual",
      signal: silence.or(this.#signal),
      ...this.#client && { client: this.#client },
    });
    const parts: Uint8Array[] = [];
    let sizeBytes = 0;
    for await (const part of response.body ?? []) {
      silence.reset();
      parts.push(part);
      sizeBytes += part.length;
      if (sizeBytes > REPOSITORY_RESPONSE_SIZE_BYTES_MAX) {
        throw new RangeError("it is larger than any object of a backup");
      }
    }
    return { status: response.status, headers: response.headers, bytes: concatBytes(parts) };
  }

  [Symbol.dispose](): void {
    this.#client?.close();
  }
}
