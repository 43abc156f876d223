// Parses the ETags of `If-Match` and `If-None-Match`, also after a proxy has changed them.
//
// A proxy that compresses a response marks its ETag as weak (nginx, HAProxy) or appends the coding
// (Apache). RFC 9110 §13.1.1 lets no weak tag match in `If-Match`, but these tags name a revision
// instead of bytes, so the changed tag is as exact as the original.

const WEAK = "(?:W/)?";
const CODINGS = "(?:--?(?:gzip|br|deflate|zstd))*";

/**
 * Matches this API's ETag: a revision, optionally with a representation and a cluster ID suffix
 * (see `http/cluster_id_suffix.ts`). It captures the original text, the revision and the suffix.
 */
export const ENTITY_TAG = new RegExp(
  String.raw`^${WEAK}"((0|[1-9]\d{0,15})(?:\.(?:json|zstd)(?:\.([0-9a-f]{8}))?)?)${CODINGS}"$`,
);

export interface EntityTag {
  /** The tag as the node sent it. */
  readonly original: string;
  readonly revision: number;
  /** The cluster ID suffix, if the tag has one. */
  readonly cluster: string | undefined;
}

/** Parses one ETag. Returns undefined if this API cannot have issued it. */
export function parseEntityTag(text: string): EntityTag | undefined {
  const [, original, digits, cluster] = ENTITY_TAG.exec(text) ?? [];
  const revision = Number(digits);
  if (!Number.isSafeInteger(revision)) return undefined;
  return { original: `"${original}"`, revision, cluster };
}

const TAG = /(?:W\/)?"[\x21\x23-\x7e\x80-\xff]*"/g;

/**
 * Splits a list of ETags, or returns undefined if it is malformed. Tags may contain commas, and the
 * list may have empty elements (RFC 9110 §5.6.1, §8.8.3).
 */
export function splitEntityTags(header: string): readonly string[] | undefined {
  const tags = header.match(TAG);
  // Check the separators by replacing each tag with a line feed, which cannot occur in a header.
  const rest = header.replace(TAG, "\n").replace(/[ \t]/g, "");
  return tags !== null && /^,*\n(?:,+\n)*,*$/.test(rest) ? tags : undefined;
}
