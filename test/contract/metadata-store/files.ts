/** Temporary database files and child processes for the metadata store tests. */
import { type ChildProcess, spawn } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { fileURLToPath } from "node:url"
import { Effect } from "effect"

export const temporaryDirectory = Effect.acquireRelease(
  Effect.sync(() => mkdtempSync(join(tmpdir(), "meridian-metadata-"))),
  (path) => Effect.sync(() => rmSync(path, { recursive: true, force: true }))
)

/** The path of a database file that does not exist yet. */
export const temporaryFile = Effect.map(temporaryDirectory, (directory) => join(directory, "meridian.db"))

export interface Child {
  readonly process: ChildProcess
  /** The lines that the process has printed so far. */
  readonly lines: Array<string>
  /** Resolves with the exit code or the signal's name. */
  readonly ended: Promise<number | string>
}

/** Runs child.ts as a child process, which is killed when the scope closes. */
export const child = (args: ReadonlyArray<string>, onLine?: (child: Child) => void) =>
  childOf(new URL("./child.ts", import.meta.url), args, onLine)

/** Runs any program in the same way. Its stdin is a pipe, so a test can close it as a request to exit. */
export const childOf = (program: URL, args: ReadonlyArray<string>, onLine: (child: Child) => void = () => undefined) =>
  Effect.acquireRelease(
    Effect.sync((): Child => {
      const started = spawn(process.execPath, [fileURLToPath(program), ...args], { stdio: ["pipe", "pipe", "inherit"] })
      const lines: Array<string> = []
      const ended = new Promise<number | string>((resolve) => {
        started.on("close", (code, signal) => resolve(code ?? signal ?? "unknown"))
      })
      const self: Child = { process: started, lines, ended }
      createInterface({ input: started.stdout }).on("line", (line) => {
        lines.push(line)
        onLine(self)
      })
      return self
    }),
    (self) =>
      Effect.promise(() => {
        self.process.kill("SIGKILL")
        return self.ended
      })
  )
