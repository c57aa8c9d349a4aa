/**
 * Finds the topics that clients cannot fully use, and those that the loss of a region would affect [pure].
 *
 * A topic's placement decides where it can be written. Whether it can be read depends on where its bytes are: a topic
 * that was unpinned needs its former region until its records have moved, and a bucket that accepts writes may have
 * lost the only copy of a segment.
 */
import { localSetOf } from "#core/model/topic-placement.ts"
import { topicsText } from "#regions/pinned-topics.ts"
import {
  type BucketStatus,
  type PlacementStatus,
  type RegionLoss,
  type StatusProblem,
  type TopicCondition
} from "./overview.ts"
import { statusLimits } from "../limits.ts"
import { type TopicFacts } from "./log-facts.ts"
import { type PlacedCluster } from "./placement-status.ts"
import { bytesText } from "#core/model/text/formatting.ts"
import { CHECK_BUCKETS, NOTE_REMEDIES, type Remedy, remedy, RESTORE_OBJECTS } from "./remedies.ts"
import { problem, sinceOf } from "./words.ts"

interface Known extends PlacedCluster {
  readonly placements: ReadonlyArray<PlacementStatus>
  readonly buckets: ReadonlyArray<BucketStatus>
  readonly nowMs: number
}

/** A problem, and the state in which it leaves its topics. */
export interface TopicProblem {
  readonly state: TopicCondition
  readonly topics: ReadonlyArray<string>
  readonly problem: StatusProblem
}

/** Returns the problems, most severe first. */
export const topicProblemsOf = (known: Known): ReadonlyArray<TopicProblem> => {
  const regions = known.topology.regions.map(({ name }) => name)
  // After a recovery, records can be in a region that has left the topology.
  const holders = [...new Set([...regions, ...known.unmoved.map(({ region }) => region)])]
  const lost = lostRecords(known)
  const lostTopics = new Set(lost.flatMap(({ topics }) => topics))
  const writes = known.whyNoCommits === null ? known.placements.flatMap((each) => refusedWrites(known, each)) : []
  return [
    ...lost,
    ...writes.filter(({ state }) => state === "unavailable"),
    ...holders.flatMap((region) => unreachableRecords(known, region)),
    ...unsearchedRecords(known, lostTopics),
    ...regions.flatMap((region) => doubtfulRecords(known, region, lostTopics)),
    ...unconfirmedOwners(known),
    ...unforwardedWrites(known),
    ...writes.filter(({ state }) => state !== "unavailable"),
    ...recordsAtRisk(known)
  ]
}

/** Returns a function that gives the state of a topic, which is that of its most severe problem. */
export const topicStatesOf = (
  problems: ReadonlyArray<TopicProblem>,
  { placements, blockedForwarding }: Known
): ((topic: TopicFacts) => TopicCondition) => {
  const states = new Map(problems.toReversed().flatMap(({ topics, state }) => topics.map((name) => [name, state])))
  const stopped = new Set(placements.flatMap(({ placement, writes }) => (writes.goOn ? [] : placement)))
  const blocked = new Set(blockedForwarding.flatMap(({ topics }) => topics))
  return ({ name, placement = "quorum" }) => {
    const state = states.get(name) ?? "available"
    const isStopped = stopped.has(placement) || blocked.has(name)
    return isStopped && (state === "available" || state === "at-risk") ? "not-writable" : state
  }
}

const affecting = (topics: ReadonlyArray<string>, state: TopicCondition, found: StatusProblem): TopicProblem => {
  const listed = { total: topics.length, shown: topics.slice(0, statusLimits.statusListedMax) }
  return { state, topics, problem: { ...found, topics: listed } }
}

const distinct = (names: ReadonlyArray<string>): ReadonlyArray<string> => [...new Set(names)].toSorted()

/** `topic a`, or `topics a, b and 3 more`. */
const named = (topics: ReadonlyArray<string>): string => `topic${topics.length === 1 ? "" : "s"} ${topicsText(topics)}`

const placedAt = (topics: Known["topics"], placement: string): ReadonlyArray<string> =>
  distinct(topics.flatMap((topic) => (topic.placement === placement ? topic.name : [])))

const unmovedIn = ({ unmoved }: Known, region: string): ReadonlyArray<string> =>
  distinct(unmoved.flatMap((each) => (each.region === region ? each.topic : [])))

/** Returns the topics that have records in the region's local set. */
const storedIn = (known: Known, region: string): ReadonlyArray<string> => {
  const written = known.topics.filter(({ records }) => records > 0)
  return distinct([...placedAt(written, `local:${region}`), ...unmovedIn(known, region)])
}

/** Returns, for each tier of the region's local set, whether the failed buckets may have all copies of a segment. */
const failedTiers = ({ localSets, buckets }: Known, region: string, hasFailed: (bucket: BucketStatus) => boolean) => {
  const set = localSets.get(localSetOf(region))
  if (set === undefined) return { recent: true, old: true }
  const failed = new Set(buckets.filter(hasFailed).map(({ name }) => name))
  return {
    recent: set.buckets.filter((name) => failed.has(name)).length >= set.writes,
    old: set.moves?.to.every((name) => failed.has(name)) === true
  }
}

