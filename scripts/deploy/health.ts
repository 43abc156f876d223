// Container health check. `health.ts HOST:PORT [PID] [LIMIT_MS]` succeeds if the node is ready. It
// tries HTTP first and then HTTPS. It uses sockets, because `fetch` would send the request to the
// container's HTTP_PROXY.
//
// Docker only marks a container as unhealthy and does not restart it. If the request times out
// because the node is hung, this script therefore kills the node, which makes the container
// restart.

const [address, pid, limitMs = "10000"] = Deno.args;
const colon = address.lastIndexOf(":");
const target = {
  hostname: address.slice(0, colon).replace(/^\[|\]$/g, ""),
  port: Number(address.slice(colon + 1)),
};
const REQUEST = `GET /health/ready HTTP/1.1\r\nHost: ${address}\r\nConnection: close\r\n\r\n`;

/** Sends the request and returns the status code. Throws if the response is not HTTP. */
async function requestStatus(connecting: Promise<Deno.Conn>): Promise<number> {
  using connection = await connecting;
  await connection.writable.getWriter().write(new TextEncoder().encode(REQUEST));
  const head = new Uint8Array("HTTP/1.1 200".length);
  for (let length = 0; length < head.length;) {
    length += await connection.read(head.subarray(length)) ?? head.length;
  }
  const status = /^HTTP\/1\.\d (\d{3})$/.exec(new TextDecoder().decode(head));
  if (status === null) throw new Error("the response is not HTTP");
  return Number(status[1]);
}

/** Returns the node's process ID. By default that is the child of the container's init process. */
function nodePid(): number {
  return Number(pid ?? Deno.readTextFileSync("/proc/1/task/1/children").split(" ")[0]);
}

setTimeout(() => {
  console.error(`${address} did not respond within ${limitMs} ms; killing the node`);
  Deno.kill(nodePid(), "SIGKILL");
  Deno.exit(1);
}, Number(limitMs));

try {
  const status = await requestStatus(Deno.connect(target))
    .catch(() => requestStatus(Deno.connectTls(target)));
  Deno.exit(status === 200 ? 0 : 1);
} catch (error) {
  console.error(`Cannot reach ${address}: ${error}`);
  Deno.exit(1);
}
