/**
 * `meridian mirror promote`: repeats the promotion request until the source has had no activity for the quiet period
 * and everything is copied, or until the agent refuses the promotion.
 */
import { Effect } from "effect"
import { plural } from "#core/model/text/formatting.ts"
import { isInProgress, type Promotion } from "#replication/mirror/promotion/promotion.ts"
import { programLimits } from "../../limits.ts"
import { dryRunNote, print, report } from "../shared/output.ts"
import { patternsOf, type Send, type TopicFlags, withCluster } from "./mirror.ts"
import { type PromotionDetail, promotionText } from "./promotion-text.ts"
import { refusalText } from "./text.ts"

export interface PromoteFlags extends Pick<TopicFlags, "name" | "topics" | "excludedTopics"> {
  readonly withoutSource: boolean
  readonly allowTransactional: boolean
  readonly allowActiveClients: boolean
  readonly allowAbandoned: boolean
  readonly dryRun: boolean
  readonly verbose: boolean
}

export const promote = (flags: TopicFlags & PromoteFlags) => withCluster(flags, (send) => promoteTopics(send, flags))

export const promoteTopics = Effect.fnUntraced(function* (send: Send, flags: PromoteFlags) {
  const { name, dryRun, verbose } = flags
  const request = {
    name,
    topics: patternsOf(flags),
    isWithoutSource: flags.withoutSource,
    allowsTransactional: flags.allowTransactional,
    allowsActiveClients: flags.allowActiveClients,
    allowsAbandoned: flags.allowAbandoned,
    isDryRun: dryRun
  }
  // With `--without-source`, the mirror's last status is the only information about the source.
  const status = flags.withoutSource ? yield* send("status", { name }) : undefined
  const first = yield* send("promote", { ...request, since: "now" })
  let [response, printed] = [first, ""]
  while (isInProgress(response, dryRun)) {
    const progress = progressText(response)
    if (progress !== printed) yield* print(`${progress}\n`)
    printed = progress
    const leftMs = response.watch?.isByAgent === true ? 0 : (response.watch?.leftMs ?? 0)
    yield* Effect.sleep(Math.max(leftMs, programLimits.mirrorPromoteCheckMs))
    response = yield* send("promote", { ...request, since: response.watch?.since ?? "now" })
  }
  const detail: PromotionDetail = { verbose, status, firstSnapshot: first.watch?.snapshot }
  const text = promotionText(response, detail) || `mirror ${name} has no topics\n`
  const continues = `mirror ${name} continues to report late writes and to copy new topics that match, until you delete it\n`
  const end = dryRun || request.topics.length > 0 ? dryRunNote(dryRun) : continues
  const problem = refusalText("promotion", response.refusals, dryRun)
  // The baseline of the quiet period is of no use to a script.
  const { watch: _, ...result } = response
  return yield* report({ ...result, isDryRun: dryRun }, () => (problem === undefined ? text + end : text), problem)
})

const progressText = ({ watch, pending }: Promotion): string => {
  if (watch !== undefined && watch.leftMs > 0) return `watching the source for ${Math.ceil(watch.leftMs / 1_000)} s`
  const behind = pending.reduce((sum, topic) => sum + (topic.behind ?? 0), 0)
  return behind === 0 ? "waiting for the last committed offsets" : `waiting for ${plural(behind, "record")}`
}
