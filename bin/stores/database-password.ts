/**
 * Provides the password for a database server. Files, variables and commands are read again for each new connection, so
 * the password can change while agents are running. Open connections are not affected.
 */
import { execFile } from "node:child_process"
import { Redacted } from "effect"
import { type PasswordSource, type PostgresServer } from "#backends/metadata/postgres/login.ts"
import { limits } from "#core/model/limits.ts"
import { type PostgresEndpoint } from "#regions/topology/metadata.ts"
import { parsePostgresUrl } from "#regions/topology/postgres-url.ts"
import { resolveReferences } from "#regions/topology/references.ts"
import { type WrittenUrl } from "#regions/topology/url.ts"
import { programLimits } from "../limits.ts"

/** `command` is a program with its arguments. It prints the password, and is used if the URL contains no password. */
export const passwordOf = (
  endpoint: PostgresEndpoint,
  command: ReadonlyArray<string> | undefined
): PostgresServer["password"] => {
  const { auth, password, written } = endpoint
  if (auth === "aws-iam") {
    return async () => await (await import("./aws-database-token.ts")).awsToken(endpoint)
  }
  if (password !== undefined) return written === undefined ? password : () => readPassword(written)
  return command === undefined ? undefined : passwordFromCommand(command, endpoint)
}

/** Resolves the URL's references to files and variables again. */
const readPassword = async ({ url, directory }: WrittenUrl): Promise<Redacted.Redacted<string> | undefined> => {
  const resolved = await resolveReferences(Redacted.value(url), { directory, environment: process.env }, "url")
  if ("problem" in resolved) throw new Error(resolved.problem)
  const locations = parsePostgresUrl(resolved.text, directory)
  if (typeof locations === "string") throw new Error(`the URL ${locations}`)
  return locations[0]?.password
}

/** Connections that are opened at about the same time share one invocation of the command. */
const passwordFromCommand = (command: ReadonlyArray<string>, endpoint: PostgresEndpoint): PasswordSource => {
  let printed: Promise<Redacted.Redacted<string>> | undefined
  const forget = (): void => void (printed = undefined)
  return () => {
    if (printed !== undefined) return printed
    printed = run(command, endpoint)
    printed.then(() => setTimeout(forget, programLimits.passwordKeptMs).unref(), forget)
    return printed
  }
}

const run = (
  [program = "", ...args]: ReadonlyArray<string>,
  { host, port, user, database }: PostgresEndpoint
): Promise<Redacted.Redacted<string>> =>
  new Promise((resolve, reject) => {
    const env = { ...process.env, PGHOST: host, PGPORT: String(port), PGUSER: user, PGDATABASE: database }
    // The command is killed with SIGKILL because it may ignore SIGTERM, and other connections would wait for the
    // password until it exits.
    const timeout = programLimits.passwordCommandMs
    const options = { env, timeout, killSignal: "SIGKILL", maxBuffer: limits.secretBytesMax } as const
    execFile(program, args, options, (error, stdout, stderr) => {
      const fail = (why: string): void => reject(new Error(`metadata.passwordCommand: ${program} ${why}`))
      if (error?.killed === true) return fail(`did not exit within ${timeout} ms`)
      const lastLine = stderr.trim().split("\n").at(-1)?.slice(0, 200) ?? ""
      if (typeof error?.code === "number") return fail(`exited with code ${error.code}: ${lastLine}`)
      if (error !== null) return fail(`cannot be run: ${error.code}`)
      const password = stdout.replace(/[\r\n]+$/, "")
      return password === "" ? fail("printed nothing") : resolve(Redacted.make(password))
    })
  })
