/** The written sequences. They cover every API in every version that Meridian serves, with valid and invalid input. */
import { type Sequence } from "../step.ts"
import { admin, oldAcls } from "./admin.ts"
import { cluster } from "./cluster.ts"
import { configs } from "./configs.ts"
import { deletions, oldLogDirs } from "./deletions.ts"
import { fetches } from "./fetch.ts"
import { groups, oldGroups } from "./groups.ts"
import { internalTopics } from "./internal.ts"
import { offsets, oldOffsets } from "./offsets.ts"
import { produces } from "./produce.ts"
import { sessions } from "./sessions.ts"
import { shareDeliveries } from "./share-deliveries.ts"
import { shareGroups } from "./share-groups.ts"
import { oldTopics, topics } from "./topics.ts"
import { transactionOffsets, transactionalCommits } from "./transaction-offsets.ts"
import { oldMarkers, transactionReads } from "./transaction-reads.ts"
import { transactionStates } from "./transaction-states.ts"
import { transactionWrites, transactionalProduces } from "./transaction-writes.ts"

const all = {
  cluster,
  topics,
  configs,
  admin,
  produces,
  offsets,
  fetches,
  sessions,
  deletions,
  groups,
  internalTopics,
  // Kafka verifies concurrent transactional writes in one batch, and then returns the error code of one request's
  // version to all of them. These two sequences use old versions, so they must run alone.
  transactionalProduces,
  transactionalCommits
}

/** Timestamps are relative to the start of the run, so both clusters get the same bytes. */
export const written = (nowMs: number): ReadonlyArray<Sequence> =>
  Object.entries(all).map(([name, steps]) => ({ name, steps: steps(nowMs) }))

/** These sequences cover the versions that Kafka 4.0 has removed. */
export const writtenForOldVersions = (nowMs: number): ReadonlyArray<Sequence> =>
  Object.entries({ oldTopics, oldOffsets, oldGroups, oldLogDirs, oldAcls, oldMarkers }).map(([name, steps]) => ({
    name,
    steps: steps(nowMs)
  }))

/** These sequences read and change only their own topics, groups and transactions, so they can run at the same time. */
export const writtenConcurrent = (nowMs: number): ReadonlyArray<Sequence> => [
  ...transactionStates(),
  ...transactionWrites(),
  ...transactionOffsets(),
  ...transactionReads(nowMs),
  ...shareGroups(),
  ...shareDeliveries()
]
