// Describes a node to a workload module, and routes its HTTP requests. The key API goes to the
// runner's gateway, if the system has one. Every other path goes to the node itself.

import type { Endpoint } from "../../types.ts";
import type { Member, WorkloadNode } from "../../workload_module.ts";
import { MistakeError } from "./errors.ts";

interface NamedEndpoint extends Partial<Endpoint> {
  readonly name: string;
  readonly address: string;
  readonly isEdgeProxy?: boolean;
}

/** The node of an operation. */
export interface Target extends NamedEndpoint {
  /** HOST:PORT of the gateway that translates the key API for the node. */
  readonly gateway?: string;
  readonly members?: readonly NamedEndpoint[];
  readonly edges?: readonly NamedEndpoint[];
}

/** Matches the paths that a gateway can serve. */
const KEY_API = /^\/(?:key\/|(?:txn|watch|steps|lock|lock\/release|leader|health\/ready)(?:\?|$))/;

/** Makes a missing port an error. A library would take its default, and reach an unrelated server. */
function guardPorts(ports: Member["ports"], isEdgeProxy = false): Member["ports"] {
  return new Proxy(ports, {
    get(_, name) {
      if (typeof name === "symbol" || name in ports || ["then", "toJSON"].includes(name)) {
        return Reflect.get(ports, name);
      }
      if (isEdgeProxy) throw new MistakeError(`an edge proxy has only port, and no ports.${name}`);
      const known = ["port", ...Object.keys(ports).map((one) => `ports.${one}`)].join(", ");
      throw new MistakeError(`this system has no ports.${name}: its nodes have only ${known}`);
    },
  });
}

function describeMember({ name, address, ports = {}, isEdgeProxy }: NamedEndpoint): Member {
  const [host, port] = address.split(":");
  return { name, host: host!, port: Number(port), ports: guardPorts(ports, isEdgeProxy) };
}

export function describeTarget(target: Target): WorkloadNode {
  const { address, members = [target], edges = [] } = target;
  return {
    ...describeMember(target),
    address,
    members: members.map(describeMember),
    edges: edges.map(describeMember),
  };
}

/** Returns the addresses that may serve `path`, in the order in which to try them. */
export function listRoutes({ address, gateway, isHttp = true }: Target, path: string): string[] {
  const routes = [...gateway && KEY_API.test(path) ? [gateway] : [], ...isHttp ? [address] : []];
  if (routes.length > 0) return routes;
  throw new MistakeError(
    `this system has no HTTP API that could serve ${path}: connect to it in openClient`,
  );
}

/** Routes a URL that the workload has built from `node.address`, as `node.request` would. */
export function avoidGateway(resource: RequestInfo | URL, target: Target): RequestInfo | URL {
  const url = URL.parse(resource instanceof Request ? resource.url : resource);
  if (url === null || url.host !== target.gateway) return resource;
  url.host = listRoutes(target, url.pathname)[0]!;
  return resource instanceof Request ? new Request(url, resource) : url;
}
