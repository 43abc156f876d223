// Parses `max-bytes`, with which a client on a narrow link requests a shorter page of a scan or a
// poll. It is a parameter of `Accept`, because nodes of 0.9.0 ignore it there. They reject an unknown
// query parameter, and their CORS preflight rejects an unknown header.

const MAX_BYTES = /;\s*max-bytes=([1-9]\d{0,14})\s*(?:[;,]|$)/;

/** Returns the length at which the response should end, or `Infinity` if the client names none. */
export function parsePageLengthMax(accept: string | null): number {
  return Number(MAX_BYTES.exec(accept ?? "")?.[1] ?? Infinity);
}
