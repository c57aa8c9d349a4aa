/**
 * Collects what the code under test logs, instead of printing it.
 *
 *     const logs = new LogCollector()
 *     yield* Effect.provide(write, logs.layer)
 *     assert.deepStrictEqual(logs.events(), ["scrub.failed"])
 *     assert.deepStrictEqual(logs.fieldsOf("scrub.failed"), [{ bucket: "a" }])
 */
import { type Cause, type Layer, Logger, type LogLevel } from "effect"

type Fields = Readonly<Record<string, unknown>>

/** One call of `logEvent`. */
export interface LogEntry {
  readonly level: LogLevel.LogLevel
  /** The event's name. A library's message has no name, so its text is used. */
  readonly event: string
  readonly fields: Fields
  readonly cause: Cause.Cause<unknown>
}

/** Replaces all loggers with a listener. A test that logs too much to keep uses this directly. */
export const onLog = (listener: (entry: LogEntry) => void): Layer.Layer<never> => Logger.layer([loggerTo(listener)])

export const loggerTo = (listener: (entry: LogEntry) => void): Logger.Logger<unknown, void> =>
  Logger.make<unknown, void>(({ message, logLevel, cause }) => {
    const [text, { eventName = text, ...fields } = {}] = [message].flat() as [unknown, Fields?]
    listener({ level: logLevel, event: String(eventName), fields, cause })
  })

export class LogCollector {
  readonly entries: Array<LogEntry> = []
  readonly layer: Layer.Layer<never> = onLog((entry) => this.entries.push(entry))

  /** The event name of each entry, or of each entry at one level. */
  events(level?: LogLevel.LogLevel): Array<string> {
    return this.entries.filter((entry) => level === undefined || entry.level === level).map(({ event }) => event)
  }

  /** The fields of each entry with this event. */
  fieldsOf(event: string): Array<Fields> {
    return this.entries.filter((entry) => entry.event === event).map(({ fields }) => fields)
  }

  /** Each entry as text, for example `Warn scrub.failed {"bucket":"a"}`. */
  lines(): Array<string> {
    return this.entries.map(({ level, event, fields }) => `${level} ${event} ${JSON.stringify(fields)}`)
  }

  clear(): void {
    this.entries.length = 0
  }
}
