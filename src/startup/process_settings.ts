// Describes the flags that are no part of a node's configuration, for `node/settings.ts`.

import type { Settings } from "../base/views/settings_view.ts";
import type { Flags } from "./flag_values.ts";
import type { SecurityFlags } from "./security.ts";

/** The flags that are shown as given. Those for secrets name a file, whose content is not shown. */
const PLAIN_FLAGS = [
  "data",
  "token-file",
  "secret-file",
  "second-secret-file",
  "cert",
  "key",
  "ca",
  "log-level",
  "lifeline",
  "watchdog",
] as const;

/** A host or an origin alone. The other parts of a URL may contain a secret, and match nothing. */
const BARE_NAME = /^([a-z][a-z\d+.-]*:\/\/)?[^/\\?#@,;\s]+$/i;

export function describeProcess(values: Flags, { hosts, corsOrigins }: SecurityFlags): Settings {
  const listBare = (names: readonly string[]) =>
    [...new Set(names)].filter((name) => BARE_NAME.test(name)).sort();
  return {
    ...Object.fromEntries(PLAIN_FLAGS.map((flag) => [flag, values[flag] ?? null])),
    // The first host is the advertised address.
    "allow-host": listBare(hosts.slice(1)),
    "cors-origin": listBare(corsOrigins),
    "insecure": values.insecure ?? false,
  };
}
