/**
 * A sequencer that stops leaves a *final statement*: its last rows, after which its epoch
 * has no others. It needs no database.
 *
 * The rows are the applied ones that may not be archived yet, followed by those in flight. Another agent may have read a
 * row in flight from the database and acknowledged it. A row that was given up is left out, because its commands may
 * have been reported as failed.
 */
import { Effect, Layer } from "effect"
import { number, record, uuid, type ValueOf } from "#core/log/format/field.ts"
import { type FollowedLog } from "#core/log/tail/followed-log.ts"
import { chainAfter } from "#core/log/tail/row-chain.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { withinStopTime } from "#core/runtime/stop-deadline.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { Membership } from "#regions/membership.ts"
import { type AgentAccess, type ArchiveOptions, openAgentAccess } from "./agent-access.ts"
import { type ArchiveUnavailable, failureTextOf } from "./archive-buckets.ts"
import { writableTimelineOf } from "./archiver.ts"
import { epochNameOf } from "./epoch-markers.ts"
import { type EpochName, statementKeyOf } from "./layout.ts"
import { archiveLimits } from "./limits.ts"
import { ROWS } from "./log-objects.ts"
import { changesAccess } from "./log-writer.ts"
import { KeptRows, RecentRows } from "./recent-rows.ts"
import { encode } from "./sealing.ts"
import { putSealed, readSealed, type TimelineAccess } from "./timelines.ts"

/** The rows follow the row with this seq and nonce. */
const STATEMENT = record({ seq: number("seq"), nonce: uuid("nonce"), rows: ROWS })
export type FinalStatement = ValueOf<typeof STATEMENT>

/** The commit log must start after this layer, so that the agent never sends another row once this layer stops. */
export const layer = (options: ArchiveOptions): Layer.Layer<KeptRows, never, FollowedLog | Membership | Entropy> =>
  Layer.effect(
    KeptRows,
    Effect.gen(function* () {
      const access = yield* openAgentAccess(options)
      const { tail, state } = access
      const { self } = yield* Membership
      const recent = new RecentRows()
      const unsubscribe = tail.onApplied((_, row) => (row === undefined ? recent.skip() : recent.add(row)))
      yield* Effect.addFinalizer(() => Effect.sync(unsubscribe))
      yield* Effect.addFinalizer(() =>
        state.holder?.session === self.session ? writeFinalStatement(access, recent) : Effect.void
      )
      return recent
    })
  )

const writeFinalStatement = Effect.fnUntraced(function* (access: AgentAccess, recent: RecentRows) {
  const { options, state, tail } = access
  const [name, timeline] = [epochNameOf(state), writableTimelineOf(options, state)]
  if (name === undefined || timeline === undefined) return
  const { rowsInFlight } = tail.slots
  // This agent has failed to apply one of its own rows, so a rebuild might fail on it too.
  if (chainAfter(state, rowsInFlight).length < rowsInFlight.length) return
  const rows = [...recent.after(0), ...rowsInFlight]
  if (state.archive.isExposed && rows.some(changesAccess)) return
  const { seq, nonce } = rows[0] === undefined ? state : { seq: rows[0].seq - 1, nonce: rows[0].prevNonce }
  const put = putSealed({ ...access, timeline }, statementKeyOf(name), encode(STATEMENT, { seq, nonce, rows }))
  const facts = { timeline: name.timeline, epoch: name.epoch }
  yield* Effect.matchEffect(withinStopTime(put, archiveLimits.stopStatementMs), {
    onSuccess: () => logEvent("archive.statement_written", { ...facts, lastSeq: seq + rows.length }),
    onFailure: (error) => logEvent("archive.statement_failed", { ...facts, why: failureTextOf(error) })
  })
})

/** Returns undefined if no bucket has a valid statement of this epoch. */
export const readFinalStatement = (
  access: TimelineAccess,
  name: EpochName
): Effect.Effect<FinalStatement | undefined, ArchiveUnavailable> => readSealed(access, statementKeyOf(name), STATEMENT)
