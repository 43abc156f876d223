// Decides whether a socket reaches a URL by the same route as `fetch`. A socket would bypass a
// forward proxy, and a wrapper of `fetch` for tracing or mocking. If unsure, it returns false.

interface Globals {
  readonly process?: { readonly env?: Readonly<Record<string, string | undefined>> };
  readonly Deno?: {
    readonly permissions: {
      querySync(permission: { name: "env"; variable: string }): { readonly state: string };
    };
  };
}

/** Matches the source of the built-in `fetch` of Node, of Deno (two forms) and of Bun. */
const BUILT_IN_SOURCE =
  /internal\/deps\/undici|\blazyFetch\(|\bwebidl\.|^function fetch\(\) \{\s*\[native code\]/;
/** Global properties that hold the dispatcher through which Node's `fetch` connects. */
const DISPATCHERS = [1, 2].map((version) => Symbol.for(`undici.globalDispatcher.${version}`));

/** Returns whether the global `fetch` has been wrapped, replaced or redirected. */
function isFetchIntercepted(): boolean {
  if (!BUILT_IN_SOURCE.test(Function.prototype.toString.call(fetch))) return true;
  const globals = globalThis as unknown as Record<symbol, object | undefined>;
  return DISPATCHERS.some((name) => /Proxy|Mock/.test(globals[name]?.constructor.name ?? ""));
}

/**
 * Returns a variable's value in either case, "" if it is unset, or undefined if it is unreadable.
 */
function readVariable(name: string): string | undefined {
  const { process: host, Deno: deno } = globalThis as Globals;
  for (const variable of [name.toLowerCase(), name]) {
    // Reading without the permission would prompt the user. Deno's `fetch` needs no permission.
    if (deno && deno.permissions.querySync({ name: "env", variable }).state !== "granted") {
      return undefined;
    }
    const value = host?.env?.[variable];
    if (value) return value;
  }
  return "";
}

/**
 * Returns whether `NO_PROXY` lists the host. Only forms that all runtimes accept are recognized.
 */
function isExempt(hostname: string): boolean {
  return (readVariable("NO_PROXY") ?? "").split(",").some((part) => {
    const entry = part.trim().toLowerCase();
    return entry === "*" || entry === hostname || entry.startsWith(".") && hostname.endsWith(entry);
  });
}

/** Returns whether the global `fetch` is known to connect straight to `url`. */
export function isFetchDirect(url: string): boolean {
  if (isFetchIntercepted()) return false;
  const { protocol, hostname } = new URL(url);
  // Node also uses HTTP_PROXY for HTTPS.
  const names = ["ALL_PROXY", "HTTP_PROXY", ...(protocol === "https:" ? ["HTTPS_PROXY"] : [])];
  return names.every((name) => readVariable(name) === "") || isExempt(hostname);
}
