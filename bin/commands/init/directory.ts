/** Reads and writes the directory of a deployment. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { Effect } from "effect"
import { type CommandFailed, invalid } from "../../process/command-failed.ts"
import {
  createFile,
  explainFileError,
  makeDirectories,
  readJsonFile,
  readTextFile,
  replaceFile
} from "../../process/files.ts"
import { jsonText } from "../shared/output.ts"
import { type Deployment, type Saved, TOPOLOGY_FILE } from "./deployment.ts"
import { Layout } from "./layout.ts"
import { SECRETS_FOLDER, type Secrets } from "./secrets.ts"
import { TARGET_NAMES } from "./target-names.ts"
import { type OutputFile } from "./output-files.ts"

export const CLIENT_FILE = "client.properties"
const LAYOUT_FILE = "layout.json"
const DEPLOYED_FILE = "deployed.json"
const MODES = { public: 0o644, secret: 0o600, executable: 0o755 }

const attempt = <A>(dir: string, call: () => A): Effect.Effect<A, CommandFailed> =>
  Effect.try({ try: call, catch: (error) => invalid(`--dir ${dir}: ${explainFileError(error)}`) })

const listFolder = (folder: string): ReadonlyArray<string> => (existsSync(folder) ? readdirSync(folder) : [])

const readLayout = (file: string): Effect.Effect<Layout, CommandFailed> => {
  const layout = readJsonFile(file, Layout)
  return layout === undefined ? invalid(`${file} is damaged or unreadable: restore it`) : Effect.succeed(layout)
}

/** Returns undefined for a new deployment, whose directory may have secrets of the user, such as a CA. */
export const readSaved = Effect.fnUntraced(function* (dir: string): Effect.fn.Return<Saved | undefined, CommandFailed> {
  const names = yield* attempt(dir, () => listFolder(dir))
  if (!names.includes(LAYOUT_FILE)) {
    const other = names.find((name) => [TOPOLOGY_FILE, CLIENT_FILE, ...TARGET_NAMES].includes(name))
    if (other === undefined) return undefined
    return yield* invalid(`--dir ${dir} has ${other}, but no ${LAYOUT_FILE} from meridian init: give another directory`)
  }
  const layout = yield* readLayout(join(dir, LAYOUT_FILE))
  const deployed = names.includes(DEPLOYED_FILE) ? yield* readLayout(join(dir, DEPLOYED_FILE)) : undefined
  const read = (name: string) => (names.includes(name) ? readTextFile(join(dir, name), "--dir") : Effect.undefined)
  return { layout, deployed, topologyText: yield* read(TOPOLOGY_FILE), clientText: yield* read(CLIENT_FILE) }
})

export const readSecrets = Effect.fnUntraced(function* (dir: string) {
  const folder = join(dir, SECRETS_FOLDER)
  const secrets = new Map<string, string>()
  for (const name of yield* attempt(dir, () => listFolder(folder))) {
    if (!name.startsWith(".")) secrets.set(name, yield* readTextFile(join(folder, name), "--dir"))
  }
  return secrets
})

/** Creates all new secrets or none, because the next run would keep a key whose certificate could not be written. */
const createSecrets = (folder: string, { added }: Secrets): void => {
  using undo = new DisposableStack()
  for (const [name, text] of added) {
    createFile(join(folder, name), text, MODES.secret)
    undo.defer(() => rmSync(join(folder, name)))
  }
  undo.move()
}

/** Replaces the target's folder. Each step can be repeated, so the next run completes one that was interrupted. */
export const writeDirectory = (
  dir: string,
  { layout, topologyText, clientText }: Deployment,
  secrets: Secrets,
  files: ReadonlyArray<OutputFile>
): Effect.Effect<void, CommandFailed> =>
  attempt(dir, () => {
    const write = ({ path, text, kind = "public" }: OutputFile): void => {
      const file = join(dir, path)
      makeDirectories(dirname(file))
      replaceFile(file, text, MODES[kind])
    }
    makeDirectories(dir)
    mkdirSync(join(dir, SECRETS_FOLDER), { recursive: true, mode: 0o700 })
    const ignored = readFileSync(join(dir, ".gitignore"), { encoding: "utf8", flag: "a+" }).split(/\r?\n/)
    for (const name of [SECRETS_FOLDER, CLIENT_FILE, layout.target])
      if (!ignored.includes(`/${name}`)) writeFileSync(join(dir, ".gitignore"), `\n/${name}\n`, { flag: "a" })
    createSecrets(join(dir, SECRETS_FOLDER), secrets)
    write({ path: TOPOLOGY_FILE, text: topologyText })
    write({ path: CLIENT_FILE, text: clientText, kind: "secret" })
    write({ path: LAYOUT_FILE, text: jsonText(layout) })
    rmSync(join(dir, layout.target), { recursive: true, force: true })
    for (const file of files) write({ ...file, path: join(layout.target, file.path) })
  })
