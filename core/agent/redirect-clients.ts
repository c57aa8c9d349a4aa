/**
 * Redirects a listener's clients when other agents take over serving them. This happens when this agent is fenced or
 * leaving, or when it has been serving clients of another region and that region is available again.
 * Clients that connect afterwards for a pinned topic stay, until this agent stops serving pinned topics too.
 *
 * Clients learn of the change from their next response, so long polls are completed at once instead of waiting for
 * their timeout.
 */
import { Effect } from "effect"
import { type ClusterView } from "#core/ports/cluster-view.ts"
import { agentLimits } from "./limits.ts"

/** What the agent serves at a listener. Clients are redirected whenever the number falls. */
const [NO_TOPICS, PINNED_TOPICS, ALL_TOPICS] = [0, 1, 2]

export const redirectClientsWhenUnadvertised = Effect.fnUntraced(function* (
  { isAdvertised, servesPinned }: Pick<ClusterView["Service"], "isAdvertised" | "servesPinned">,
  { name, redirectClients }: { readonly name: string; readonly redirectClients: Effect.Effect<void> }
): Effect.fn.Return<never> {
  const served = (): number => (isAdvertised(name) ? ALL_TOPICS : servesPinned(name) ? PINNED_TOPICS : NO_TOPICS)
  let before = NO_TOPICS
  while (true) {
    const now = served()
    const untilChanged = Effect.gen(function* () {
      while (served() === now) yield* Effect.sleep(agentLimits.redirectCheckMs)
    })
    yield* now < before ? Effect.raceFirst(Effect.andThen(redirectClients, Effect.never), untilChanged) : untilChanged
    before = now
  }
})
