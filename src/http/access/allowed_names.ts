// Parses `--cors-origin` and `--allow-host` into the spellings that clients send in `Origin` and
// `Host`.
//
// A value is a comma-separated list, whose elements may be URLs. The parser never guesses: an
// element that could mean a name other than the intended one adds nothing, and causes a warning.

export interface AllowedNames {
  readonly names: string[];
  /** One message, with the remedy, for each element that no client would match. */
  readonly warnings: string[];
}

/** The spellings of one element, or the reason and the remedy if it has none. */
type Parsed = { readonly names: readonly string[] } | { readonly problem: string };

/** Parses the values of `--cors-origin`. */
export function parseOrigins(values: readonly string[]): AllowedNames {
  // Every sandboxed page has the origin `null`, so only that exact value allows it.
  const { names, warnings } = parseValues(
    "--cors-origin",
    values.filter((value) => value !== "null"),
    parseOrigin,
  );
  return { names: values.includes("null") ? [...names, "null"] : names, warnings };
}

/** Parses the values of `--allow-host`. */
export function parseHosts(values: readonly string[]): AllowedNames {
  return parseValues("--allow-host", values, parseHost);
}

/** A space, or a semicolon before a URL. After a slash, either would hide a name in the path. */
const OTHER_SEPARATOR = /\s|;[a-z][a-z\d+.-]*:\/\//i;

function parseValues(
  flag: string,
  values: readonly string[],
  parseElement: (element: string) => Parsed,
): AllowedNames {
  const names = new Set<string>();
  const warnings: string[] = [];
  const warn = (text: string, problem: string) => {
    const withoutPassword = text.replace(/.*@/s, "…@");
    warnings.push(`${flag} ${JSON.stringify(withoutPassword)} has no effect: ${problem}`);
  };
  for (const value of values) {
    // A password may contain commas, and the host before an `@` is not the URL's host.
    if (/^(?:.*\/\/)?[^/?#]*@/s.test(value)) {
      warn(value, "remove the user name and password");
      continue;
    }
    const { elements, ambiguous } = splitList(value);
    if (elements.length === 0) warn(value, "the value is empty");
    // A client may send a name that the parser does not know, so the exact value matches too. For
    // example, nginx's `$server_name` can be `*.example`. To a browser, `*` would mean every page.
    else if (value !== "*") names.add(value);
    for (const element of elements) {
      const parsed = OTHER_SEPARATOR.test(element)
        ? { problem: "separate the names with commas" }
        : parseElement(element);
      if ("problem" in parsed) warn(element, parsed.problem);
      else for (const name of parsed.names) names.add(name);
    }
    if (ambiguous !== "") {
      warn(ambiguous, "it may be part of the URL before the comma; pass it in a flag of its own");
    }
  }
  return { names: [...names], warnings };
}

/**
 * Splits a list at its commas. A comma may also belong to a URL, so the list ends after a query or
 * fragment, and after a path unless another URL follows. `ambiguous` is the remaining text.
 */
function splitList(value: string): { elements: string[]; ambiguous: string } {
  const elements = value.split(",").map((text) => text.trim()).filter((text) => text !== "");
  const end = elements.findIndex((element, i) => {
    if (i === 0) return false;
    const { rest } = splitElement(elements[i - 1]);
    return /[?#]/.test(rest) || (rest.length > 1 && splitElement(element).scheme === undefined);
  });
  return { elements, ambiguous: end < 0 ? "" : elements.splice(end).join(",") };
}

/** Splits `[scheme://]authority[rest]`. The scheme is returned in lower case. */
function splitElement(element: string): { scheme?: string; authority: string; rest: string } {
  const [, scheme, authority, rest] = /^(?:([a-z][a-z\d+.-]*):\/\/)?([^/?#]*)(.*)$/is
    .exec(element)!;
  return { scheme: scheme?.toLowerCase(), authority, rest };
}

const ORIGIN_EXAMPLE = "such as https://app.example or http://localhost:3000";

function parseOrigin(element: string): Parsed {
  const { scheme, authority, rest } = splitElement(element);
  if (authority.includes("*")) {
    return { problem: `wildcards are not supported; name each origin, ${ORIGIN_EXAMPLE}` };
  }
  if (element === "null") {
    return { problem: "to allow every sandboxed page of any site, pass it in a flag of its own" };
  }
  if (scheme === "ws" || scheme === "wss") {
    return { problem: `pass the page's origin, ${ORIGIN_EXAMPLE}` };
  }
  if (scheme === "file" && authority + rest !== "") {
    return { problem: `a file has no origin; serve the page from one, ${ORIGIN_EXAMPLE}` };
  }
  const invalid = { problem: `pass a scheme, a host and an optional port, ${ORIGIN_EXAMPLE}` };
  if (scheme === undefined) return invalid;
  if (scheme === "http" || scheme === "https") {
    const url = parseAuthority(scheme, authority);
    return url === undefined ? invalid : { names: [url.origin] };
  }
  // `URL.origin` is "null" for the scheme of an app or extension, whose host may keep its capitals.
  if (authority.includes("\\") || (authority === "" && scheme !== "file")) return invalid;
  return { names: [`${scheme}://${authority}`, `${scheme}://${authority.toLowerCase()}`] };
}

const HOST_EXAMPLE = "such as db.example or db.example:7001";

function parseHost(element: string): Parsed {
  const { scheme, authority, rest } = splitElement(element);
  if (authority.includes("*") || authority.startsWith(".")) {
    return { problem: `wildcards are not supported; name each host, ${HOST_EXAMPLE}` };
  }
  const isBareIpv6 = scheme === undefined && /^[\da-f]*:[\da-f]*:[\da-f:.]*$/i.test(authority);
  const typed = isBareIpv6 ? `[${authority}]` : authority;
  const url = parseAuthority("http", typed);
  // Without a scheme, text after a slash is more likely a netmask than a path.
  if (url === undefined || (scheme === undefined && rest !== "" && rest !== "/")) {
    return { problem: `pass a host and an optional port, ${HOST_EXAMPLE}` };
  }
  // `URL.port` omits 80, which would allow every port.
  const port = /:(\d+)$/.exec(typed)?.[1];
  return { names: [typed, port === undefined ? url.hostname : `${url.hostname}:${Number(port)}`] };
}

/** `host[:port]`. It excludes punctuation such as curly quotes, which `URL` would encode. */
const AUTHORITY = /^(\[[\da-f:.]+\]|(?!\.)[\p{L}\p{M}\p{N}_.-]+)(?::\d+)?$/iu;

/** Parses `host[:port]` as a browser does. Returns undefined if it is invalid. */
function parseAuthority(scheme: string, authority: string): URL | undefined {
  const host = AUTHORITY.exec(authority)?.[1];
  const url = host === undefined ? null : URL.parse(`${scheme}://${authority}`);
  if (url === null) return undefined;
  // The URL parser turns a number, such as a lone port, into an IPv4 address.
  return /^[\d.]+$/.test(url.hostname) && url.hostname !== host ? undefined : url;
}
