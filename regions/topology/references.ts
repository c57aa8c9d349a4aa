/**
 * Replaces `${env:NAME}` and `${file:/path}` by their values, so that world-readable files need not contain secrets.
 *
 * The result is the text, or a problem that names the variable or file and says how to fix it. A problem never contains
 * a value, and nothing here is logged.
 *
 * - `resolveReferences` reads the files on every call. If it is called for each connection, it picks up rotated
 *   secrets.
 * - `readReferences` reads all values for a document, and `fillReferences` [pure] inserts them into individual texts.
 * - A file's trailing line break is not part of its value. Relative paths are resolved against `directory`.
 * - `withoutValues` removes the values from a message about a resolved text.
 * - In a URL ("url") the values are escaped, so a password may contain a slash. A URL that consists of a single
 *   reference is used unchanged.
 */
import { createReadStream } from "node:fs"
import { isAbsolute, join } from "node:path"
import { didYouMean } from "#core/config/problem.ts"
import { limits } from "#core/model/limits.ts"
import { fileText } from "./file-text.ts"

interface ReferencePlace {
  readonly directory: string
  /** Normally `process.env`. It is read on every call. */
  readonly environment: Readonly<Record<string, string | undefined>>
}

type Resolved = { readonly text: string } | { readonly problem: string }

/** The value of each reference. The key is the reference as it is written, such as `${env:NAME}`. */
export type ReferenceValues = ReadonlyMap<string, Resolved>

const REFERENCE = /\$\{(env|file):([^}]*)\}/g
/** Matches a reference in shell syntax, which is a mistake here. */
const BARE_NAME = /\$\{([A-Z_][A-Z0-9_]*)\}/

export const PLAIN_SECRET = 'is a secret in plain text: write "${env:NAME}" or "${file:/path}", and put the value there'

export const hasReferences = (text: string): boolean => /\$\{(env|file):/.test(text)

export const referencesIn = (text: string): ReadonlyArray<{ readonly kind: string; readonly name: string }> =>
  Array.from(text.matchAll(REFERENCE), ([, kind, name]) => ({ kind: kind!, name: name! }))

/**
 * Resolves the text of one field. The caller must name the field in messages, and needs a timeout because reading a
 * file may hang.
 */
export const resolveReferences = async (
  text: string,
  place: ReferencePlace,
  form: "text" | "url" = "text"
): Promise<Resolved> => fillReferences(text, await readReferences(text, place), form)

/** Reads the value of each reference in the text, or the reason why it has none. */
export const readReferences = async (text: string, place: ReferencePlace): Promise<ReferenceValues> => {
  const found = new Map([...text.matchAll(REFERENCE)].map(([written, kind, name]) => [written, { kind, name: name! }]))
  const values = [...found].map(async ([written, { kind, name }]): Promise<[string, Resolved]> => [
    written,
    kind === "env" ? variable(written, name, place) : await content(written, name, place)
  ])
  return new Map(await Promise.all(values))
}

export const fillReferences = (text: string, values: ReferenceValues, form: "text" | "url" = "text"): Resolved => {
  const problems = new Set<string>()
  const rest = text.replace(REFERENCE, "")
  const isWhole = rest === "" && text.match(REFERENCE)?.length === 1
  if (hasReferences(rest)) problems.add("has a reference without a closing brace: write ${env:NAME} or ${file:/path}")
  const [bare, name] = BARE_NAME.exec(rest) ?? []
  if (bare !== undefined) problems.add(`has ${bare}: write \${env:${name}} for the variable`)
  const filled = text.replace(REFERENCE, (written) => {
    const value = values.get(written) ?? {
      problem: `${written} contains an escape sequence: write the reference without escapes`
    }
    if ("problem" in value) {
      problems.add(value.problem)
      return ""
    }
    return form === "url" && !isWhole ? encodeURIComponent(value.text) : value.text
  })
  return problems.size === 0 ? { text: filled } : { problem: [...problems].join("; ") }
}

/**
 * Hides secrets in a message about a resolved text, by replacing each value with its reference. Messages truncate long
 * values, so the start of a value that is followed by "…" is replaced too.
 */
export const withoutValues = (message: string, text: string, values: ReferenceValues): string => {
  let hidden = message
  for (const [written] of text.matchAll(REFERENCE)) {
    const value = values.get(written)
    if (value === undefined || "problem" in value) continue
    for (const shown of [value.text, encodeURIComponent(value.text), JSON.stringify(value.text).slice(1, -1)]) {
      hidden = hidden.replaceAll(shown, written)
      for (let length = Math.min(shown.length, SHOWN_MAX); length >= CUT_MIN; length--) {
        hidden = hidden.replaceAll(`${shown.slice(0, length)}…`, `${written}…`)
      }
    }
  }
  return hidden
}

/** The longest part of a value that a message can contain. */
const SHOWN_MAX = 100
/** A prefix of a value that is shorter than this reveals nothing, so it is not replaced. */
const CUT_MIN = 3

const variable = (written: string, name: string, { environment }: ReferencePlace): Resolved => {
  const value = environment[name]
  if (value !== undefined && value !== "") return { text: value }
  if (name === "") return { problem: `${written} names no variable: write \${env:NAME}` }
  if (value === "") return { problem: `${written}: the variable is set, but empty: give it a value` }
  const hint = didYouMean(name, Object.keys(environment))
  return { problem: `${written}: there is no such variable${hint}: set it where this program is started` }
}

const content = async (written: string, path: string, { directory }: ReferencePlace): Promise<Resolved> => {
  if (path === "") return { problem: `${written} names no file: write \${file:/path}` }
  let bytes: Buffer
  try {
    bytes = await bytesOf(isAbsolute(path) ? path : join(directory, path))
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    return { problem: `${written} cannot be read (${code ?? "unknown error"}): ${FIXES[code ?? ""] ?? OTHER_FIX}` }
  }
  if (bytes.length > limits.secretBytesMax) {
    return {
      problem: `${written} has more than ${limits.secretBytesMax} bytes: give a file that holds the value alone`
    }
  }
  const read = fileText(bytes)
  if ("problem" in read) return { problem: `${written} ${read.problem}` }
  const text = read.text.replace(/[\r\n]+$/, "")
  return text === "" ? { problem: `${written} is empty: write the value into it` } : { text }
}

/** Concurrent calls share one read, because each read of a file that hangs blocks a thread. */
const readsUnderWay = new Map<string, Promise<Buffer>>()

const bytesOf = (file: string): Promise<Buffer> =>
  readsUnderWay.getOrInsertComputed(file, () => readBytes(file).finally(() => readsUnderWay.delete(file)))

/** Reads one byte more than the limit, to detect a file that is too long. */
const readBytes = async (file: string): Promise<Buffer> =>
  Buffer.concat(await createReadStream(file, { end: limits.secretBytesMax }).toArray())

const OTHER_FIX = "check the file and its disk"
const FIXES: Readonly<Record<string, string>> = {
  ENOENT: "create the file, or correct its path",
  EACCES: "let the user that runs this program read it",
  EISDIR: "it is a directory: name the file in it",
  ENOTDIR: "a part of the path is not a directory: correct it"
}
