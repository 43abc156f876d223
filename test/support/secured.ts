// Certificates and tokens for tests of secured clusters, made as the manual makes them.

import { createHash } from "node:crypto";
import { fileURLToPath } from "node:url";

const SCRIPT = fileURLToPath(new URL("../../scripts/deploy/certificate.sh", import.meta.url));

/** Creates a CA in the new folder `dir`, and returns its files for a node on 127.0.0.1. */
export async function issueCertificate(dir: string) {
  Deno.mkdirSync(dir);
  const args = [SCRIPT, "node", "DNS:node.example"];
  const { success, stderr } = await new Deno.Command("sh", { args, cwd: dir }).output();
  if (!success) throw new Error(new TextDecoder().decode(stderr));
  const read = (name: string) => Deno.readTextFileSync(`${dir}/node/${name}`);
  return { ca: read("ca.pem"), cert: read("node.pem"), key: read("node.key") };
}

/** Returns a token file's content. Each token has the roles that `roles` gives it. */
export function formatTokens(roles: Readonly<Record<string, readonly string[]>>): string {
  const tokens = Object.entries(roles).map(([token, roles], i) => ({
    name: `t${i}`,
    sha256: createHash("sha256").update(token).digest("hex"),
    roles,
  }));
  return JSON.stringify({ tokens });
}
