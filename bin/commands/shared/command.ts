/**
 * Defines the commands of the `meridian` program. test/unit/bin/command-rules.test.ts checks the rules that all of them
 * follow, such as `--dry-run` for an irreversible change.
 */
import { Context, Effect, Predicate } from "effect"
import { Command } from "effect/cli"
import type { Handler } from "#core/server/cluster-commands.ts"
import { type CommandFailed } from "../../process/command-failed.ts"
import { toggle } from "./common-flags.ts"
import { type Reported, WantsJson } from "./output.ts"

/** What a command changes in a cluster. A change is irreversible if no other command can undo it. */
export class Changes extends Context.Service<Changes, "nothing" | "reversibly" | "irreversibly">()(
  "meridian/bin/commands/Changes"
) {}

/** The values that a command gets for these flags. */
export type Flags<Config extends Command.Command.Config> = Command.Command.Config.Infer<Config>

interface Definition<Config extends Command.Command.Config, Result, R> {
  readonly summary: string
  readonly changes: Changes["Service"]
  readonly examples: readonly [string, ...ReadonlyArray<string>]
  readonly flags: Config
  /** Whether the command runs until it is stopped. Such a command exits with 0 when it receives a signal. */
  readonly isEndless?: (flags: Flags<Config>) => boolean
  /** Imports the command's module, so that no other command has to load it. */
  readonly run: (flags: Flags<Config>) => Promise<Effect.Effect<Result, CommandFailed, R>>
}

/** Records whether the current command is endless, and whether it can change something. */
export const running = { isEndless: false, canChange: false }

/** Defines a command that runs other programs or servers, and has no result of its own. */
export const processCommand = <const Config extends Command.Command.Config, R = never>(
  name: string,
  { summary, changes, examples, flags, isEndless, run }: Definition<Config, unknown, R>
) =>
  Command.make(name, flags, (values) =>
    Effect.promise(() => {
      running.isEndless = isEndless?.(values) ?? false
      running.canChange = changes !== "nothing" && !running.isEndless
      // Source maps are enabled only now, because they would slow down the start.
      process.setSourceMapsEnabled(true)
      return run(values)
    }).pipe(Effect.flatten, Effect.asVoid)
  ).pipe(
    Command.withDescription(summary),
    Command.withExamples(examples.map((example) => ({ command: example }))),
    Command.annotate(Changes, changes)
  )

const json = toggle("json", "Print the result as JSON, and any progress on standard error")

/** Defines a command that ends with a `report` of its result. The command gets the flag `--json`. */
export const command = <const Config extends Command.Command.Config>(
  name: string,
  definition: Definition<Config, Reported, never>
) =>
  Command.provideSync(
    Command.withSharedFlags(processCommand(name, definition), { json }),
    WantsJson,
    (flags) => Predicate.hasProperty(flags, "json") && flags.json === true
  )

/** Defines a command that only has subcommands. Its help shows the first example of each. */
export const commandGroup = <const Subcommands extends ReadonlyArray<Command.Command.Any>>(
  name: string,
  summary: string,
  subcommands: Subcommands
) =>
  Command.make(name).pipe(
    Command.withDescription(summary),
    Command.withExamples(subcommands.flatMap(({ examples }) => examples.slice(0, 1))),
    Command.withSubcommands(subcommands)
  )

/** The headings of `meridian --help`, in their order. */
export const HELP_GROUPS = {
  run: "Run Meridian",
  prepare: "Prepare a cluster",
  topics: "Manage topics",
  access: "Manage access",
  operate: "Operate a cluster",
  develop: "Develop Meridian"
}

/** Gives a top-level command its group in the help, and its position in that group. */
export const listedIn =
  (group: keyof typeof HELP_GROUPS, position: number) =>
  <Listed>(listed: Listed) => ({ group, position, command: listed })

type CreateHandlers = Effect.Effect<ReadonlyArray<Handler>, never, unknown>

/**
 * Names the handlers with which agents serve a listed command. `loadHandlers` imports them, and only an agent calls it
 * (bin/agent/control-plane.ts). Handlers that need the topology or the buckets are a function of those parts.
 */
export const handledBy =
  <Handlers extends CreateHandlers | ((parts: never) => CreateHandlers)>(loadHandlers: () => Promise<Handlers>) =>
  <Listed extends { readonly command: Command.Command.Any }>(listed: Listed) => ({ ...listed, loadHandlers })
