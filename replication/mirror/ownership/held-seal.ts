/**
 * Seals the topics of a mirror that forwards writes, while their producers keep running.
 *
 *     hold --> the leases expire --> the source's end offsets are copied --> seal
 *
 * An agent sends a forwarded write only under a lease that it took before the hold (../forward/lease.ts), so the
 * source's end offsets stop growing after the longest lease. Producers wait from the hold until the release, so
 * everything else that a promotion needs is done before the hold (drain.ts).
 */
import { Effect } from "effect"
import { type TopicState } from "#core/log/state/log-state.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { plural } from "#core/model/text/formatting.ts"
import { type DrainOptions } from "../promotion/drain.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { renewCommittedOffsets } from "../sync/mirror-groups.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { divergedOf, divergedText, isSealed, namesText } from "../mirrored-topic.ts"
import { isUnverified, missedTombstonesText } from "../copy/missed-tombstones.ts"
import { hasOpenTransactions, openTransactionText } from "../promotion/open-transactions.ts"
import { withHold } from "./holds.ts"
import { awaitCopied, type Behind, compareEnds, isCaughtUp } from "./source-ends.ts"

/** Returns the reasons why the topics were not sealed. The list is also empty if the request should be repeated. */
export const sealUnderHold = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  topics: ReadonlyArray<TopicState>,
  options: DrainOptions
): Effect.fn.Return<ReadonlyArray<string>, Failure> {
  const { mirrorPromotionHoldMs: durationMs, mirrorForwardLeaseMs, mirrorLeaseWaitFactor } = mirrorLimits
  // The release does this too, but then finds little to do.
  yield* renewCommittedOffsets(mirror, topics)
  let awaited = "the commit log did not confirm the hold"
  const outcome = yield* withHold(
    mirror,
    { topics, durationMs, isDue: isUnsealed },
    Effect.fnUntraced(function* (changeHeld) {
      yield* Effect.sleep(mirrorForwardLeaseMs * mirrorLeaseWaitFactor)
      awaited = "the source did not report its end offsets"
      let compared = yield* compareEnds(mirror, topics)
      for (let round = 0; !isCaughtUp(compared.behind); round++) {
        awaited = behindText(compared.behind, { isGrowing: round > 0 })
        yield* awaitCopied(compared, durationMs)
        if (options.allowsActiveClients) break
        compared = yield* compareEnds(mirror, topics)
      }
      const refusals = topics.flatMap((topic) => refusalOf(mirror, topic, options, compared.ahead) ?? [])
      if (refusals.length > 0) return refusals
      awaited = "the commit log did not confirm the seal"
      yield* changeHeld(() => ({ kind: "seal", isDrained: true }))
      return "expired"
    })
  )
  if (outcome === "contested" || !topics.some(isUnsealed)) return []
  if (outcome !== "expired") return outcome
  return [`writes were held for ${durationMs / 1_000} s and are forwarded again, because ${awaited}: try again`]
})

const isUnsealed = (topic: TopicState): boolean => isMirrored(topic) && !isSealed(topic)

/** Repeats the checks whose result the last records can have changed. */
const refusalOf = (
  { document: { name } }: OpenMirror,
  topic: TopicState,
  options: DrainOptions,
  ahead: ReadonlySet<TopicState>
): string | undefined => {
  if (ahead.has(topic) || divergedOf(topic).length > 0) return `topic ${topic.name}: ${divergedText(name, topic.name)}`
  if (isUnverified(topic)) return `topic ${topic.name}: ${missedTombstonesText(name, topic.name)}`
  const isOpen = !options.allowsTransactional && hasOpenTransactions(topic)
  return isOpen ? openTransactionText(topic) : undefined
}

const behindText = (behind: Behind, { isGrowing }: { readonly isGrowing: boolean }): string => {
  const lagging = [...behind].filter(([, records]) => records > 0)
  const names = namesText(lagging.map(([{ name }]) => name))
  const records = lagging.reduce((sum, [, count]) => sum + count, 0)
  return isGrowing
    ? `the source kept receiving records for ${names}`
    : `the mirror had not copied the last ${plural(records, "record")} of ${names}`
}
