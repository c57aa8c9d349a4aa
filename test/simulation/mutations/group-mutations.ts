/** Mutations of the coordinator of groups, of what is told of committed offsets, and of how the log keeps them. */
import { amplifier, withOnlyFaults } from "./amplifiers.ts"
import { type Mutation } from "./mutation.ts"

const PLAN = "test/simulation/plan.ts"
const ACTING = "core/groups/coordinator/acting-coordinator.ts"

export const GROUP_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "stranded-commit-accepted",
    doc: "a commit that was delayed in its member's network undoes a later commit",
    edits: [
      { file: "core/groups/coordinator/commit-order.ts", find: 'if (connectionId === "")', replace: "if (true)" }
    ],
    scenario: "groups",
    caughtBy: ["offsets-forward"]
  },
  {
    name: "checkpoint-without-groups",
    doc: "who starts from a checkpoint knows no offset that was committed before it",
    edits: [
      {
        file: "core/log/features/groups/feature.ts",
        find: "groupLogs.replaceWith(groups)",
        replace: "groupLogs.replaceWith([])"
      }
    ],
    scenario: "kills",
    caughtBy: ["offsets-kept", "archived"]
  },
  {
    name: "last-commit-first",
    doc: "of commits that wait for one entry the last is judged first",
    edits: [
      {
        file: "core/log/sequencer/command-queue.ts",
        find: "    line.push(submission)\n",
        replace:
          "    if (isGroupCommand(submission.command)) line.unshift(submission)\n    else line.push(submission)\n"
      }
    ],
    scenario: "database",
    caughtBy: ["offsets-kept"]
  },
  {
    name: "groups-not-loaded",
    doc: "who takes over knows nothing of the groups that there were",
    edits: [{ file: ACTING, find: "if (records.size > 0) {", replace: "if (records.size > 0 && this.epoch < 0) {" }],
    scenario: "groups",
    caughtBy: ["one-owner", "group-goes-on"]
  },
  {
    name: "outage-without-majority",
    doc: "an agent that is cut off takes that for an outage of the database, and keeps accepting heartbeats",
    edits: [{ file: "core/peer/outage-watch.ts", find: "confirming > regions.length / 2", replace: "confirming > 0" }],
    scenario: "group-outages",
    caughtBy: ["stale-member"]
  },
  {
    name: "offsets-one-behind",
    doc: "a group is told to begin a record before the one that it has committed",
    edits: [
      {
        file: "core/agent/handlers/09-offset-fetch.ts",
        find: "committedOffset: committed.offset,",
        replace: "committedOffset: Math.max(0, committed.offset - 1),"
      }
    ],
    scenario: "groups",
    caughtBy: ["offsets-forward"]
  },
  {
    name: "commits-one-too-many",
    doc: "a record is counted as read that nobody has read yet",
    edits: [
      {
        file: "core/agent/handlers/08-offset-commit.ts",
        find: "offset: Math.max(partition.committedOffset, -1),",
        replace: "offset: Math.max(partition.committedOffset, -1) + 1,"
      }
    ],
    scenario: "groups",
    caughtBy: ["consumed"]
  },
  {
    name: "unloaded-with-a-final-error",
    doc: "members that wait when the coordinator changes are told that their request has failed for good",
    edits: [
      {
        file: "core/groups/rules/groups.ts",
        find: "    const errorCode = errorCodes.NOT_COORDINATOR\n",
        replace: "    const errorCode = errorCodes.UNKNOWN_SERVER_ERROR\n"
      },
      // The coordinator is replaced while the members of classic groups wait for their first rebalance.
      amplifier({ file: PLAN, find: 'random.chance(0.5) ? "consumer" : "classic"', replace: '"classic"' }),
      amplifier({
        file: PLAN,
        find: "groupInitialRebalanceDelayMs: 200",
        replace: "groupInitialRebalanceDelayMs: 4_000"
      }),
      withOnlyFaults({ atMs: 1_000, durationMs: 2_500, fault: { kind: "freeze", agent: "@sequencer" } })
    ],
    scenario: "groups",
    caughtBy: ["group-goes-on"]
  }
]
