/** Mutations that each remove one guard of transactions. */
import { type Edit, type Mutation } from "./mutation.ts"

const RULES = "core/log/features/transactions/transaction-rules.ts"
const LATE = "core/agent/late-requests/transactions.ts"
const ABORTED = "core/fetch/aborted-transactions.ts"

const removal = (file: string, find: string): Edit => ({ file, find, replace: "" })

const LATE_REQUESTS: ReadonlyArray<Mutation> = [
  {
    name: "stranded-request-looks-new",
    doc: "a request that was delayed in its client's network is judged by its arrival",
    edits: [{ file: LATE, find: "Math.min(arrived.seenSeq, progress.seq)", replace: "arrived.seenSeq" }],
    scenario: "transactions",
    caughtBy: ["torn", "fenced"]
  },
  {
    name: "stranded-batch-accepted",
    doc: "a batch of an aborted transaction that was delayed in its client's network joins the next transaction",
    edits: [{ file: LATE, find: "return recentAborts.lastSeqOf(producer.producerId) >", replace: "return 0 >" }],
    scenario: "transactions",
    caughtBy: ["torn"]
  },
  {
    name: "late-end-accepted",
    doc: "a delayed EndTxn ends its producer's next transaction",
    edits: [
      { file: RULES, find: "producer.isEpochReused && command.seenSeq <", replace: "false && command.seenSeq <" }
    ],
    scenario: "transactions",
    caughtBy: ["torn"]
  },
  {
    name: "late-add-accepted",
    doc: "a delayed AddPartitionsToTxn or AddOffsetsToTxn extends its producer's next transaction",
    edits: [removal(RULES, '  if (isOfEarlierTransaction(producer, command)) return "stale"\n')],
    scenario: "transactions",
    caughtBy: ["torn"]
  },
  {
    name: "late-init-accepted",
    doc: "a delayed InitProducerId fences the producer that has sent it",
    edits: [removal(RULES, '  if (current === undefined && known.initializedSeq > seenSeq) return "stale"\n')],
    scenario: "transactions",
    caughtBy: ["fenced"]
  }
]

const STATES: ReadonlyArray<Mutation> = [
  {
    name: "zombie-writes",
    doc: "the log accepts a transactional batch with an old epoch",
    edits: [removal(RULES, '  if (!isSameIdentity(producer, batch)) return "invalidProducerEpoch"\n')],
    scenario: "transactions",
    caughtBy: ["zombie-fenced"]
  },
  {
    name: "zombie-commits",
    doc: "a request with an old epoch extends or ends the transaction of the current producer",
    edits: [{ file: RULES, find: 'isSameIdentity(known, request) ? known : "fenced"', replace: "known" }],
    scenario: "transactions",
    caughtBy: ["zombie-fenced", "torn", "lost-write", "aborted-read"]
  },
  {
    name: "partition-not-added",
    doc: "protocol 1 accepts a batch in a partition that is not in the transaction",
    edits: [removal(RULES, '  if (!role.addsPartition) return "notInTransaction"\n')],
    scenario: "transactions",
    caughtBy: ["results"]
  },
  {
    name: "marker-missing",
    doc: "a transaction's first partition gets no marker",
    edits: [
      { file: RULES, find: "marker, open?.partitions() ?? [])", replace: "marker, open?.partitions().slice(1) ?? [])" }
    ],
    scenario: "transactions",
    caughtBy: ["torn"]
  },
  {
    name: "marker-missing-in-deleted-topic",
    doc: "a deleted topic that can still be restored gets no marker",
    edits: [
      {
        file: RULES,
        find: "overlay.storedPartition(topicId, index)",
        replace: "overlay.topic(topicId)?.partition(index)"
      }
    ],
    scenario: "transactions-storage",
    caughtBy: ["torn"]
  },
  {
    name: "aborted-offsets-committed",
    doc: "an aborted transaction commits its staged offsets",
    edits: [removal("core/log/features/transactions/transaction-table.ts", ' || effect.outcome === "aborted"')],
    scenario: "transactions",
    caughtBy: ["offsets-in-step"]
  },
  {
    name: "require-stable-ignored",
    doc: "OffsetFetch returns an offset that an open transaction is about to change",
    edits: [
      {
        file: "core/agent/handlers/09-offset-fetch.ts",
        find: "mayBeUnstable = requireStable &&",
        replace: "mayBeUnstable = false &&"
      }
    ],
    scenario: "transactions",
    caughtBy: ["offsets-in-step"]
  },
  {
    name: "no-timeout",
    doc: "the transaction of a dead producer stays open",
    edits: [{ file: "core/log/upkeep/transaction-expiry.ts", find: "ageMs > timeoutMs", replace: "ageMs < -Infinity" }],
    scenario: "transactions",
    caughtBy: ["transactions-end", "liveness"]
  }
]

const READS_AND_STORAGE: ReadonlyArray<Mutation> = [
  {
    name: "last-stable-offset-ignored",
    doc: "a read_committed fetch reads up to the high watermark",
    edits: [
      { file: "core/fetch/fetch-plan.ts", find: "= lastStableOffsetOf(state)", replace: "= state.highWatermark" }
    ],
    scenario: "transactions",
    caughtBy: ["aborted-read"]
  },
  {
    name: "aborted-not-listed",
    doc: "a fetch does not list the aborted transactions that are in memory",
    edits: [removal(ABORTED, ".concat(aborts.resident.overlapping(span))")],
    scenario: "transactions",
    caughtBy: ["aborted-read"]
  },
  {
    name: "abort-pages-ignored",
    doc: "a fetch does not list the aborted transactions that have moved to pages",
    edits: [removal(ABORTED, "    found = found.concat(page.aborted.overlapping(span))\n")],
    scenario: "transactions",
    caughtBy: ["aborted-read"]
  },
  {
    name: "never-packed",
    doc: "the last inline runs are never packed",
    edits: [
      {
        file: "core/log/upkeep/packer.ts",
        find: "unpacked.waitingSinceMs !== undefined",
        replace: "unpacked.entries.length > 3"
      }
    ],
    scenario: "transactions",
    caughtBy: ["packed"]
  },
  {
    name: "marker-removed-early",
    doc: "compaction removes a marker although records of its transaction remain",
    edits: [
      {
        file: "replication/rewrite/compaction/cleaner/cleaner.ts",
        find: "  if (markers.unmarked.has(",
        replace: "  if (false && markers.unmarked.has("
      }
    ],
    scenario: "transactions-storage",
    caughtBy: ["compacted"]
  }
]

export const TRANSACTION_MUTATIONS: ReadonlyArray<Mutation> = [...LATE_REQUESTS, ...STATES, ...READS_AND_STORAGE]
