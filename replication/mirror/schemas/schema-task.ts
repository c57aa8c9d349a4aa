/**
 * The task with which a mirror's controller repeats the copy of the schemas (copy-pass.ts), and the state that it reports.
 *
 * A forwarded producer can register a schema at the source until its topic is promoted, so a last pass follows the
 * promotion of the mirror's last topic. A note in the log then records that the copy has ended. The copy resumes if the
 * mirror has topics again, as after a rollback.
 */
import { Effect } from "effect"
import { type CommandRefused, invalid } from "#core/server/cluster-commands.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import { mirrorResource } from "#core/log/features/ownership/reserved-names.ts"
import { type Difference } from "../differences/difference-document.ts"
import { mirrorLimits } from "../limits.ts"
import { MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { type Mirror as StoredMirror } from "../mirrors-in-log.ts"
import { type SchemaStatus } from "../plan/plan-document.ts"
import { isRunning, storeConfigsWhile } from "../precondition.ts"
import { isFullyPromoted } from "../promotion/promoted-topics.ts"
import { type ControlReport } from "../status/mirror-report.ts"
import { adaptToApicurio } from "./apicurio.ts"
import { type Copied, copySchemas } from "./copy-pass.ts"
import { schemaLimits } from "./limits.ts"
import { openClient } from "./registry-client.ts"
import { makeRegistry } from "./registry.ts"
import { type SchemasSection, type Side } from "./schemas-section.ts"

type Mirror = Omit<OpenMirror, "source">

/** The note has either the key `ended`, or `request` with a random id that changes for each request of a pass. */
const noteResource = (name: string): ConfigResource => mirrorResource(`${name}/schemas`)

const writeNote = ({ log, document }: Mirror, note: Record<string, string>): Effect.Effect<void, MirrorError> =>
  storeConfigsWhile(log, isRunning(document), noteResource(document.name), () => new Map(Object.entries(note)))

/** Makes the task start a pass as soon as it is idle. Returns a seq that no earlier pass has seen at its start. */
export const requestPass = (mirror: Mirror): Effect.Effect<number, MirrorError> =>
  Effect.map(writeNote(mirror, { request: mirror.entropy.uuid() }), () => mirror.log.state.seq)

const hasEnded = (state: LogState, name: string): boolean =>
  state.configsOf(noteResource(name)).has("ended") && isFullyPromoted(state, name)

/** Refuses the deletion of a mirror while the pass that follows its last promotion is missing. */
export const requireLastPass = (
  state: LogState,
  { document: { name, schemas }, isPaused }: StoredMirror
): Effect.Effect<void, CommandRefused> =>
  schemas !== undefined && !isPaused && isFullyPromoted(state, name) && !hasEnded(state, name)
    ? invalid(
        `mirror ${name} has not copied the last schemas yet: see \`meridian mirror status\`, or remove \`schemas\` from its file`
      )
    : Effect.void

export const schemaStatusOf = (state: LogState, mirror: StoredMirror, control?: ControlReport): SchemaStatus => {
  if (hasEnded(state, mirror.document.name)) return { state: "ended" }
  const last = mirror.isPaused ? undefined : control?.observed?.schemas
  if (last?.copied === undefined) return { state: last === undefined ? "unknown" : "failed" }
  return { state: "synced", lastPass: { ...last.copied, time: isoTime(last.atMs) } }
}

const differenceText = ({ name, description, affected, fixes, isAccepted }: Difference): string => {
  const what = `${description}; this affects ${affected}`
  if (isAccepted) return `${name} (accepted): ${what}`
  return `${what}: ${[...fixes, `add ${JSON.stringify(name)} to \`accept\` in the mirror file`].join(", or ")}`
}

const shownLines = (lines: ReadonlyArray<string>): ReadonlyArray<string> => {
  const others = lines.length - mirrorLimits.mirrorProblemsShown
  const shown = [...lines.slice(0, mirrorLimits.mirrorProblemsShown), ...(others > 0 ? [`and ${others} more`] : [])]
  return shown.map((line) => `schemas: ${line}`)
}

/** A pass has failed if it has a problem, or a difference that is not accepted. `problem` is what a promotion shows. */
const outcomeOf = ({ problems, differences, warnings, ...copied }: Copied) => {
  const { accepted = [], open = [] } = Object.groupBy(differences, (each) => (each.isAccepted ? "accepted" : "open"))
  const all = [...problems, ...open.map(differenceText)]
  const others = all.length > 1 ? ` (\`meridian mirror status\` lists ${all.length - 1} more)` : ""
  return {
    copied,
    problem: all.length === 0 ? undefined : `the schemas are not copied completely: ${all[0]}${others}`,
    problems: shownLines(all),
    warnings: shownLines([...accepted.map(differenceText), ...warnings])
  }
}

export const makeSchemaTask = (mirror: Mirror, section: SchemasSection) => {
  const { log, document, settings } = mirror
  const { schemaPauseFactor, schemaPauseMsMin, schemaPauseMsMax, schemaPassMsMax } = schemaLimits
  const note = noteResource(document.name)
  const open = (side: Side) =>
    Effect.map(openClient(side, section[side], settings.mirrorSecrets), (client) =>
      adaptToApicurio(makeRegistry(client), client)
    )
  const copy = Effect.gen(function* () {
    const wasPromoted = isFullyPromoted(log.state, document.name)
    if (log.state.configsOf(note).has("ended")) yield* writeNote(mirror, {})
    const [source, target] = [yield* open("source"), yield* open("target")]
    const [exclude, accepted] = [section.exclude ?? [], document.accept ?? []]
    const copied = yield* copySchemas({ source, target, exclude, accepted, isPromoted: wasPromoted })
    const outcome = outcomeOf(copied)
    if (outcome.problems.length === 0 && wasPromoted && isFullyPromoted(log.state, document.name))
      yield* writeNote(mirror, { ended: "true" })
    return outcome
  })
  const orElse = () => new MirrorError({ message: `a pass has not finished within ${schemaPassMsMax} ms` })
  return {
    name: "copying schemas",
    everyMs: (passMs: number) => Math.min(schemaPauseMsMax, Math.max(schemaPauseMsMin, passMs * schemaPauseFactor)),
    isUrgent: (effect: LogEffect) => effect.kind === "configured" && effect.resource.name === note.name,
    round: Effect.fnUntraced(function* () {
      if (hasEnded(log.state, document.name)) return {}
      const start = { seq: log.state.seq, atMs: Math.round(log.databaseMs()) }
      const result = yield* Effect.result(
        Effect.timeoutOrElse(Effect.scoped(copy), { duration: schemaPassMsMax, orElse })
      )
      if (result._tag === "Failure") {
        const problem = `the schemas are not copied: ${result.failure.message}`
        return { problems: [problem], observed: { schemas: { ...start, problem } } }
      }
      const { problems, warnings, copied, problem } = result.success
      return { problems, warnings, observed: { schemas: { ...start, ...(problem ? { problem } : { copied }) } } }
    })
  }
}