const abandonAdvice = (region: string): string =>
  `If the records are lost for good, start with \`meridian region abandon ${region} --dry-run\`.`

/** Repair has found no intact copy of a segment (reports/status/lost-records.ts). */
const lostRecords = ({ reports, topics: all }: Known): ReadonlyArray<TopicProblem> => {
  const losses = reports.flatMap(({ report }) => report.lostRecords ?? [])
  return [...Map.groupBy(losses, ({ region }) => region)].flatMap(([region, own]) => {
    const reported = new Set(own.flatMap((loss) => loss.topics ?? []))
    const topics = distinct(all.flatMap(({ name }) => (reported.has(name) ? name : [])))
    if (topics.length === 0) return []
    const { advice } = RESTORE_OBJECTS
    const fix = region === undefined ? RESTORE_OBJECTS : remedy("lostRecords", `${advice} ${abandonAdvice(region)}`)
    const [text, why] = [
      `records of ${named(topics)} are lost`,
      "No bucket has an intact copy, so consumers stop there."
    ]
    return affecting(topics, "records-lost", problem("records", region ?? "", text, fix, { why }))
  })
}

/** Until the topics of a lost segment are known, any topic in its bucket set may be affected. */
const unsearchedRecords = (known: Known, lostTopics: ReadonlySet<string>): ReadonlyArray<TopicProblem> => {
  const losses = known.reports.flatMap(({ report }) => report.lostRecords ?? [])
  const regions = new Set(losses.filter(({ topics }) => topics === undefined).map(({ region }) => region))
  return [...regions].flatMap((region) => {
    const stored = region === undefined ? distinct(known.topics.map(({ name }) => name)) : storedIn(known, region)
    const topics = stored.filter((name) => !lostTopics.has(name))
    if (topics.length === 0) return []
    const text = "segments are lost, whose topics are not known yet"
    const why = "No bucket has an intact copy."
    return affecting(topics, "unknown", problem("records", region ?? "", text, RESTORE_OBJECTS, { why }))
  })
}

/** If `quorum` or all of `async` cannot be written, that is a problem of the whole cluster. */
const refusedWrites = (known: Known, { placement, writes }: PlacementStatus): ReadonlyArray<TopicProblem> => {
  const { goOn, why, blockedRegions } = writes
  if (goOn || (blockedRegions === undefined && !placement.startsWith("local:"))) return []
  const topics = placedAt(known.topics, placement)
  if (topics.length === 0) return []
  const refusal = (state: TopicCondition, what: string, fix: Remedy): ReadonlyArray<TopicProblem> => {
    const text = `${named(topics)} with the placement ${placement} cannot be ${what}`
    return [affecting(topics, state, problem("placement", placement, text, fix, { why }))]
  }
  const region = placement.split(":")[1]
  if (blockedRegions !== undefined) {
    const fix = region === undefined ? remedy("bucket", CHECK_BUCKETS) : NOTE_REMEDIES.guestListeners
    return refusal("partly-writable", `written from ${blockedRegions.join(", ")}`, fix)
  }
  if (known.reports.some((each) => each.region === region))
    return refusal("unavailable", "written", remedy("bucket", CHECK_BUCKETS))
  const start = remedy("region", `Start an agent in ${region}, because no other region may serve a pinned topic.`)
  return refusal("unavailable", "written or read", start)
}

/** A recovery holds the writes of topics that may have been rolled back to their mirror's source. */
const unconfirmedOwners = (known: Known): ReadonlyArray<TopicProblem> =>
  [...Map.groupBy(known.topics, ({ unconfirmedMirror }) => unconfirmedMirror)].flatMap(([mirror, held]) => {
    if (mirror === undefined) return []
    const topics = distinct(held.map(({ name }) => name))
    const text = `${named(topics)} cannot be written until you confirm the owner`
    const why = "The recovery could not rule out a rollback to the source."
    const fix = remedy("owner", `Run \`meridian mirror plan ${mirror}\`, which shows the next step.`)
    return affecting(topics, "not-writable", problem("mirror", mirror, text, fix, { why }))
  })

/** A pause is deliberate and may last for days, so it must not stop the scripts that wait for a healthy cluster. */
const unforwardedWrites = ({ blockedForwarding }: Known): ReadonlyArray<TopicProblem> =>
  blockedForwarding.flatMap(({ mirror, isPaused, topics: blocked }) => {
    if (isPaused) return []
    const topics = distinct(blocked)
    const text = `mirror ${mirror} cannot forward writes to ${named(topics)}`
    const why =
      "At least one partition of each topic is unavailable or has diverged at the source, or its agent cannot run the mirror."
    const fix = remedy("forwarding", `Run \`meridian mirror status ${mirror}\`, which shows the cause.`)
    return affecting(topics, "not-writable", problem("mirror", mirror, text, fix, { why }))
  })

