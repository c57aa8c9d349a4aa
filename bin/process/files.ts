/** File system access for commands. Failures are described in words. */
import { readFile } from "node:fs/promises"
import {
  closeSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync
} from "node:fs"
import { dirname, relative } from "node:path"
import { Effect, Option, Schema } from "effect"
import { fileText } from "#regions/topology/file-text.ts"
import { type CommandFailed, invalid } from "./command-failed.ts"
import { explainFileError } from "./file-error.ts"

export { explainFileError }

/**
 * Reads a file that a user has written. If it is not UTF-8 text, the error explains how to fix it. `what` describes the
 * file, and starts every error message.
 */
export const readTextFile = (file: string, what: string): Effect.Effect<string, CommandFailed> =>
  Effect.gen(function* () {
    const bytes = yield* Effect.tryPromise({
      try: () => readFile(file),
      catch: (error) => invalid(`${what}: cannot read ${file}: ${explainFileError(error)}`)
    })
    const read = fileText(bytes)
    return "problem" in read ? yield* invalid(`${what}: ${file} ${read.problem}`) : read.text
  })

/** Reads a file that another process has written. Returns undefined if it is missing, unreadable or invalid. */
export const readJsonFile = <A>(file: string, schema: Schema.Codec<A>): A | undefined => {
  const text = Option.liftThrowable(() => readFileSync(file, "utf8"))()
  return Option.getOrUndefined(Option.flatMap(text, Schema.decodeUnknownOption(Schema.fromJsonString(schema))))
}

/** Creates a file that must not exist. If the write fails, no file remains that a later run could take for complete. */
export const createFile = (path: string, text: string, mode?: number): void => {
  const descriptor = openSync(path, "wx", mode)
  try {
    writeFileSync(descriptor, text)
    fsyncSync(descriptor)
  } catch (error) {
    rmSync(path)
    throw error
  } finally {
    closeSync(descriptor)
  }
}

/** Creates or replaces a file atomically. If the write fails, the previous file remains. */
export const replaceFile = (path: string, text: string, mode?: number): void => {
  const temporary = `${path}.new`
  rmSync(temporary, { force: true })
  createFile(temporary, text, mode)
  renameSync(temporary, path)
}

/** Shortens a path inside the working directory to a relative path. */
export const shownPath = (path: string): string => {
  const shown = relative(process.cwd(), path)
  return shown === "" || shown.startsWith("..") ? path : shown
}

/**
 * Creates a directory and its parents.
 *
 * Node's `mkdir` with `recursive` is not used, because it retries forever below a directory that accepts no entries,
 * such as /proc.
 *
 * Succeeds if the directory already exists. Any other failure throws the file system's own error.
 */
export const makeDirectories = (path: string): void => {
  const missing: Array<string> = []
  for (let next = path; !isThere(next); next = dirname(next)) missing.push(next)
  for (const directory of missing.toReversed()) makeOne(directory)
}

/** The root always exists, so the upward search terminates. */
const isThere = (path: string): boolean =>
  dirname(path) === path || statSync(path, { throwIfNoEntry: false })?.isDirectory() === true

/** Another process may create the directory at the same time. */
const makeOne = (path: string): void => {
  try {
    mkdirSync(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST" || !isThere(path)) throw error
  }
}
