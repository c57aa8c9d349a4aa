/**
 * Gets a change into the archive that a command has written directly to the log. If agents are running, their sequencer
 * archives it. Otherwise the command completes and closes the archive, as the last agent did.
 */
import { Clock, Effect } from "effect"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { ActiveBucketSets, withActiveBuckets } from "#regions/active-bucket-sets.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { openAgentAccess } from "#replication/archive/agent-access.ts"
import { closeIfLast } from "#replication/archive/closing.ts"
import { requireNewestHistory } from "#replication/archive/history-check.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { ArchiveProgress } from "#replication/archive/progress.ts"
import { timelineIn } from "#replication/archive/timelines.ts"
import { readKeyCustody } from "../../security/agent-credentials.ts"
import { openAll } from "./offline-buckets.ts"
import { explainLog, openLog } from "./offline-log.ts"
import { print } from "./output.ts"

const NOT_ARCHIVED =
  "the change is in the database, but not in the archive yet: a rebuild would lose it until an agent has archived it\n"

/**
 * Fails if a rebuild has replaced the database. Running agents check that themselves. If the buckets are unavailable,
 * `archiveOwnChange` prints a warning instead.
 */
export const refuseReplacedDatabase = Effect.fnUntraced(function* (topology: Topology) {
  const { store, tail } = yield* FollowedLog
  if (timelineIn(tail.state) === undefined || (yield* Effect.orElseSucceed(store.agents, () => [])).length > 0) return
  const access = yield* Effect.option(Effect.timeout(openAccess(topology), archiveLimits.startCheckMs))
  if (access._tag === "Some") yield* Effect.mapError(requireNewestHistory(access.value, tail), explainLog)
}, Effect.scoped)

/** The change stays if it cannot be archived, so the function then only prints a warning. */
export const archiveOwnChange = Effect.fnUntraced(function* (topology: Topology) {
  const { store, tail } = yield* FollowedLog
  if (timelineIn(tail.state) === undefined) return
  const attempt = Effect.gen(function* () {
    if ((yield* store.agents).length === 0)
      return yield* Effect.scoped(Effect.flatMap(openAccess(topology), closeIfLast))
    const progress = new ArchiveProgress({ store, state: tail.state, clock: yield* Clock.Clock })
    return yield* Effect.timeout(progress.forEntries, archiveLimits.changeWaitMs)
  })
  if (!(yield* Effect.orElseSucceed(attempt, () => false))) yield* print(NOT_ARCHIVED)
})

const openAccess = Effect.fnUntraced(function* (topology: Topology) {
  const { store, tail } = yield* FollowedLog
  const { home: region, settings } = topology
  const found = yield* openAll(topology, yield* openLog(store), false)
  const bucketSets = new ActiveBucketSets(topology)
  bucketSets.follow(tail.state)
  const options = {
    buckets: found.flatMap(({ bucket }) => bucket ?? []),
    bucketSets,
    incarnationOf: () => undefined,
    custody: yield* readKeyCustody(withActiveBuckets(topology, tail.state)),
    times: settings,
    region,
    zone: "",
    readPreference: []
  }
  return yield* openAgentAccess(options, true)
})
