// Test fixture: one bucket in memory, with the four S3 operations that a backup repository uses.

import { createHash } from "node:crypto";

export const BUCKET = "bucket";

export function s3Error(status: number, code: string, headers = {}): Response {
  const body =
    `<?xml version="1.0"?><Error><Code>${code}</Code><Message>It&apos;s ${code}</Message></Error>`;
  return new Response(body, { status, headers });
}

const hash = (algorithm: string, bytes: Uint8Array) =>
  createHash(algorithm).update(bytes).digest("hex");
const escape = (text: string) => text.replaceAll("&", "&amp;").replaceAll("<", "&#x3C;");

export class FakeS3 {
  readonly objects = new Map<string, Uint8Array<ArrayBuffer>>();
  pageSize = 2;
  /** Whether a conditional write gets status 501, as from servers that lack the feature. */
  lacksConditions = false;

  handle(method: string, url: string, headers: Headers, body = new Uint8Array()): Response {
    const { pathname, searchParams } = new URL(url);
    const [, bucket, ...path] = pathname.split("/").map(decodeURIComponent);
    if (!headers.get("authorization")?.startsWith("AWS4-HMAC-SHA256 ")) {
      return s3Error(403, "AccessDenied");
    }
    if (bucket !== BUCKET) return s3Error(404, "NoSuchBucket");
    if (searchParams.get("list-type") === "2") return this.#list(searchParams);
    const key = path.join("/");
    const found = this.objects.get(key);
    const etag = found && `"${hash("md5", found)}"`;
    if (method === "GET") {
      return found ? new Response(found, { headers: { etag: etag! } }) : s3Error(404, "NoSuchKey");
    }
    if (method === "DELETE") {
      this.objects.delete(key);
      return new Response(null, { status: 204 });
    }
    const [ifMatch, ifNoneMatch] = [headers.get("if-match"), headers.get("if-none-match")];
    if (this.lacksConditions && (ifMatch || ifNoneMatch)) return s3Error(501, "NotImplemented");
    if (ifMatch && !found) return s3Error(404, "NoSuchKey");
    if (ifMatch && ifMatch !== etag || ifNoneMatch && found) {
      return s3Error(412, "PreconditionFailed");
    }
    if (headers.get("x-amz-content-sha256") !== hash("sha256", body)) {
      return s3Error(400, "XAmzContentSHA256Mismatch");
    }
    // A bucket with Object Lock requires this checksum.
    if (headers.get("content-md5") !== createHash("md5").update(body).digest("base64")) {
      return s3Error(400, "InvalidRequest");
    }
    this.objects.set(key, body.slice());
    return new Response(null, { headers: { etag: `"${hash("md5", body)}"` } });
  }

  #list(query: URLSearchParams): Response {
    const prefix = query.get("prefix")!;
    const after = decodeURIComponent(query.get("continuation-token")?.slice("+&=".length) ?? "");
    const names = [...this.objects.keys()].filter((key) => key.startsWith(prefix))
      .map((key) => prefix + key.slice(prefix.length).replace(/\/.*/, "/"));
    const rest = [...new Set(names)].sort().filter((name) => name > after);
    const page = rest.slice(0, this.pageSize);
    const entries = page.map((name) =>
      name.endsWith("/")
        ? `<CommonPrefixes><Prefix>${escape(name)}</Prefix></CommonPrefixes>`
        : `<Contents><Key>${escape(name)}</Key></Contents>`
    );
    const isTruncated = rest.length > page.length;
    // A token is opaque, and can have characters that need escaping in XML and in a URL.
    const token = isTruncated
      ? `<NextContinuationToken>+&amp;=${encodeURIComponent(page.at(-1)!)}</NextContinuationToken>`
      : "";
    return new Response(
      `<ListBucketResult xmlns="s3"><Prefix>${escape(prefix)}</Prefix>${token}` +
        `<IsTruncated>${isTruncated}</IsTruncated>${entries.join("")}</ListBucketResult>`,
    );
  }
}
