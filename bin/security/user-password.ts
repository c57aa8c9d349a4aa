/** Reads and validates users' passwords: that of `security.firstUser`, and a new one that an operator enters. */
import { createReadStream } from "node:fs"
import { createInterface } from "node:readline"
import { Effect } from "effect"
import { type FirstUser } from "#regions/topology/security.ts"
import { fileText } from "#regions/topology/file-text.ts"
import { type CommandFailed, invalid } from "../process/command-failed.ts"
import { resolveText } from "../stores/resolve-text.ts"
import { programLimits } from "../limits.ts"
import { explainFileError } from "../process/files.ts"

const isOneLine = (password: string): boolean => !/[\r\n]/.test(password) && !password.includes("\0")

export const readFirstPassword = Effect.fnUntraced(function* ({
  password: reference
}: FirstUser): Effect.fn.Return<string, CommandFailed> {
  const password = (yield* Effect.mapError(resolveText(reference), (why) => invalid(why))).replace(/[\r\n]+$/, "")
  if (password !== "" && isOneLine(password)) return password
  return yield* invalid(
    `${reference.field}: ${reference.written} is not one line of text: it must contain only the password`
  )
})

/**
 * Reads a new password from a file, from standard input, or from a prompt with confirmation. The password is never a
 * command-line argument, because other users of the machine can see a process's arguments.
 */
export const readPassword = Effect.fnUntraced(function* (
  file: string | undefined
): Effect.fn.Return<string, CommandFailed> {
  const text = yield* file === undefined && process.stdin.isTTY ? promptTwice : readStream(file)
  const password = text.replace(/[\r\n]+$/, "")
  if (password === "") return yield* invalid("the password is empty: type it, pipe it in, or give --password-file")
  if (!isOneLine(password)) return yield* invalid("the password must be one line of text")
  return password
})

const readStream = Effect.fnUntraced(function* (file: string | undefined): Effect.fn.Return<string, CommandFailed> {
  const what = file === undefined ? "standard input" : `--password-file ${file}`
  const bytes = yield* Effect.tryPromise({
    try: async () => {
      let all = Buffer.alloc(0)
      for await (const chunk of file === undefined ? process.stdin : createReadStream(file)) {
        all = Buffer.concat([all, chunk as Buffer])
        if (all.length > programLimits.passwordBytesMax)
          throw new Error(`a password has at most ${programLimits.passwordBytesMax} bytes`)
      }
      return all
    },
    catch: (error) => invalid(`${what}: ${explainFileError(error)}`)
  })
  const read = fileText(bytes)
  return "problem" in read ? yield* invalid(`${what} ${read.problem}`) : read.text
})

const promptTwice: Effect.Effect<string, CommandFailed> = Effect.gen(function* () {
  // The interface has no output stream, so the password is not echoed.
  const terminal = yield* Effect.acquireRelease(
    Effect.sync(() => createInterface({ input: process.stdin, terminal: true, historySize: 0 })),
    (opened) => Effect.sync(() => opened.close())
  )
  const lines = terminal[Symbol.asyncIterator]()
  const readLine = Effect.fnUntraced(function* (prompt: string) {
    process.stderr.write(prompt)
    const line = yield* Effect.promise(() => lines.next())
    process.stderr.write("\n")
    return line.done === true ? yield* invalid("no password was typed: nothing is changed") : line.value
  })
  const password = yield* readLine("Password: ")
  return password === (yield* readLine("Repeat the password: "))
    ? password
    : yield* invalid("the passwords differ: nothing is changed")
}).pipe(Effect.scoped)
