/**
 * `meridian region drain|evacuate|restore`: moves a region's clients to other regions, and back. `evacuate` also copies
 * the region's records to the other regions.
 *
 * When the first line is printed, the change is already committed. The remaining output shows progress, and it is safe
 * to interrupt. Running the command again shows the progress again.
 */
import { Effect } from "effect"
import { preferring } from "#core/model/agent-profile.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { isServing } from "#reports/status/overview/overview.ts"
import { pinnedWarning } from "#reports/status/overview/words.ts"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { type WriteWait } from "#regions/write-wait.ts"
import { type RegionAction, type RegionResponse, RegionCommand } from "#replication/buckets/region-requests.ts"
import { type Send } from "#core/server/cluster-commands.ts"
import { StatusCommand } from "#reports/status/status-request.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed, failed } from "../../process/command-failed.ts"
import { type ClusterFlags, connectCommand, clusterCommand } from "../shared/cluster-client.ts"
import { print, progressPrinter, report } from "../shared/output.ts"

interface RegionFlags extends ClusterFlags {
  readonly action: RegionAction
  readonly region: string
}

export const run = clusterCommand(RegionCommand, function* (send, { action, region, ...flags }: RegionFlags) {
  const response = yield* send(action, { region })
  const hasClients = response.isBucketsOnly !== true
  yield* print(`${(hasClients ? doneText : bucketsDoneText)(action, region)}\n`)
  if (response.pinnedTopics !== undefined) yield* print(`${pinnedWarning(region, response.pinnedTopics)}\n`)
  if (response.writes !== undefined) yield* print(`${writesText(response.writes)}\n`)
  // The connections of a region with pinned topics never fall to zero.
  if (hasClients && response.pinnedTopics === undefined) yield* follow(flags, action, region)
  if (action === "evacuate") yield* followCopies(send, region)
  return yield* report({ region, drained: response.drained, isEvacuated: action === "evacuate" }, () => "")
})

const doneText = (action: RegionAction, region: string): string => {
  if (action === "restore")
    return `${region} is in service: its clients are sent back to it, and its bucket accepts writes`
  const clients = `${region} is drained: its clients are sent to other regions`
  return action === "drain"
    ? `${clients}, and its bucket continues to accept writes`
    : `${clients}. New records are written only to those regions, and missing segments are copied to them`
}

const bucketsDoneText = (action: RegionAction, region: string): string =>
  action === "restore"
    ? `${region} is in service: its bucket accepts writes`
    : `${region} leaves the quorum: new records are written only to the other regions, and missing segments are copied to them`

export const writesText = ({ before, after }: NonNullable<RegionResponse["writes"]>): string => {
  const spare = after.of - after.writes
  const loss = spare > 0 ? "" : ". If one more region is lost, writes stop until it is back or this one is restored"
  return `a write now waits for ${waitText(after)}, instead of ${waitText(before)}${loss}`
}

const waitText = ({ writes, of, ms }: WriteWait): string =>
  `${writes} of ${of} regions${ms === null ? "" : ` (${ms} ms from here)`}`

/** Prints progress until the clients have moved, or until a time limit. */
const follow = Effect.fnUntraced(function* (flags: ClusterFlags, action: RegionAction, region: string) {
  const send = yield* connectCommand(flags, StatusCommand, programLimits.statusRequestMs)
  const endMs = (yield* monotonicMs) + programLimits.regionFollowMs
  const showProgress = progressPrinter()
  while ((yield* monotonicMs) < endMs) {
    const response = yield* Effect.result(send("show", {}))
    if (response._tag === "Success") {
      const progress = progressOf(response.success, action, region)
      yield* showProgress(progress.text)
      if (progress.isDone) return
    }
    yield* Effect.sleep(programLimits.statusWatchMs)
  }
  if (action === "restore") return yield* failed(`no agent of ${region} serves clients yet: see \`meridian status\``)
  yield* print("the remaining clients move when they next refresh their metadata, or when their connections close\n")
})

export const progressOf = (
  { regions, answeredBy }: Pick<ClusterStatus, "regions" | "answeredBy">,
  action: RegionAction,
  region: string
): { readonly text: string; readonly isDone: boolean } => {
  const own = regions.find(({ name }) => name === region)
  if (action !== "restore") {
    // This command's own connection does not count as a client.
    const isAskedHere = own?.agents.some(({ name }) => name === answeredBy) === true
    const unused = own?.unusedConnections ?? 0
    const left = Math.max(0, (own?.connections ?? 0) - unused - (isAskedHere ? 1 : 0))
    const note = unused === 0 ? "" : ` (not counting ${unused} idle)`
    return { text: `client connections remaining in ${region}: ${left}${note}`, isDone: left === 0 }
  }
  if (own === undefined || own.agents.length === 0)
    return { text: `no agent runs in ${region}: start one`, isDone: false }
  // Clients return only when a serving agent is ready.
  const awaited = preferring(own.agents, isServing)
  const ready = awaited.filter(({ state }) => state === "ready").length
  const state = ready > 0 ? `${region} serves clients again` : `waiting for ${region} to serve clients again`
  return { text: `${state} (ready agents: ${ready} of ${awaited.length})`, isDone: ready > 0 }
}

/**
 * Prints progress until the evacuation is complete or the user stops the command, and tolerates a short outage of the
 * agents. It only queries the progress. It never sends `evacuate` again, because an operator may have restored the
 * region in the meantime.
 */
export const followCopies = Effect.fnUntraced(function* (
  send: Send<typeof RegionCommand, CommandFailed>,
  region: string
): Effect.fn.Return<void, CommandFailed> {
  const showProgress = progressPrinter()
  let failures = 0
  while (true) {
    const response = yield* Effect.result(send("watch", { region }))
    if (response._tag === "Success") {
      failures = 0
      const { rest } = response.success
      if (rest === undefined) return yield* failed(`${region} was restored in the meantime, so it is not evacuated`)
      yield* showProgress(rest.length === 0 ? evacuatedText(region) : restText(rest))
      if (rest.length === 0) return
    } else if (response.failure.exitCode === 2 || ++failures >= programLimits.regionFailuresMax)
      return yield* response.failure
    yield* Effect.sleep(programLimits.regionCheckMs)
  }
})

const evacuatedText = (region: string): string =>
  `${region} is evacuated: the other regions have all records. It can be shut down and removed from the topology`

const restText = (rest: NonNullable<RegionResponse["rest"]>): string => {
  const copies = Math.max(...rest.map(({ copiesMissing }) => copiesMissing))
  const waitMs = Math.max(...rest.map((each) => each.waitMs))
  const unchecked = [...new Set(rest.flatMap((each) => each.unchecked))]
  const parts = [
    copies === 0 ? "no copy is known to be missing" : `${copies} copies remain to be made`,
    ...(waitMs > 0 ? [`${Math.ceil(waitMs / 60_000)} min until all earlier segments can be checked`] : []),
    ...(waitMs <= 0 && unchecked.length > 0 ? [`being checked: ${unchecked.join(", ")}`] : [])
  ]
  return parts.join("; ")
}
