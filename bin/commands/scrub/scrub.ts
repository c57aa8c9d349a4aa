/**
 * `meridian scrub`: compares the segments that the log refers to with the contents of the buckets, and repairs the
 * differences.
 *
 * The command reads the log as a starting agent does, but does not join the cluster, so it works whether or not agents
 * are running. It can be stopped at any time and run again. It skips a bucket that has no identity object, because that
 * bucket may be a volume that is not mounted. A dry run changes nothing.
 */
import { Effect } from "effect"
import { withActiveBuckets } from "#regions/active-bucket-sets.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { failureOf } from "#replication/copies/scrub/full-scrub.ts"
import { isLocalSet } from "#core/model/topic-placement.ts"
import { invalid } from "../../process/command-failed.ts"
import { readTopology } from "../../process/topology-file.ts"
import { openToRead } from "../metadata/metadata.ts"
import { openAll } from "../shared/offline-buckets.ts"
import { openLog } from "../shared/offline-log.ts"
import { quietly, report } from "../shared/output.ts"
import type { ScrubFlags } from "./flags.ts"
import { jsonOf, reportOf } from "./report.ts"
import { scrubOpened } from "./scrub-opened.ts"

export const run = Effect.fnUntraced(function* (flags: ScrubFlags) {
  const declared = yield* readTopology(flags.config)
  // Only the log knows which local sets are in use.
  if (!isLocalSet(flags.set ?? "")) yield* setsOf(declared, flags.set)
  const store = yield* openToRead(declared, flags.dryRun ? "report" : "action")
  const log = yield* openLog(store)
  const topology = withActiveBuckets(declared, log.tail.state)
  const sets = yield* setsOf(topology, flags.set)
  const buckets = yield* openAll(topology, log, flags.dryRun)
  const scrubbed = yield* scrubOpened({ flags, topology, sets, log, buckets })
  return yield* report(jsonOf(scrubbed), () => reportOf(scrubbed), failureOf(scrubbed.report, buckets))
}, quietly)

const setsOf = ({ bucketSets }: Topology, name: string | undefined) => {
  if (name === undefined) return Effect.succeed([...bucketSets.values()])
  const set = bucketSets.get(name)
  if (set !== undefined) return Effect.succeed([set])
  return invalid(`--set ${name}: the topology has no such bucket set: it has ${[...bucketSets.keys()].join(", ")}`)
}
