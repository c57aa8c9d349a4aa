/** Builds the files of a target from the package's templates. */
import { readdirSync, readFileSync } from "node:fs"
import { DATABASE_MODULE } from "./database.ts"
import { type Deployment } from "./deployment.ts"

export interface OutputFile {
  /** Relative to the target's folder. */
  readonly path: string
  readonly text: string
  /** The default is `public`. Only the owner can read a secret. */
  readonly kind?: "public" | "secret" | "executable"
}

/**
 * Returns a target's files, and the commands that start the cluster. `folder` is the path of the target's folder as a
 * word for the user's shell.
 */
export type Renderer = (
  deployment: Deployment,
  folder: string
) => { readonly files: ReadonlyArray<OutputFile>; readonly commands: ReadonlyArray<string> }

export const NODE_FILES = new URL("node/", DATABASE_MODULE)
/** These files of a database node call AWS. */
const AWS_ONLY = /^(fetch_secrets\.py|report\.py|meridian-report\.)/

export const nodeFileNames = (): ReadonlyArray<string> => readdirSync(NODE_FILES).filter((name) => !AWS_ONLY.test(name))

export const copy = (folder: URL, name: string, path = name): OutputFile => ({
  path,
  text: readFileSync(new URL(name, folder), "utf8"),
  kind: name.endsWith(".sh") ? "executable" : "public"
})

export const within = (folder: string, files: ReadonlyArray<OutputFile>): ReadonlyArray<OutputFile> =>
  files.map((file) => ({ ...file, path: `${folder}/${file.path}` }))
