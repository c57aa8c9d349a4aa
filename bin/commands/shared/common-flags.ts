/** The flags that several commands share. */
import { Effect, Option } from "effect"
import { Argument, Flag, GlobalFlag } from "effect/cli"
import { PORT_MAX } from "#core/model/host.ts"

export const PLAYGROUND_SERVERS = "127.0.0.1:9092,127.0.0.1:9192,127.0.0.1:9292"

/** An integer flag with inclusive limits. `noun` describes the expected value in the error message. */
export const integerIn = (name: string, min: number, max: number, noun = "a number") =>
  Flag.Int(name).pipe(
    Flag.filter(
      (value) => value >= min && value <= max,
      () => `${noun} from ${min} to ${max}`
    )
  )

export const port = (name: string) => integerIn(name, 1, PORT_MAX, "a port")

/**
 * A string flag that rejects an empty value, which usually comes from an unset variable in a script. `form` shows the
 * form of the value in the help.
 */
export const text = (name: string, form?: string) =>
  (form === undefined ? Flag.String(name) : Flag.withMetavar(Flag.String(name), form)).pipe(
    Flag.filter(
      (value) => value !== "",
      () => "a value that is not empty"
    )
  )

export const toggle = (name: string, description: string) =>
  Flag.Boolean(name).pipe(Flag.withoutNegation, Flag.withDefault(false), Flag.withDescription(description))

/** Makes a flag optional. Its value is undefined if it is not given. */
export const optional = <A>(flag: Flag.Flag<A>, description: string): Flag.Flag<A | undefined> =>
  flag.pipe(Flag.optional, Flag.map(Option.getOrUndefined), Flag.withDescription(description))

export const defaulted = <A>(flag: Flag.Flag<A>, value: NoInfer<A>, description: string): Flag.Flag<A> =>
  flag.pipe(Flag.withDefault(value), Flag.withDescription(description))

/** A text flag that may be given any number of times. */
export const repeated = (name: string, form: string, description: string) =>
  text(name, form).pipe(Flag.atLeast(0), Flag.withDescription(description))

export const argument = (name: string, description: string) =>
  Argument.String(name).pipe(Argument.withDescription(description))

const UNITS: Readonly<Record<string, number>> = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000, ms: 1 }

/** Writes a duration as a flag accepts it, in the largest unit that is exact. */
export const durationFlagText = (ms: number): string => {
  const [unit, unitMs] = Object.entries(UNITS).find(([, each]) => ms % each === 0)!
  return `${ms / unitMs}${unit}`
}

/** Returns NaN if the text is not a duration. */
const parseDuration = (written: string): number => {
  const [, digits, unit = ""] = /^(\d+)(ms|s|m|h|d)$/.exec(written) ?? []
  return Number(digits) * (UNITS[unit] ?? 0)
}

/** A point in time, or a duration before now. Its value is in milliseconds. A time needs a zone, so that it is not ambiguous. */
export const time = (name: string) =>
  Flag.String(name).pipe(
    Flag.withMetavar("TIME"),
    Flag.filterMap(
      (written) => {
        const exact = Option.liftThrowable(() => Temporal.Instant.from(written).epochMilliseconds)()
        const ms = /^\d{13}$/.test(written)
          ? Number(written)
          : Option.getOrElse(exact, () => Date.now() - parseDuration(written))
        return ms >= 0 ? Option.some(ms) : Option.none()
      },
      () => "a time with a zone such as 2027-01-09T14:30Z, milliseconds since 1970, or an age such as 15m"
    )
  )

/** A duration with a unit, such as `20s` or `24h`, and inclusive limits. Its value is in milliseconds. */
export const duration = (name: string, minMs: number, maxMs: number) =>
  Flag.String(name).pipe(
    Flag.withMetavar("DURATION"),
    Flag.filterMap(
      (written) => {
        const ms = parseDuration(written)
        return ms >= minMs && ms <= maxMs ? Option.some(ms) : Option.none()
      },
      () =>
        `a whole number with the unit ms, s, m, h or d, from ${durationFlagText(minMs)} to ${durationFlagText(maxMs)}`
    )
  )

/** A flag that selects topics. `what` completes its description. */
export const topicPatterns = (name: string, countMin: number, what: string) =>
  text(name, "PATTERN").pipe(
    Flag.atLeast(countMin),
    Flag.map((lists) => lists.flatMap((list) => list.split(","))),
    Flag.withDescription(
      `Name, or pattern with * and ?, of the topics ${what}; may be repeated, or separated by commas`
    )
  )

/** `shown` says what the dry run shows. */
export const dryRun = (shown: string) => toggle("dry-run", `Show ${shown}, without changing anything`)

export const logFormat = defaulted(
  Flag.Literals("log-format", ["pretty", "json"]),
  "pretty",
  "Format of the log events on standard error (default pretty)"
)

export const logLevel = Effect.map(GlobalFlag.LogLevel, (level) => Option.getOrElse(level, () => "Info" as const))

export const topologyFile = (description: string) => optional(text("config", "FILE"), description)

export const config = topologyFile("Topology file, the same for all agents (default: the text of MERIDIAN_TOPOLOGY)")

const bootstrapServer = optional(
  text("bootstrap-server", "LIST"),
  `Comma-separated Kafka addresses of agents; the first one that responds is used (default: bootstrap.servers of the properties file, MERIDIAN_BOOTSTRAP_SERVER, or ${PLAYGROUND_SERVERS.replaceAll(",", ", ")})`
)

export const commandConfig = optional(
  text("command-config", "FILE"),
  "Properties file of a Kafka client, with bootstrap.servers, security.protocol, ssl.* and sasl.* (default: MERIDIAN_PROFILE, or else PLAINTEXT)"
)

/** The flags of every command that connects to a running cluster. cluster-target.ts applies their defaults. */
export const clusterFlags = { bootstrapServer, commandConfig }

export const settingFlags = repeated(
  "setting",
  "NAME=VALUE",
  "Setting that overrides the environment and the topology; may be repeated (see: meridian config --help)"
)
