/**
 * Parses the URLs in the topology file, which locate the buckets and the metadata database [pure].
 *
 *     file:///abs/dir?fsync=true           a directory; `file:dir` is relative to the topology file
 *     s3://bucket/prefix, gs://…, az://…   a bucket in an object store (store-url.ts)
 *     sqlite:///abs/file.db                an SQLite file, with the same rules as file:
 *     postgres://user@host/database        a PostgreSQL or CockroachDB server (postgres-url.ts)
 *     memory:                              the memory of this process, for tests
 *
 * Unknown parameters are rejected, so that a misspelt `fsync` cannot silently weaken durability. Paths are
 * percent-decoded, so `%3F` is a question mark in a directory's name.
 */
import { isAbsolute, join } from "node:path"
import { Redacted } from "effect"
import { didYouMean, quotesProblem, showValue } from "#core/config/problem.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type BucketClass } from "#core/config/bucket-class.ts"
import { isPostgresUrl, parsePostgresUrl, POSTGRES_SCHEMES, type PostgresLocation } from "./postgres-url.ts"
import { fillReferences, hasReferences, type ReferenceValues, withoutValues } from "./references.ts"
import { bucketUrlExample, metadataUrlExample } from "./url-example.ts"
import { type StoreLocation } from "#core/ports/store-location.ts"
import { isStoreUrl, parseStoreUrl, STORE_SCHEMES } from "./store-url.ts"

export type BucketLocation =
  | { readonly kind: "file"; readonly directory: string; readonly fsync: boolean }
  | { readonly kind: "memory" }
  | StoreLocation

type DatabaseLocation =
  | { readonly kind: "sqlite"; readonly file: string; readonly fsync: boolean }
  | { readonly kind: "postgres"; readonly servers: ReadonlyArray<PostgresLocation> }
  | { readonly kind: "memory" }

/** The context for parsing the URLs of one topology file. */
export interface UrlPlace {
  readonly directory: string
  /**
   * Resolves the URL's references and parses the URL. Error messages hide the values of the references. Relative paths
   * are resolved against `directory`.
   */
  readonly read: <A extends object>(
    url: string,
    parse: (filled: string, directory: string) => OrProblem<A>
  ) => OrProblem<A>
  /** Returns the unresolved URL, or undefined if it has no references. */
  readonly written: (url: string) => WrittenUrl | undefined
}

export interface WrittenUrl {
  readonly url: Redacted.Redacted<string>
  /** The directory against which relative paths are resolved. */
  readonly directory: string
}

export const urlPlace = (directory: string, references: ReferenceValues): UrlPlace => ({
  directory,
  read: (url, parse) => {
    const filled = fillReferences(url, references, "url")
    if ("problem" in filled) return filled.problem
    const parsed = parse(filled.text, directory)
    return typeof parsed === "string" ? withoutValues(parsed, url, references) : parsed
  },
  written: (url) => (hasReferences(url) ? { url: Redacted.make(url), directory } : undefined)
})

/** Returns the location, or an error message. Relative paths are resolved against `directory`. */
export const parseBucketUrl = (url: string, directory: string): OrProblem<BucketLocation> => {
  if (isStoreUrl(url)) return parseStoreUrl(url)
  const example = bucketUrlExample(url) ?? "file:///absolute/directory?fsync=true or s3://bucket?region=us-east-1"
  const parts = splitUrl(url, ["file", "memory", ...STORE_SCHEMES], example)
  if (typeof parts === "string") return parts
  if (parts.scheme === "memory") return memoryLocation(url, parts)
  const location = pathLocation(url, parts, directory)
  return typeof location === "string" ? location : { kind: "file", directory: location.path, fsync: location.fsync }
}

export const parseMetadataUrl = (url: string, directory: string): OrProblem<DatabaseLocation> => {
  if (isPostgresUrl(url)) {
    const servers = parsePostgresUrl(url, directory)
    return typeof servers === "string" ? servers : { kind: "postgres", servers }
  }
  const example = metadataUrlExample(url) ?? "sqlite:///absolute/file.db?fsync=true"
  const parts = splitUrl(url, ["sqlite", "memory", ...POSTGRES_SCHEMES], example)
  if (typeof parts === "string") return parts
  if (parts.scheme === "memory") return memoryLocation(url, parts)
  const location = pathLocation(url, parts, directory)
  return typeof location === "string" ? location : { kind: "sqlite", file: location.path, fsync: location.fsync }
}

