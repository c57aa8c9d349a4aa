/** Runs the built program on a supported Node, in the same way for a clone and for an installed package. */
import { existsSync } from "node:fs"
import { join } from "node:path"
import { runChild } from "./child.mjs"
import { ENVIRONMENT, NODE_FLAGS } from "./process-settings.mjs"
import { findRuntime } from "./runtime.mjs"
import { SetupFailed } from "./setup-failed.mjs"

export const programFile = (root) => join(root, "dist", "meridian.mjs")

/** Resolves to the program's exit code. */
export const runProgram = async (root, args) => {
  const program = programFile(root)
  if (!existsSync(program)) {
    throw new SetupFailed(
      `${program} is missing: the package's npm scripts build it, so please install or pack it with --ignore-scripts=false`,
      2
    )
  }
  return await runChild({
    node: findRuntime(),
    args: [...NODE_FLAGS, program, ...args],
    cwd: process.cwd(),
    env: { ...ENVIRONMENT, ...process.env },
    leash: "own"
  })
}
