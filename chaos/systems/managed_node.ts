// Implements `SystemNode` from a node's addresses and paths (`NodeLocation`) and its process controller.

import type { Endpoint, SystemNode } from "../types.ts";
import type { NodeControl } from "./node_process.ts";
import { findEndpoint, type NodeLocation } from "./network_layout.ts";

export class ManagedNode<Control extends NodeControl = NodeControl> implements SystemNode {
  readonly place: NodeLocation;
  readonly process: Control;
  down = false;

  constructor(place: NodeLocation, process: Control) {
    this.place = place;
    this.process = process;
  }

  get name(): string {
    return this.place.name;
  }

  get http(): string {
    return this.place.clientHttp;
  }

  get directHttp(): string {
    return this.place.http;
  }

  get endpoint(): Endpoint {
    return findEndpoint(this.place);
  }

  get dataDir(): string {
    return this.place.dataDir;
  }

  get logFile(): string {
    return this.place.logFile;
  }

  get running(): boolean {
    return this.process.running;
  }
}
