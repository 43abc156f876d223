// Runs the Python Maelstrom nodes: correct nodes pass, and each injected bug is found and reported.

import { testNodes } from "../maelstrom_run.ts";

testNodes("python3", "node.py", [
  ["echo", "", "every response echoes its request"],
  ["echo", "shortens", "but returned"],
  ["unique-ids", "", "each unique"],
  ["g-set", "", "elements are on every node", { nemeses: ["repeat"] }],
  ["g-counter", "", "every node counts "],
  ["pn-counter", "", "every node counts ", { nemeses: ["repeat"] }],
  ["lin-kv", "", "linearizable"],
  ["lin-kv", "forgetful", "cannot be linearized"],
  ["txn-list-append", "", "transactions are strict-serializable"],
  ["txn-list-append", "overwrites", "not strict-serializable, "],
  ["txn-rw-register", "", "transactions are strict-serializable"],
  ["txn-rw-register", "overwrites", "not strict-serializable, "],
  ["kafka", "", "none lost, duplicated or out of order"],
  ["kafka", "everybody-keeps", "is lost: "],
]);
