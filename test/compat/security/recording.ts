/** Stores Apache Kafka's responses to the matrix in a file, and compares other responses with them. */
import { readFileSync, writeFileSync } from "node:fs"
import { type Allowed } from "../differential/allowed.ts"
import { differencesOf, show } from "../differential/differences.ts"

/** Responses, keyed by `API, request | caller | version`. */
export type Answers = ReadonlyMap<string, unknown>

/** Both clusters start with these settings. Sessions then have a lifetime, but it is longer than any run. */
export const MATRIX_SETTINGS = { "connections.max.reauth.ms": "3600000" }

const FILE = new URL("../../goldens/security/kafka-answers.json", import.meta.url)
const SEPARATOR = " | "

/** Writes one line for all versions of a cell that have the same response. */
export function writeRecording(answers: Answers): void {
  const alike = Map.groupBy(answers, ([label, answer]) => split(label).cell + textOf(answer))
  const lines = [...alike.values()].map((same) => {
    const [label, answer] = same[0]!
    const versions = same.map(([each]) => split(each).versions).join(" ")
    return `${JSON.stringify(split(label).cell + versions)}: ${textOf(answer)}`
  })
  writeFileSync(FILE, `{\n${lines.join(",\n")}\n}\n`)
}

export function readRecording(): Answers {
  const lines = Object.entries(JSON.parse(readFileSync(FILE, "utf8")) as Record<string, unknown>)
  return new Map(
    lines.flatMap(([label, answer]) => {
      const { cell, versions } = split(label)
      return versions.split(" ").map((version) => [cell + version, answer] as const)
    })
  )
}

/** Returns a line for each difference that is not allowed, and for each allowed difference that does not occur. */
export function mismatches(expected: Answers, actual: Answers, allowed: ReadonlyArray<Allowed>): ReadonlyArray<string> {
  const unused = new Set(allowed)
  const found = new Map<string, string[]>()
  for (const label of new Set([...expected.keys(), ...actual.keys()])) {
    const [theirs, ours] = [expected, actual].map((answers): unknown =>
      JSON.parse(textOf(answers.get(label) ?? "not asked"))
    )
    for (const { path, their, our } of differencesOf(theirs, ours)) {
      const gap = allowed.find(({ where, when }) => where.test(label + path) && when?.(their, our) !== false)
      const { cell, versions } = split(label)
      const line = `${cell}${path}: Kafka ${show(their)}, here ${show(our)}`
      if (gap === undefined) found.set(line, [...(found.get(line) ?? []), versions])
      else unused.delete(gap)
    }
  }
  return [
    ...[...found].map(([line, versions]) => `${line} (${versions.join(" ")})`),
    ...[...unused].map(({ reason }) => `allowed, and no longer met: ${reason}`)
  ]
}

function split(label: string): { readonly cell: string; readonly versions: string } {
  const at = label.lastIndexOf(SEPARATOR) + SEPARATOR.length
  return { cell: label.slice(0, at), versions: label.slice(at) }
}

/**
 * Serializes a response without the parts that vary between runs: record timestamps, and the request dump in some of
 * Kafka's error messages.
 */
const textOf = (answer: unknown): string =>
  JSON.stringify(answer, (key, value: unknown) => {
    if (key === "baseTimestamp" || key === "maxTimestamp" || (key === "throttleTimeMs" && value === 0)) return undefined
    return typeof value === "string" ? value.replace(/Request\(processor=.*\)/s, "…") : value
  })
