// Lists the imports of a user's module, as `deno info` resolves them.

import { dirname } from "node:path";

/** Resolves imports as TypeScript does: `./db.js` or `./db` for `db.ts`, and folders. */
export const SLOPPY_IMPORTS = "--unstable-sloppy-imports";

export interface Dependency {
  /** The text of the import. */
  readonly specifier: string;
  /** The module that Deno would load. An import of types has none. */
  readonly code?: { readonly specifier?: string };
  /** The module that the type checker would read, which follows `paths` in `tsconfig.json`. */
  readonly type?: { readonly specifier?: string };
  /** The `type` in the import's attributes. */
  readonly assertionType?: string;
}

/** The part of the output of `deno info --json` that is used. */
export interface ImportGraph {
  readonly modules: readonly {
    readonly specifier: string;
    readonly dependencies?: readonly Dependency[];
  }[];
  readonly redirects: Readonly<Record<string, string>>;
}

const INFO_TIMEOUT_MS = 20_000;

/** Returns the graph of the module's imports, or an empty one if Deno cannot build it. */
export async function readImportGraph(path: string): Promise<ImportGraph> {
  try {
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["info", "--json", "--quiet", "--no-lock", SLOPPY_IMPORTS, path],
      cwd: dirname(path),
      stdin: "null",
      stderr: "null",
      signal: AbortSignal.timeout(INFO_TIMEOUT_MS),
    }).output();
    return JSON.parse(new TextDecoder().decode(stdout));
  } catch {
    return { modules: [], redirects: {} };
  }
}

/** Returns the URL of the code that an import loads, or undefined if there is none. */
export function findImportedCode(
  { redirects }: ImportGraph,
  { code, type }: Dependency,
): string | undefined {
  // Deno follows a path alias only for its types, which may be declared beside the code.
  const url = code && (code.specifier ?? type?.specifier?.replace(/\.d\.([cm]?)ts$/, ".$1js"));
  return url && (redirects[url] ?? url);
}
