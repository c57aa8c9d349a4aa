/** Explains why the feed of a partition has stopped, and how to fix it [pure]. */
import { type PartitionPlace } from "#core/client/admin/list-offsets.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type FeedProgress, type FeedStop } from "#core/log/features/feeds/feed-progress.ts"

/** This text is stored in the log, where it distinguishes the stop from the other kinds of divergence. */
const RECREATED = "the source has recreated the topic"

export const recreatedStop = (topic: string): FeedStop => ({ kind: "diverged", detail: `${RECREATED} ${topic}` })

/** The feed treats this case as a recreation, because it cannot exclude one. */
export const recreatedOrTruncatedStop = ({ topic, partition }: PartitionPlace): FeedStop => ({
  kind: "diverged",
  detail: `${RECREATED} ${topic}, or has truncated its partition ${partition}`
})

export const isRecreatedStop = (stop: FeedStop | undefined): boolean =>
  stop?.kind === "diverged" && stop.detail.startsWith(RECREATED)

/** Returns undefined if the feed has not stopped. */
export const feedStopText = (
  mirror: string,
  { topic }: { readonly topic: Pick<PartitionState["topic"], "name"> },
  { stop, foreign }: FeedProgress
): string | undefined => {
  switch (stop?.kind) {
    case undefined:
      return undefined
    case "foreign": {
      const ranges = foreign.map(({ sourceOffset, count }) =>
        count === 1 ? `offset ${sourceOffset}` : `offsets ${sourceOffset} to ${sourceOffset + count - 1}`
      )
      return `the reverse feed has stopped, because the source was written after the promotion${stop.detail}, at ${ranges.join(", ")}: move the producers here, and run \`meridian mirror carry-over ${mirror} --topic ${topic.name}\``
    }
    case "diverged":
      return `the reverse feed has stopped permanently, because ${stop.detail}: the topic cannot be rolled back, so run \`meridian mirror end-feed ${mirror} --topic ${topic.name}\`, which lets retention and compaction continue`
    case "refused":
      return `the reverse feed has stopped, and retries until the cause is fixed: ${stop.detail}`
  }
}

/** Describes an error with which the source rejects the feed, and its fix. `topic` is the name at the source. */
export const refusalText = (errorCode: number, topic: string): string =>
  `the source responds with ${errorName(errorCode)} for ${topic}: ${FIXES.get(errorCode) ?? "see the log of the source's broker"}`

const FIXES = new Map<number, string>([
  [errorCodes.TOPIC_AUTHORIZATION_FAILED, "grant the mirror's user Write on the topic"],
  [errorCodes.CLUSTER_AUTHORIZATION_FAILED, "grant the mirror's user IdempotentWrite on the cluster"],
  [errorCodes.MESSAGE_TOO_LARGE, "increase max.message.bytes there"],
  [errorCodes.UNSUPPORTED_FOR_MESSAGE_FORMAT, "increase message.format.version there to 0.11.0 or later"],
  [errorCodes.RECORD_LIST_TOO_LARGE, "increase segment.bytes there"],
  [errorCodes.INVALID_TIMESTAMP, "increase message.timestamp.before.max.ms and message.timestamp.after.max.ms there"],
  [
    errorCodes.INVALID_RECORD,
    "a compacted topic rejects records without a key, so compare cleanup.policy in both clusters"
  ],
  [errorCodes.UNKNOWN_PRODUCER_ID, "the source has forgotten the feed's producer, and must be upgraded to Kafka 2.5"],
  [
    errorCodes.UNKNOWN_TOPIC_OR_PARTITION,
    "if the topic was deleted, there is no way back, so run `meridian mirror end-feed`"
  ]
])
