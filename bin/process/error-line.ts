/**
 * Error lines that bypass the logger, such as the reason why a command failed.
 *
 * With `--log-format json` they are JSON, so that a log collector can also parse an agent's last line. The flag is
 * searched for in the raw arguments, because the error may be that the arguments cannot be parsed.
 */
import { escapeInvisible } from "#core/model/text/user-text.ts"
import { type EventName, LOG_EVENTS } from "#core/telemetry/log-events.ts"
import { renderJson } from "#core/telemetry/log.ts"

/** The fields that every log event of this agent has. */
let fields: Readonly<Record<string, unknown>> = {}

export const addToErrorLines = (known: Readonly<Record<string, unknown>>): void => {
  fields = known
}

export const errorLine = (message: string, eventName: EventName): string =>
  isJsonAsked(process.argv)
    ? `${renderJson({ time: new Date(), level: "Error", eventName, event: LOG_EVENTS[eventName].text, fields: { ...fields, error: message } })}\n`
    : `meridian: ${escapeInvisible(message)}\n`

export const writeErrorLine = (message: string, eventName: EventName = "process.failed"): void => {
  process.stderr.write(errorLine(message, eventName))
}

const isJsonAsked = (args: ReadonlyArray<string>): boolean =>
  args.includes("--log-format=json") || args.some((arg, index) => arg === "json" && args[index - 1] === "--log-format")
