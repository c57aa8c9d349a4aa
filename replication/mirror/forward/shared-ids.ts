/**
 * Protects producers whose id both this cluster and a mirror's source may have issued
 * (core/log/state/producer-id-ranges.ts). The batch of one such producer can look like a retry of the other.
 *
 * Invariant: such a batch is acknowledged only if the sequencer has appended it, or its records have been read back. A
 * forwarded batch is always read back, because the source's response does not show whether it took it for a duplicate.
 *
 * The same read confirms a passed result (`PassedResult` in core/produce/write-forwarding.ts), whatever the producer's id.
 */
import { Effect } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { type PartitionOffset } from "#core/client/admin/list-offsets.ts"
import { fetchLimits } from "#core/fetch/limits.ts"
import { isDuplicate } from "#core/log/format/batch-result.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { isAmbiguousId, producerIdKindOf } from "#core/log/state/producer-id-ranges.ts"
import { isPassed, type SharedIds } from "#core/produce/write-forwarding.ts"
import { MirrorError } from "../mirror-error.ts"
import { type MirrorServices } from "../mirror-services.ts"
import { mirrorsOf } from "../mirrors-in-log.ts"
import { findOriginalAtSource, findOriginalHere, withPinCheck } from "./originals.ts"
import { storeConfigs } from "../precondition.ts"
import { type BatchCommitResult } from "#core/log/features/segments/format.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"

/** This reserved broker has configs if a mirror was deleted. */
const FORMER_SOURCES: ConfigResource = { type: "broker", name: "former-sources" }

/** Must be called before a mirror is deleted, because its source's producers may continue to run in this cluster. */
export const noteFormerSource = (services: Pick<MirrorServices, "log">): Effect.Effect<void, MirrorError> =>
  producerIdKindOf(services.log.state, 0) === "ambiguous"
    ? storeConfigs(services, FORMER_SOURCES, () => new Map([["exist", "true"]]))
    : Effect.void

export const UNVERIFIABLE: BatchCommitResult = { result: "unverifiable", baseOffset: -1, appendTimeMs: -1 }

/** The result of a forwarded batch with an ambiguous id. */
export interface UnprovenResult extends BatchCommitResult {
  readonly atSource: PartitionOffset & { readonly mirror: string }
}

const isUnproven = (result: BatchCommitResult): result is UnprovenResult => "atSource" in result

/** The produce path calls this for each batch, so it is computed once for each entry. */
const makeHasHadSource = (state: LogState): (() => boolean) => {
  let [seq, hasHadSource] = [-1, false]
  return () => {
    if (seq !== state.seq) hasHadSource ||= state.configsOf(FORMER_SOURCES).size + mirrorsOf(state).length > 0
    seq = state.seq
    return hasHadSource
  }
}

type ClientOf = (mirror: string) => Cluster | undefined

export const makeSharedIds = (state: LogState, region: string, clientOf: ClientOf): SharedIds => {
  const hasHadSource = makeHasHadSource(state)
  return {
    // The sequencer checks the id of a transactional batch against its transactional id.
    mayBeShared: ({ producerId, transaction }) =>
      transaction === undefined && isAmbiguousId(state, producerId) && hasHadSource(),
    confirm: makeConfirm(region, clientOf)
  }
}

const makeConfirm = (region: string, clientOf: ClientOf): SharedIds["confirm"] =>
  Effect.fnUntraced(function* (services, partition, retry, outcome) {
    if ("_tag" in outcome) return outcome
    // The mirror will not copy an offset that it has passed, so finding the batch at the source would prove nothing.
    // This cluster must already have the batch, even if the source did not report a duplicate.
    const mustBeHere: boolean = isPassed(outcome)
    if (isUnproven(outcome) && !mustBeHere) {
      const { mirror, ...place } = outcome.atSource
      const source = clientOf(mirror)
      if (source === undefined) return yield* new MirrorError({ message: `mirror ${mirror} no longer forwards writes` })
      return (yield* findOriginalAtSource(source, place, retry)) === undefined ? UNVERIFIABLE : outcome
    }
    const { result, baseOffset } = outcome
    if (!isDuplicate(result) && !mustBeHere) return outcome
    if (baseOffset < 0 || baseOffset >= partition.highWatermark) yield* services.log.barrier
    // The refusal is permanent, so it must not depend on how fast the buckets respond.
    const budget = { runsMax: fetchLimits.searchRunsMax, bytesMax: fetchLimits.searchBytesMax }
    const checked = withPinCheck(services, partition, region)
    const original = yield* findOriginalHere(checked, partition, baseOffset, retry, budget)
    return original === undefined ? UNVERIFIABLE : outcome
  })
