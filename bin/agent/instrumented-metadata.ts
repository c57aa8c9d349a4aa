/** A decorator that counts calls to the metadata store by operation and outcome. It does not change their results. */
import { Clock, Effect, Exit } from "effect"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { decorated, type Operation } from "#backends/metadata/store-calls.ts"

export interface InstrumentedMetadata {
  readonly store: MetadataStore["Service"]
  /** The counts, with keys of the form `operation outcome`. */
  readonly calls: ReadonlyMap<string, number>
  /** The duration of the latest query for the end of the log. The agent makes that query every second. */
  readonly latencyMs: () => number | undefined
}

export const instrument = (
  inner: MetadataStore["Service"],
  onEnded: (operation: string, exit: Exit.Exit<unknown, unknown>) => Effect.Effect<void>
): InstrumentedMetadata => {
  const calls = new Map<string, number>()
  let latencyMs: number | undefined
  const store = decorated(inner, (name, call) => {
    const operation = name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
    const timed = name === "tail" ? withTime(call, (ms) => void (latencyMs = ms)) : call
    return Effect.onExit(timed, (exit) =>
      Effect.suspend(() => {
        const key = `${operation} ${outcomeOf(name, exit)}`
        calls.set(key, (calls.get(key) ?? 0) + 1)
        return onEnded(operation, exit)
      })
    )
  })
  return { calls, latencyMs: () => latencyMs, store }
}

const NANOS_PER_MS = 1e6

const withTime = <A, E>(call: Effect.Effect<A, E>, onSuccess: (ms: number) => void): Effect.Effect<A, E> =>
  Clock.clockWith((clock) => {
    const startedNs = clock.monotonicTimeNanosUnsafe()
    const took = (): number => Number(clock.monotonicTimeNanosUnsafe() - startedNs) / NANOS_PER_MS
    return Effect.tap(call, () => Effect.sync(() => onSuccess(took())))
  })

/** The database can refuse an append or a renewal without an error. The call then returns `taken` or `superseded`. */
const outcomeOf = (operation: Operation, exit: Exit.Exit<unknown, unknown>): string => {
  if (Exit.isFailure(exit)) return "failed"
  return operation === "append" || operation === "renew" ? String(exit.value) : "ok"
}
