// Imports a user's module in its host, and explains an import that cannot be loaded.

const BUNDLE_HINT =
  "Aliases load if a tsconfig.json beside a package.json has them in paths, and " +
  "includes the importing file. Otherwise bundle the module, and pass the result: " +
  "npx esbuild MODULE --bundle --platform=node --format=esm --packages=external --outfile=bundle.mjs";

/** Returns the default export of the module at `url`, or else all its exports. */
export async function importUserModule<T>(url: string): Promise<T> {
  const loaded = await import(url).catch((cause) => Promise.reject(explainImportError(cause)));
  return loaded.default ?? loaded;
}

/** Replaces Deno's advice, which takes every unknown name for a package, with a way that works. */
function explainImportError(cause: unknown): unknown {
  if (Object(cause).code !== "ERR_MODULE_NOT_FOUND") return cause;
  const { message } = cause as Error;
  const [, name] = /^Import "([^"]+)" not a dependency/.exec(message) ?? [];
  const isPackage = name !== undefined && /^(@[\w.-]+\/)?\w/.test(name);
  const advice = isPackage
    ? `If it is a package, install it in the module's folder, or import npm:${name}. ${BUNDLE_HINT}`
    : message.includes("JSON module")
    ? 'Add with { type: "json" } to that import.'
    : name !== undefined || /unsupported|Expected a JavaScript/i.test(message)
    ? BUNDLE_HINT
    : undefined;
  if (advice === undefined) return cause;
  return new Error(`${message.replace(/\n\s*hint:.*/, "").replace(/\s*\n\s*/g, " ")}. ${advice}`);
}
