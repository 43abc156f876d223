// Keeps the requests to test nodes away from a proxy. Nodes in network namespaces and on other test
// machines have private addresses. Import this module before any that creates an HTTP client.

import { bypassProxy } from "../../src/bypass_proxy.ts";

bypassProxy("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16");
