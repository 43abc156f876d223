// Checks that a port of a host is free and reachable, before a node depends on it. The listener
// answers with a token, which tells it from another machine that has the same private address.

const PROBE_TIMEOUT_MS = 5000;
const ANSWER_BYTES_MAX = 256;

/** Answers each connection to `port` with `token` and the address from which it came. */
export function answerProbes(address: string, port: number, token: string): Deno.Listener {
  const listener = Deno.listen({ hostname: address, port });
  const answer = async () => {
    for await (using connection of listener) {
      const text = `${token} ${connection.remoteAddr.hostname}`;
      await connection.write(new TextEncoder().encode(text)).catch(() => {});
    }
  };
  // A failure shows as a probe without an answer.
  answer().catch(() => {});
  return listener;
}

/** Connects to the listener of `answerProbes`, and returns the source address that it saw. */
export async function probePort(address: string, port: number, token: string): Promise<string> {
  const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS);
  const late = new Promise<never>((_, reject) => {
    signal.onabort = () => reject(new Error(`no answer within ${PROBE_TIMEOUT_MS / 1000} s`));
  });
  using connection = await Promise.race([late, Deno.connect({ hostname: address, port, signal })]);
  const bytes = new Uint8Array(ANSWER_BYTES_MAX);
  const length = await Promise.race([late, connection.read(bytes)]);
  const [given, source] = new TextDecoder().decode(bytes.subarray(0, length ?? 0)).split(" ");
  if (given !== token || source === undefined) throw new Error("another machine answered");
  return source;
}