/** While the log accepts entries, `refusedWrites` reports the pinned topics whose recent records are unreachable. */
const unreachableRecords = (known: Known, region: string): ReadonlyArray<TopicProblem> => {
  const { recent, old } = failedTiers(known, region, ({ isInAckPath }) => !isInAckPath)
  if (!recent && !old) return []
  const topics = old || known.whyNoCommits !== null ? storedIn(known, region) : unmovedIn(known, region)
  if (topics.length === 0) return []
  const text = `records of ${named(topics)} cannot be read`
  const why = `They are stored only in buckets of ${region} that are down.`
  const fix = remedy("bucket", `Bring those buckets back. ${abandonAdvice(region)}`)
  return [affecting(topics, "records-unreachable", problem("records", region, text, fix, { why }))]
}

/** The scrub needs up to 20 minutes to find out what a replaced bucket lacks. */
const doubtfulRecords = (
  known: Known,
  region: string,
  lostTopics: ReadonlySet<string>
): ReadonlyArray<TopicProblem> => {
  const { recent, old } = failedTiers(known, region, ({ isFilling }) => isFilling)
  const topics = recent || old ? storedIn(known, region).filter((name) => !lostTopics.has(name)) : []
  if (topics.length === 0) return []
  const text = `records of ${named(topics)} may be lost`
  const why = `A bucket of ${region} is new, came back empty or was replaced, and no other region has these topics.`
  const fix = remedy(
    "bucket",
    `Run \`meridian scrub --config topology.yaml --set local=${region}\` in that region to find out.`
  )
  return [affecting(topics, "unknown", problem("records", region, text, fix, { why }))]
}

const isStorageDown = ({ buckets }: Known, region: string): boolean =>
  !buckets.some((bucket) => bucket.region === region && bucket.isInQuorumSet && bucket.isInAckPath)

/** The next write to any async topic may be affected too. Other topics have such records if they were async before. */
const recordsAtRisk = (known: Known): ReadonlyArray<TopicProblem> =>
  known.risks
    .filter(({ region, oldestAgeMs }) => oldestAgeMs >= statusLimits.statusAtRiskLongMs || isStorageDown(known, region))
    .map(({ region, bytes, oldestAgeMs }) => {
      const topics = distinct([...placedAt(known.topics, "async"), ...known.findTopicsAtRisk(region)])
      const where = topics.length === 0 ? "" : `, which may affect ${named(topics)}`
      const text = `records of async topics are stored only in ${region}`
      const fix = remedy("atRisk", `Bring back the region or the buckets that are down. ${abandonAdvice(region)}`)
      const cause = { why: `${bytesText(bytes)} are at risk${where}.`, since: sinceOf(known.nowMs, oldestAgeMs) }
      return affecting(topics, "at-risk", problem("placement", "async", text, fix, cause))
    })

/** Adds the topics that depend on the lost region to its forecast and, separately, those that cannot be read even now. */
export const withAffectedTopics = (
  loss: RegionLoss,
  known: Known,
  problems: ReadonlyArray<TopicProblem>
): RegionLoss => {
  if (loss.reads.extent !== "all") return loss
  const topicsIn = (state: TopicCondition) =>
    distinct(problems.flatMap((each) => (each.state === state ? each.topics : [])))
  const now = {
    whole: topicsIn("unavailable"),
    older: topicsIn("records-unreachable"),
    newest: known.risks.some(({ region }) => isStorageDown(known, region))
  }
  const [wholeNow, olderNow] = [new Set(now.whole), new Set(now.older)]
  const added = {
    whole: placedAt(known.topics, `local:${loss.region}`).filter((name) => !wholeNow.has(name)),
    older: unmovedIn(known, loss.region).filter((name) => !olderNow.has(name)),
    newest:
      (!isStorageDown(known, loss.region) && known.risks.some(({ region }) => region === loss.region)) ||
      (!loss.isDown && known.placements.some(({ placement }) => placement === "async"))
  }
  const damage = problems.find(({ state }) => state === "records-lost" || state === "unknown")?.problem.text
  const [addedText, nowText] = [unavailableText(added), unavailableText(now)]
  const parts = [
    addedText && `${addedText} would be unavailable`,
    nowText && `already unavailable: ${nowText}`,
    damage ?? (nowText && "all other records can be read")
  ]
  const why = parts.filter(Boolean).join("; ")
  if (why === "") return loss
  // A topic that is still moving may be a quorum topic, which has not chosen to depend on one region.
  const isByPlacement = damage === undefined && now.older.length + added.older.length === 0
  return {
    ...loss,
    reads: {
      extent: "some",
      why,
      ...(isByPlacement && { isByPlacement }),
      ...(addedText === "" && { isUnchanged: true })
    }
  }
}

const unavailableText = (given: {
  readonly whole: ReadonlyArray<string>
  readonly older: ReadonlyArray<string>
  readonly newest: boolean
}): string =>
  [
    ...(given.whole.length > 0 ? [named(given.whole)] : []),
    ...(given.older.length > 0 ? [`the older records of ${named(given.older)}`] : []),
    ...(given.newest ? ["the newest records of async topics"] : [])
  ].join(" and ")
