/** The flags that several commands share, and the helpers that load and run a command's module. */
import { Effect, Option } from "effect"
import { Command, Flag, GlobalFlag } from "effect/cli"
import { PORT_MAX } from "#core/model/host.ts"
import { type CommandFailed } from "../../process/command-failed.ts"

/** Records whether the current command runs until it is stopped, which determines its exit code. */
export const running = { untilStopped: false }

/** Defines a command that has flags or arguments. */
export const command = <Name extends string, const Config extends Command.Command.Config, E, R>(
  name: Name,
  description: string,
  flags: Config,
  handler: (flags: Command.Command.Config.Infer<Config>) => Effect.Effect<void, E, R>
) => Command.make(name, flags, handler).pipe(Command.withDescription(description))

/** Calls `load`, which imports the command's module, and runs the effect that it returns. */
export const lazily = (load: () => Promise<Effect.Effect<void, CommandFailed>>): Effect.Effect<void, CommandFailed> =>
  Effect.flatten(
    Effect.promise(() => {
      // Source maps are enabled only now, because they would slow down the start.
      process.setSourceMapsEnabled(true)
      return load()
    })
  )

export const untilStopped = <E>(effect: Effect.Effect<void, E>): Effect.Effect<void, E> =>
  Effect.suspend(() => {
    running.untilStopped = true
    return effect
  })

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

/** A string flag that rejects an empty value, which usually comes from an unset variable in a script. */
export const text = (name: string) =>
  Flag.String(name).pipe(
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

/** A text flag that may be given any number of times. `form` shows the form of one value in the help. */
export const repeated = (name: string, form: string, description: string) =>
  text(name).pipe(Flag.withMetavar(form), Flag.atLeast(0), Flag.withDescription(description))

export const logFormat = defaulted(
  Flag.Literals("log-format", ["pretty", "json"]),
  "pretty",
  "Format of the log events on standard error (default pretty)"
)

export const logLevel = Effect.map(GlobalFlag.LogLevel, (level) => Option.getOrElse(level, () => "Info" as const))

export const config = optional(
  text("config"),
  "Topology file, the same for all agents (default: the text of MERIDIAN_TOPOLOGY)"
)

/** `--bootstrap-server` without its default, for a command that must know whether the flag was given. */
export const bootstrapServerGiven = text("bootstrap-server").pipe(
  Flag.withDescription(
    `Comma-separated Kafka addresses of agents; the first one that responds is used (default: ${PLAYGROUND_SERVERS})`
  )
)

export const bootstrapServer = bootstrapServerGiven.pipe(Flag.withDefault(PLAYGROUND_SERVERS))

export const commandConfig = optional(
  text("command-config"),
  "Properties file of a Kafka client, with security.protocol, ssl.* and sasl.* (default: PLAINTEXT)"
)

/** The flags of every command that connects to a running cluster. */
export const clusterFlags = { bootstrapServer, commandConfig }

export const settingFlags = repeated(
  "setting",
  "NAME=VALUE",
  "Setting that overrides the environment and the topology; may be repeated (see: meridian config --help)"
)
