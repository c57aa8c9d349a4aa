/**
 * The source of a command's topology: the file that `--config` names, or else the text of an environment variable, for
 * platforms that cannot give files to a container. Paths in that text are relative to the working directory.
 */
import { Effect } from "effect"
import { type CommandFailed, invalid } from "./command-failed.ts"
import { readTextFile } from "./files.ts"

const TOPOLOGY_VARIABLE = "MERIDIAN_TOPOLOGY"

/** The path of a file, or undefined for the environment variable. */
export type TopologySource = string | undefined

/** Returns the name of the source for messages and the log. */
export const sourceName = (source: TopologySource): string => source ?? TOPOLOGY_VARIABLE

/** Returns whether a topology was given, for commands that also work without one. */
export const hasTopology = (source: TopologySource): boolean => source !== undefined || variableText() !== ""

export const readSource = (source: TopologySource): Effect.Effect<string, CommandFailed> =>
  source === undefined ? Effect.suspend(() => checkedText(variableText())) : readTextFile(source, "the topology file")

const variableText = (): string => {
  const text = process.env[TOPOLOGY_VARIABLE] ?? ""
  return text.trim() === "" ? "" : text
}

const checkedText = (text: string): Effect.Effect<string, CommandFailed> => {
  if (text === "") {
    return invalid(`there is no topology: give its file with --config FILE, or put its text in ${TOPOLOGY_VARIABLE}`)
  }
  // Every YAML or JSON mapping contains a colon, so text without one is probably a file name.
  return text.includes(":")
    ? Effect.succeed(text)
    : invalid(
        `${TOPOLOGY_VARIABLE} must contain the topology itself, as YAML or JSON: to use a file, give --config FILE`
      )
}
