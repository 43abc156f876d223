// Reads the environment in modules that the report server shares, which has no such permission.

/** Returns an environment variable, or undefined if it is not set or may not be read. */
export function readVariable(variable: string): string | undefined {
  const { state } = Deno.permissions.querySync({ name: "env", variable });
  return state === "granted" ? Deno.env.get(variable) : undefined;
}
