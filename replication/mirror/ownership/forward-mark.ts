/**
 * Prepares a mirror for `forward: true`, so that no promotion without a hold can complete after a write was forwarded.
 *
 * Such a promotion may already have read the source's end offsets, and its seal may be delayed for any time. Before the
 * new document is stored, two steps therefore exclude the seal:
 *
 * 1. The mirror is marked. An agent that sees the mark seals only under a hold (promotion.ts).
 * 2. The mirror's topics get a new fence. A seal is a compare-and-set on a topic's whole state, so the sequencer
 *    rejects every seal that was built before the mark.
 *
 * The mark is permanent, because agents can still acknowledge forwarded writes shortly after `forward` is removed.
 */
import { Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { type Failure, requireDone } from "../mirror-error.ts"
import { type MirrorServices } from "../mirror-services.ts"
import { mirrorIn, mirrorResource, topicsOfMirror, withForwardMark } from "../mirrors-in-log.ts"
import { updateLinks } from "./topic-changes.ts"

/** Does nothing for a new mirror, or for one that already forwards. It is safe to repeat. */
export const prepareForwarding = Effect.fnUntraced(function* (
  { log, entropy }: Pick<MirrorServices, "log" | "entropy">,
  name: string
): Effect.fn.Return<void, Failure> {
  const resource = mirrorResource(name)
  const mirror = mirrorIn(log.state.configsOf(resource))
  if (mirror === undefined || mirror.document.forward === true) return
  yield* requireDone(yield* changeConfigs({ log }, resource, withForwardMark))
  const fence = entropy.uuid()
  yield* updateLinks(log, topicsOfMirror(log.state, name), () => ({ fence }))
})
