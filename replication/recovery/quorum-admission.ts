/**
 * Lets an evacuated or new region replace a lost one in the write quorum. Normally `meridian region restore` does that, but
 * it needs agents, and they cannot start before the rebuild has written to a quorum.
 */
import { Effect } from "effect"
import { REGIONS_RESOURCE } from "#core/log/features/placement/quorum-members.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"
import { type LogRecovery, RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { deriveAllSets } from "#regions/active-bucket-sets.ts"
import { type BucketMembers, bucketMembersOf, declaredMembers, withBucketMembers } from "#regions/bucket-members.ts"
import { hasQuorum } from "#regions/topology/topology.ts"
import { type SuccessionParts } from "./succession.ts"

type Parts = Pick<SuccessionParts, "declared" | "buckets">

/** Returns the available buckets of the topology file that must join. There are none if the log's own quorum is available. */
export const findAdmitted = ({ declared, buckets }: Parts, state: MutableLogState): BucketMembers => {
  const members = bucketMembersOf(state)
  if (members.size === 0 || hasQuorum(deriveAllSets(declared, members).get(QUORUM_SET)!, buckets)) return new Map()
  const outsiders = [...declaredMembers(declared)].filter(
    ([name]) => members.get(name)?.state !== "counts" && buckets.some((bucket) => bucket.name === name)
  )
  return new Map(outsiders.map(([name, member]) => [name, { ...member, sinceMs: state.timeMs }]))
}

export const membersAfterAdmission = (parts: Parts, state: MutableLogState): BucketMembers =>
  new Map([...bucketMembersOf(state), ...findAdmitted(parts, state)])

/** It must precede the first segment that the rebuild commits. A drained region stays drained. */
export const admitBuckets = Effect.fnUntraced(function* (
  parts: Parts,
  state: MutableLogState,
  recovery: LogRecovery
): Effect.fn.Return<void, RecoveryFailed> {
  if (findAdmitted(parts, state).size === 0) return
  const configs = state.configsOf(REGIONS_RESOURCE)
  const after = withBucketMembers(configs, membersAfterAdmission(parts, state))
  const { result } = yield* recovery.submit(buildConfigure(REGIONS_RESOURCE, configs, after))
  if (result !== "configured")
    return yield* new RecoveryFailed({ message: `the log rejects the new write quorum: ${result}` })
})
