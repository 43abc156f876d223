// The help text of the chaos runner.

import { EXPECTATIONS } from "../check/coverage_checks.ts";
import { MAELSTROM_HELP } from "../maelstrom/flags.ts";
import { NEMESIS_NAMES } from "../nemeses/mod.ts";
import { PARTITION_SITE } from "../nemeses/sites.ts";
import { findDeclarations, SYSTEM_NAMES } from "../systems/mod.ts";
import { CLIENT_HABITS } from "../workloads/clients.ts";
import {
  EACH,
  MESSAGE_WORKLOAD_NAMES,
  NEMESIS_DEFAULT,
  PARTITIONS,
  RECOVERY_TIME,
  TIME_LIMIT,
  WORKLOAD_NAMES,
} from "./flags.ts";

export const HELP =
  `Injects faults into a real cluster and checks the history that its clients recorded.

Usage: deno task chaos [options]
  --system S         system under test: a built-in name, or your own program as
                     'cmd:./store --port {port} --peers {peers} --data {data}',
                     ./my_system.ts or 'maelstrom:python3 echo.py'      [pontoon]
  --ready PATH       HTTP path that returns 2xx when a node is ready    [any response]
  --leader PATH      HTTP path that reports the leader                  [/leader, if it exists]
  --mutant NAME      inject a bug into a copy of pontoon; list the names with
                     deno task mutants --list                           [none]
  --tiering          run pontoon with more data than its memory holds
  --read-replicas N  add read replicas to pontoon, and check their staleness  [0]
  --site NAME=MS     add a read replica and clients to pontoon, at a site with this
                     round trip; NAME=MS,5mbit also limits its bandwidth; repeatable;
                     adds ${PARTITION_SITE.name} to the default nemeses                [none]
  --edge NAME=MS     add an edge proxy to pontoon, behind a line as for --site; it is
                     cut off and killed every few seconds; tills and a workload
                     of your own run there, with an outbox; repeatable  [none]
  --workload A,B     workloads to run, or "${EACH}"; A+B runs both in one cluster;
                     ./mine.ts is a workload of your own
                     [register; all that apply with --consistency, in a series,
                     and for another system with --nemesis none]
  --consistency C    weaker consistency model to check: sequential,
                     snapshot-isolation …, or eventual                  [linearizable]
  --set NAME=VALUE   server setting of pontoon, mariadb, postgres, etcd or a module
  --nemesis X,Y+Z    faults to inject, or "none", or "${EACH}"            [${NEMESIS_DEFAULT}]
                     a comma adds a run; a plus combines nemeses in one run;
                     your own program and external systems default to a series
                     of short runs that stops at the first violation
  --series           run that series on a built-in store too
  --omit X,Y         nemeses that the series leaves out, such as power-cut
  --fault 'F: B / E' define a nemesis F: command B injects the fault and E heals
                     it; {name}, {port}, {data} … refer to the target node
  --nodes N          number of nodes                                    [3]
  --concurrency N    number of clients                                  [10]
  --keys N           number of keys, sets, banks or groups              [5]
  --rate N           total operations per second; 0 disables clients    [300]
  --clients HABIT    how clients pick nodes: ${CLIENT_HABITS.join(", ")}  [mixed]
  --net NET          how link faults are injected: proxy, or netns
                     (Linux, as root)                                   [proxy]
  --hosts A,B,C      run one node on each of these machines, through ssh [this one]
  --expect A,B       events that a run must observe: ${EXPECTATIONS.join(", ")}
  --time-limit 60s   duration of each run                               [${TIME_LIMIT}; varies in a series]
  --fault-duration D length of each fault: 2s, or a range such as 1s..4s [by nemesis]
  --fault-interval D pause before each fault, or a range                [by nemesis]
  --recovery-time D  longest wait for a successful operation before the next
                     fault; it extends the run         [${RECOVERY_TIME}; 0 for built-in stores]
  --failover-time D  longest wait for another node to acknowledge a write, while
                     the leader is cut off         [20s; 0 with --fault-duration]
  --availability A   total, or the share of requests that must succeed; for
                     pontoon, at each node that reaches a majority      [any]
  --partitions N     number of pontoon's partitions                     [${PARTITIONS}]
  --jobs N           clusters that run side by side
                            [1; by cores in a series, unless the program is yours]
  --schedule S       concurrent, or sequential: one fault at a time, in the
                     order of --nemesis, until each has had a turn      [concurrent]
  --lead-in-turn     at the end, make each node the leader and read everything
  --negative-balances  let bank transfers overdraw accounts
  --runs N           runs per combination of workload and nemesis       [1]
  --seed N           seed of the first run; later runs increment it     [random]
  --out DIR          report directory                                   [reports]
  --include-source   put the source of your workload into the report
  --junit FILE       write the verdicts as JUnit XML
  --budget 2h        repeat the plan with new seeds for this long, also after a
                     violation; without --nemesis, the plan is the series
  --against DIR      compare the findings with those of earlier campaigns
  --accept FILE      known findings, which count as a pass: a JSON list of
                     { "system", "workload", "anomaly" }
  --shrink REPORT    find the fewest faults that repeat a run's violation; give its
                     --system, --workload, --hosts, --fault and --set again
  --resume DIR       resume an interrupted campaign, unless its code has changed
  --canary S         buggy system that a campaign must catch, or "none"
                                              [chosen by seed; none in a series]

Systems:   ${SYSTEM_NAMES.join(", ")}
Workloads: ${WORKLOAD_NAMES.join(", ")};
           for Maelstrom: ${MESSAGE_WORKLOAD_NAMES.join(", ")}
Nemeses:   ${NEMESIS_NAMES.join(", ")};
           for etcd: ${
             findDeclarations("etcd").faults.map(({ name }) => name).join(", ")
           }; and those that a module declares

${MAELSTROM_HELP}

Multiple runs form a campaign, whose overview page lists its findings.
Exit codes: 0 all runs passed, 1 violation, 2 unknown, 64 usage error.
`;
