/**
 * Decides when an agent that has no database may serve reads from the archive: only while the archive is *still*, which
 * means that it gets no new objects.
 *
 * An archive that grows shows that other agents can use the database. Clients are better off with those agents, as they
 * are when an agent is fenced. The same rule keeps a view valid without following the log. A change of users or ACLs, a
 * deletion of segments and a recovery all write to the archive first, or the archive has been turned off and deleted.
 */
import { Effect, Schedule, type Scope } from "effect"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type ArchiveError, ArchiveGap } from "./archive-buckets.ts"
import { claimKeyOf, prefixOf } from "./layout.ts"
import { archiveLimits } from "./limits.ts"
import { type ArchiveView, type NewestViewOptions, openNewestView } from "./view.ts"
import { type ArchiveAccess, listClaims } from "./timelines.ts"

/** The store of a view, and the seq at which the view ends. */
export interface StillView extends Pick<ArchiveView, "store"> {
  readonly seq: number
}

/**
 * Waits until the archive has been still for a while, and then runs `serve`. Completes when the archive grows or is
 * deleted, or when the buckets have not responded for `silenceMsMax`.
 */
export const serveWhileStill = Effect.fnUntraced(function* <E, R>(
  access: ArchiveAccess,
  options: NewestViewOptions & { readonly silenceMsMax: number },
  serve: (view: StillView) => Effect.Effect<never, E, R | Scope.Scope>
): Effect.fn.Return<void, E | ArchiveError | MetadataError, Exclude<R, Scope.Scope>> {
  const known = new Set(yield* listNewestObjects(access))
  const differs = (keys: ReadonlyArray<string>): boolean =>
    keys.some((key) => !known.has(key)) || (known.values().some(isBase) && !keys.some(isBase))
  const listing = Effect.retry(listNewestObjects(access), Schedule.spaced(archiveLimits.stillCheckMs))
  const hasChanged = Effect.timeoutOrElse(Effect.map(listing, differs), {
    duration: options.silenceMsMax,
    orElse: () => Effect.succeed(true)
  })
  const change = Effect.repeat(Effect.delay(hasChanged, archiveLimits.stillCheckMs), { until: (has) => has })
  const serving = Effect.scoped(Effect.flatMap(openCompleteView(access, options), serve))
  yield* Effect.raceFirst(change, Effect.delay(serving, archiveLimits.stillMs))
})

const isBase = (key: string): boolean => key.includes("/bases/")

const listNewestObjects = Effect.fnUntraced(function* (access: ArchiveAccess) {
  const timeline = (yield* listClaims(access)).at(-1)
  if (timeline === undefined) return []
  const prefixes = [prefixOf(timeline, "log"), prefixOf(timeline, "bases")]
  const listings = yield* Effect.forEach(prefixes, (prefix) => access.buckets.list(prefix), {
    concurrency: "unbounded"
  })
  return [
    claimKeyOf(timeline),
    ...listings.flatMap(({ holders, strays }) => [...holders.keys()].filter((key) => !strays.has(key)))
  ]
})

/** The rows behind a gap may have revoked a permission. */
const openCompleteView = (access: ArchiveAccess, options: NewestViewOptions) =>
  Effect.flatMap(openNewestView(access, options), ({ store, state, gap }) =>
    gap === undefined ? Effect.succeed({ store, seq: state.seq }) : Effect.fail(new ArchiveGap({ message: gap }))
  )
