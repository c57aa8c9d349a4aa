/** Mutations of share groups. */
import { type Mutation } from "./mutation.ts"

const UNDELIVERED = { file: "core/groups/shares/delivery.ts", find: 'outcome: "released" as const' }

export const SHARE_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "late-acceptance-confirmed",
    doc: "an agent confirms the acceptance of a job whose lock has expired, and commits nothing",
    edits: [{ file: "core/groups/shares/acknowledgements.ts", find: "return NOT_ACQUIRED", replace: "return []" }],
    scenario: "swarm",
    features: ["share-groups"],
    caughtBy: ["job-repeated"]
  },
  {
    name: "unsent-jobs-skipped",
    doc: "the locked jobs that an agent could not read, or that did not fit into the response, are taken for a gap",
    edits: [{ ...UNDELIVERED, replace: 'outcome: "skipped" as const' }],
    scenario: "swarm",
    features: ["share-groups"],
    caughtBy: ["job-skipped"]
  },
  {
    name: "unsent-jobs-counted",
    doc: "an agent counts a delivery for the locked jobs that it has not sent",
    edits: [{ ...UNDELIVERED, replace: `${UNDELIVERED.find}, deliveryCount: range.deliveryCount + 1` }],
    scenario: "swarm",
    features: ["share-groups"],
    caughtBy: ["job-counted"]
  },
  {
    name: "lost-share-start-forgotten",
    doc: "a share group whose start offset was lost with the database starts at the latest offset again",
    edits: [
      {
        file: "core/groups/shares/start-offsets.ts",
        find: "mayHaveLostStarts(log.state, nowMs, topic.topicId)",
        replace: "false"
      },
      {
        file: "core/groups/shares/start-offsets.ts",
        find: "floors === undefined ? Infinity",
        replace: "true ? Infinity"
      },
      // The first fetch's wait for the archive is a second guard.
      { file: "replication/archive/pace.ts", find: '"shares-reset"', replace: "" }
    ],
    scenario: "swarm",
    features: ["share-groups", "database-loss"],
    suits: ({ shares, lossAtMs }) => shares.offsetReset === "latest" && lossAtMs! > 800 && lossAtMs! < 2_500,
    caughtBy: ["job-skipped"]
  },
  {
    name: "aborted-jobs-delivered",
    doc: "a read_committed share group gets the records of aborted transactions",
    edits: [{ file: "core/groups/shares/locked-records.ts", find: "!isAborted(batch)", replace: "true" }],
    scenario: "swarm",
    features: ["share-groups", "transactions"],
    suits: ({ shares }) => shares.isCommittedOnly,
    caughtBy: ["aborted-read"]
  }
]
