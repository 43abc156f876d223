// Reads the settings of an AWS profile from the shared config and credentials files.

import type { Io } from "../io.ts";
import { statFile } from "../transfer/replacement.ts";

function readFile(path: string | undefined): string {
  // A backup service may run with keys in its environment, and no permission to read its home.
  if (!path || Deno.permissions.querySync({ name: "read", path }).state !== "granted") return "";
  try {
    return statFile(path) ? Deno.readTextFileSync(path) : "";
  } catch (error) {
    if (error instanceof Deno.errors.PermissionDenied) return "";
    throw error;
  }
}

function findSetting(text: string, profile: string, name: string): string | undefined {
  const sections = text.split(/^\s*\[/m).filter((section) =>
    /^\s*(?:profile\s+)?(.*?)\s*\]/.exec(section)?.[1] === profile
  );
  const setting = new RegExp(`^[ \\t]*${name}[ \\t]*=[ \\t]*(\\S.*)`, "m");
  return setting.exec(sections.join("\n"))?.[1].trim();
}

/**
 * Returns a setting of the selected profile. As in the AWS SDKs, the credentials file takes
 * precedence over the config file, and a file that cannot be read counts as empty.
 */
export function readProfileSetting(
  env: Io["env"],
  name: "region" | "credential_process",
): string | undefined {
  const home = env("HOME") || env("USERPROFILE");
  const profile = env("AWS_PROFILE") || "default";
  const read = (variable: string, file: string) =>
    findSetting(readFile(env(variable) || home && `${home}/.aws/${file}`), profile, name);
  return read("AWS_SHARED_CREDENTIALS_FILE", "credentials") ?? read("AWS_CONFIG_FILE", "config");
}