/** Builds a URL for a generated topology file. */
export const fileBucketUrl = (directory: string, fsync: "fsync" | "no-fsync"): string =>
  pathUrl("file", directory, fsync)

export const sqliteUrl = (file: string, fsync: "fsync" | "no-fsync"): string => pathUrl("sqlite", file, fsync)

interface UrlParts {
  readonly scheme: string
  readonly rest: string
  readonly parameters: ReadonlyArray<readonly [key: string, value: string]>
}

/** `new URL` is not suitable, because it does not support relative paths and silently corrects mistakes. */
const splitUrl = (url: string, schemes: ReadonlyArray<string>, example: string): OrProblem<UrlParts> => {
  const colon = url.indexOf(":")
  const scheme = url.slice(0, Math.max(0, colon)).toLowerCase()
  // Hide secrets from error messages: a query string may contain a signature, and a libpq keyword string may contain a
  // password.
  const withoutSecrets = url.replace(/(\?|password\s*=).*$/is, "$1…")
  const inQuotes = quotesProblem(withoutSecrets)
  if (inQuotes !== undefined) return inQuotes
  if (colon < 0 || !schemes.includes(scheme)) {
    const known = schemes.map((name) => `${name}:`).join(" or ")
    return `${showValue(withoutSecrets)} does not have a supported scheme (${known})${didYouMean(scheme, schemes)}: write for example ${example}`
  }
  const question = url.indexOf("?", colon)
  const rest = url.slice(colon + 1, question < 0 ? undefined : question)
  const parameters = question < 0 ? [] : [...new URLSearchParams(url.slice(question + 1))]
  return { scheme, rest, parameters }
}

const memoryLocation = (url: string, parts: UrlParts): OrProblem<{ readonly kind: "memory" }> =>
  parts.rest === "" && parts.parameters.length === 0
    ? { kind: "memory" }
    : `${showValue(url)} has a path or parameters, which memory: does not accept: write memory:`

const pathLocation = (
  url: string,
  parts: UrlParts,
  directory: string
): OrProblem<{ readonly path: string; readonly fsync: boolean }> => {
  let written: string
  try {
    written = decodeURIComponent(parts.rest)
  } catch {
    return `${showValue(url)} has a % that does not start an escape sequence: write %25 for a percent sign`
  }
  if (written.startsWith("//") && !written.startsWith("///")) {
    return `${showValue(url)} names a host: write three slashes (${parts.scheme}:///absolute/path) or none for a relative path`
  }
  const path = written.startsWith("///") ? written.slice(2) : written
  if (path === "" || path.includes("\0") || parts.rest.includes("#")) {
    return `${showValue(url)} has no usable path: write ${parts.scheme}:///absolute/path (%23 for a # in it)`
  }
  const fsync = fsyncParameter(parts.parameters)
  if (typeof fsync === "string") return `${showValue(url)} ${fsync}`
  return { path: isAbsolute(path) ? join(path) : join(directory, path), fsync }
}

/** `fsync` defaults to true, so that acknowledged records survive a power failure. */
const fsyncParameter = (parameters: UrlParts["parameters"]): OrProblem<boolean> => {
  let fsync: boolean | undefined
  for (const [key, value] of parameters) {
    if (key !== "fsync")
      return `has an unknown parameter ${showValue(key)}${didYouMean(key, ["fsync"])}: only fsync is known`
    if (value !== "true" && value !== "false") return `has fsync=${value}: write fsync=true or fsync=false`
    if (fsync !== undefined) return "has fsync twice: write it once"
    fsync = value === "true"
  }
  return fsync ?? true
}

const pathUrl = (scheme: string, path: string, fsync: "fsync" | "no-fsync"): string => {
  const escaped = path.split("/").map(encodeURIComponent).join("/")
  return `${scheme}:${isAbsolute(path) ? "//" : ""}${escaped}?fsync=${fsync === "fsync"}`
}

/** Derives a bucket's class from its location. core/config/bucket-class.ts defines what each class implies. */
export const bucketClassOf = ({ kind }: BucketLocation): BucketClass => {
  if (kind === "file" || kind === "memory") return "local"
  return kind === "s3-express" ? "express" : "regional"
}
