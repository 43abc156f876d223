// The `Idempotency-Key` header that the SDK makes of a write's name, its `idempotencyKey`. The name is
// followed by a suffix for the method and the write's first key, so that the different writes of one
// order can share it. Nodes recognize a transaction's name by that suffix (`store/write_marks.ts`).

/** Returns a dot and an FNV-1a hash. Other processes and versions must compute the same. */
export function formatNameSuffix(method: string, route: string, key: string): string {
  const text = `${method} ${route} ${key}`;
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return `.${(hash >>> 0).toString(16)}`;
}

export function removeNameSuffix(header: string): string {
  return header.slice(0, header.lastIndexOf("."));
}
