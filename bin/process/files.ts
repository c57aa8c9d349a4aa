/** File system access for commands. Failures are described in words. */
import { readFile } from "node:fs/promises"
import { mkdirSync, readFileSync, statSync } from "node:fs"
import { dirname, relative } from "node:path"
import { Effect, Option, Schema } from "effect"
import { fileText } from "#regions/topology/file-text.ts"
import { type CommandFailed, invalid } from "./command-failed.ts"

const WORDS: Readonly<Record<string, string>> = {
  ENOENT: "there is no such file or directory",
  EACCES: "permission denied",
  EPERM: "operation not permitted",
  EROFS: "the file system is read-only",
  EISDIR: "it is a directory",
  ENOTDIR: "a part of the path is not a directory",
  EEXIST: "a file with that name already exists",
  ENOSPC: "no space left",
  EDQUOT: "the quota is used up",
  ENAMETOOLONG: "the name is too long",
  ELOOP: "too many symbolic links"
}

export const explainFileError = (error: unknown): string => {
  const { code, message } = error as NodeJS.ErrnoException
  return WORDS[code ?? ""] ?? message
}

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
