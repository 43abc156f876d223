// Reads the settings of an AWS profile from the shared config and credentials files.

import type { Io } from "../io.ts";

function readFile(path: string | undefined): string {
  // A backup service may run with keys in its environment, and a home that it cannot read or that
  // is no folder, such as /dev/null.
  try {
    const isAllowed = path &&
      Deno.permissions.querySync({ name: "read", path }).state === "granted";
    return isAllowed ? Deno.readTextFileSync(path) : "";
  } catch {
    return "";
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
