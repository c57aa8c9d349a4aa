/**
 * Formats each log event (log-events.ts) as one line, either as JSON or for people. bin/agent/log-writer.ts writes the
 * lines.
 *
 * A JSON line has the event's fields, `time`, `level`, `eventName` and the text in `event`. Fields may repeat what a
 * client sent, so both formats truncate long texts and lists, and escape invisible characters.
 */
import { Cause, type Layer, Logger, type LogLevel, References } from "effect"
import { limits } from "#core/model/limits.ts"
import { escapeInvisible, truncate, truncateStrings } from "#core/model/text/user-text.ts"
import { telemetryLimits } from "./limits.ts"

export type LogFormat = "json" | "pretty"

interface LogEvent {
  readonly time: Date
  readonly level: LogLevel.LogLevel
  readonly eventName: string
  readonly event: string
  readonly fields: Readonly<Record<string, unknown>>
}

/** Replaces Effect's loggers. `fields` (region, agent) are part of every event. */
export const layer = (options: {
  readonly format: LogFormat
  readonly fields: Readonly<Record<string, unknown>>
  readonly write: (line: string) => void
}): Layer.Layer<never> => {
  const render = options.format === "json" ? renderJson : renderPretty
  return Logger.layer([
    Logger.make<unknown, void>(({ message, logLevel, cause, date, fiber }) => {
      const annotations = fiber.getRef(References.CurrentLogAnnotations)
      const event = eventOf(message, cause, { ...(options.format === "json" ? options.fields : {}), ...annotations })
      options.write(render({ ...event, time: date, level: logLevel }))
    })
  ])
}

/**
 * Renders an event as one JSON object, without a line break. An event's field cannot replace `time`, `level`,
 * `eventName` or `event`.
 */
export const renderJson = ({ time, level, eventName, event, fields }: LogEvent): string =>
  escapeInvisible(
    JSON.stringify({ ...fields, time: time.toISOString(), level: level.toLowerCase(), eventName, event }, jsonValue)
  )

/**
 * Renders an event for people, for example: `12:00:01.250 warn  could not scrub a bucket eventName=scrub.failed
 * bucket=us-west-2`
 */
export const renderPretty = ({ time, level, eventName, event, fields }: LogEvent): string => {
  const shown = Object.entries({ eventName, ...fields }).map(([name, value]) => `${name}=${prettyValue(value)}`)
  return [`${time.toISOString().slice(11, 23)} ${level.toLowerCase().padEnd(5)} ${event}`, ...shown].join(" ")
}

/** Libraries call Effect's log functions directly, so the message may have any shape and may lack an event name. */
const eventOf = (
  message: unknown,
  cause: Cause.Cause<unknown>,
  fields: Record<string, unknown>
): Omit<LogEvent, "time" | "level"> => {
  const texts: Array<string> = []
  for (const part of Array.isArray(message) ? message : [message]) {
    if (part instanceof Error) fields["cause"] = part.message
    else if (typeof part === "object" && part !== null) Object.assign(fields, part)
    else texts.push(String(part))
  }
  if (cause.reasons.length > 0) fields["cause"] = cause
  if (Cause.isCause(fields["cause"])) fields["cause"] = Cause.pretty(fields["cause"])
  const { eventName, ...others } = fields
  const name = typeof eventName === "string" ? eventName : "library.message"
  return { eventName: name, event: texts.join(" "), fields: others }
}

const jsonValue = (key: string, value: unknown): unknown => {
  if (typeof value === "bigint") return value.toString()
  if (Array.isArray(value) && value.length > telemetryLimits.loggedItemsMax) {
    const omitted = value.length - telemetryLimits.loggedItemsMax
    return [...value.slice(0, telemetryLimits.loggedItemsMax), `and ${omitted} more`]
  }
  return truncateStrings(key, value instanceof Error ? value.message : value)
}

const prettyValue = (value: unknown): string => {
  if (typeof value === "number" || typeof value === "boolean") return String(value)
  const text =
    typeof value === "string"
      ? truncate(value, limits.shownMessageBytesMax)
      : (JSON.stringify(value, jsonValue) ?? String(value))
  return /^[^\s"=\p{C}]+$/u.test(text) ? text : escapeInvisible(JSON.stringify(text))
}
