/** Runs `meridian init` in this process, in a temporary directory. */
import { globSync, readFileSync, statSync } from "node:fs"
import { join, relative } from "node:path"
import { Effect } from "effect"
import { vi } from "vitest"
import type { InitFlags } from "../../../../../bin/commands/init/flags.ts"
import { run } from "../../../../../bin/commands/init/init.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"

export const THREE_REGIONS = {
  machines: ["east=10.1.0.5", "west=10.2.0.5", "eu=10.3.0.5"],
  buckets: ["east=gs://orders-east", "west=s3://orders-west?region=us-west-2", "eu=az://orderseu/records"]
}

/** Returns what the command has printed. */
export const capturingOutput = async (command: Effect.Effect<unknown, unknown>): Promise<string> => {
  let printed = ""
  const output = vi.spyOn(process.stdout, "write").mockImplementation((text, done: any) => {
    printed += String(text)
    done?.()
    return true
  })
  await Effect.runPromise(command).finally(() => output.mockRestore())
  return printed
}

export const newDeployment = () => {
  const dir = join(temporaryDirectory(), "deployment")
  const lists = { machines: [], buckets: [], credentials: [], settings: [], removed: [] }
  const defaults = {
    dir,
    target: undefined,
    image: undefined,
    cluster: undefined,
    databaseUrl: undefined,
    postgresVersion: undefined,
    ...lists
  } as const
  const read = (path: string): string => readFileSync(join(dir, path), "utf8")
  return {
    dir,
    read,
    init: (flags: Partial<InitFlags>) => capturingOutput(run({ ...defaults, ...flags })),
    /** Returns the texts of the matching files, by path. */
    files: (pattern = "**"): Record<string, string> =>
      Object.fromEntries(
        globSync(join(dir, pattern))
          .filter((file) => statSync(file).isFile())
          .map((file) => [relative(dir, file), read(relative(dir, file))])
      )
  }
}
