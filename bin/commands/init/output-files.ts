/** Builds the files of a target from the package's templates. */
import { readdirSync, readFileSync } from "node:fs"
import { DATABASE_MODULE } from "./database.ts"
import { type Deployment } from "./deployment.ts"
import { type Layout } from "./layout.ts"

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

const NODE_FILES = new URL("node/", DATABASE_MODULE)
/** These files of a database node call AWS. */
const AWS_ONLY = /^(fetch_secrets\.py|report\.py|meridian-report\.)/

export const copy = (folder: URL, name: string, path = name): OutputFile => ({
  path,
  text: readFileSync(new URL(name, folder), "utf8"),
  kind: name.endsWith(".sh") ? "executable" : "public"
})

/** Copies a folder's scripts, units and lists of versions. */
export const copyPrograms = (folder: URL): ReadonlyArray<OutputFile> =>
  readdirSync(folder)
    .filter((name) => /\.(service|timer|py|sh|mjs|txt)$/.test(name))
    .map((name) => copy(folder, name))

/** Returns the scripts and units of a database node, and the files that select its versions. */
export const nodeFiles = ({ postgresVersion }: Layout): ReadonlyArray<OutputFile> => [
  ...copyPrograms(NODE_FILES).filter(({ path }) => !AWS_ONLY.test(path)),
  { path: "postgres-version.txt", text: `${postgresVersion}\n` }
]

export const isUnit = ({ path }: OutputFile): boolean => /\.(service|timer)$/.test(path)

export const within = (folder: string, files: ReadonlyArray<OutputFile>): ReadonlyArray<OutputFile> =>
  files.map((file) => ({ ...file, path: `${folder}/${file.path}` }))
