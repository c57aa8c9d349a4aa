/** The last step of `mirror apply`. It stores the document, unless another command has changed what `apply` checked. */
import { Effect } from "effect"
import { invalid } from "#core/server/cluster-commands.ts"
import { changeConfigs } from "#core/log/change-configs.ts"
import { type MirrorDocument } from "./mirror-document.ts"
import { type Failure, requireDone } from "../mirror-error.ts"
import { type MirrorServices } from "../mirror-services.ts"
import { clusterIdIn, mirrorConfigs, mirrorIn, mirrorResource, pauseIn, withClusterId } from "../mirrors-in-log.ts"
import { placementIn } from "./placement-changes.ts"

interface Checked {
  /** The source's cluster id that the mirror had at the check, and the one that it gets. */
  readonly source: { readonly before: string | undefined; readonly after: string | undefined }
  /** The placement of the stored document at the check. */
  readonly placement: string | undefined
}

export const storeDocument = Effect.fnUntraced(function* (
  { log }: Pick<MirrorServices, "log">,
  document: MirrorDocument,
  { source, placement }: Checked
): Effect.fn.Return<void, Failure> {
  const resource = mirrorResource(document.name)
  const outcome = yield* changeConfigs({ log }, resource, (current) =>
    [source.before, source.after].includes(clusterIdIn(current)) &&
    [placement, placementIn(document)].includes(placementIn(mirrorIn(current)?.document))
      ? withClusterId(mirrorConfigs(document, pauseIn(current), current), source.after)
      : current
  )
  yield* requireDone(outcome)
  const stored = log.state.configsOf(resource)
  const conflict = (what: string) =>
    invalid(`another command has changed the ${what} of mirror ${document.name}: apply the file again`)
  if (clusterIdIn(stored) !== source.after) return yield* conflict("source")
  if (placementIn(mirrorIn(stored)?.document) !== placementIn(document)) return yield* conflict("placement")
})
