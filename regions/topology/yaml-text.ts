/**
 * Parses YAML 1.2, or JSON, which is a subset of it [pure]. Error messages include the line and column. They never quote
 * a value, which may be a password.
 *
 * A key is always its text. An unquoted value gets its type from `resolvePlain`, and tags are refused.
 */
import { type Document, type ErrorCode, isAlias, isMap, isScalar, LineCounter, parseDocument, visit } from "yaml"
import type { Node, Scalar, YAMLMap } from "yaml"
import { regionLimits } from "../limits.ts"

type YamlValue = { readonly value: unknown } | { readonly problem: string }

interface Mistake {
  readonly offset: number
  readonly reason: string
}

/** The library's own check of keys takes quadratic time, and does not name the key. */
const OPTIONS = { schema: "failsafe", merge: true, stringKeys: true, uniqueKeys: false, prettyErrors: false } as const

export const parseYaml = (written: string): YamlValue => {
  const text = written.replaceAll(/\r\n?/g, "\n")
  const problem = findMisleadingLine(text)
  if (problem !== undefined) return { problem }
  const lineCounter = new LineCounter()
  const document = parseDocument(text, { ...OPTIONS, lineCounter })
  const mistake = findSyntaxError(document, text) ?? resolveNodes(document)
  if (mistake !== undefined) {
    const { line, col } = lineCounter.linePos(mistake.offset)
    return { problem: `this is neither YAML nor JSON: line ${line}, column ${col}: ${mistake.reason}` }
  }
  const maxAliasCount = regionLimits.yamlAliasUsesMax
  try {
    return { value: document.toJS({ maxAliasCount }) }
  } catch (error) {
    if (!(error instanceof ReferenceError)) return { problem: "the value of << must be a mapping, or a list of them" }
    return { problem: `aliases repeat one value more than ${maxAliasCount} times: use fewer` }
  }
}

/** Finds the mistakes that YAML would read as something else, or report in another place. */
const findMisleadingLine = (text: string): string | undefined => {
  const fence = /^\s*(```|~~~)/.exec(text)
  if (fence !== null) {
    const line = fence[0].split("\n").length
    return `line ${line} is a Markdown code fence (${fence[1]}) that was copied with the text: remove it and the closing fence`
  }
  for (const [index, line] of text.split("\n").entries()) {
    if (/^\s*\/\//.test(line)) return `line ${index + 1}: // does not start a comment in YAML: write #`
    const plain = line.replaceAll(/"(?:[^"\\]|\\.)*"|'[^']*'/g, "").split(/(?:^|[ \t])#/)[0]!
    if (/^[^{$]*\{[^$]*\$\{(env|file):/.test(plain)) {
      return `line ${index + 1}: a reference between { and } needs quotes: write "\${env:NAME}"`
    }
    // YAML treats such a character as content, so it would silently become part of a name, a URL or a password.
    if (/[^\S \t\uFEFF]/.test(plain)) {
      return `line ${index + 1} has a no-break space or another Unicode space: write an ordinary space, or use quotes`
    }
  }
  return undefined
}

const TAGGED = "a value that starts with ! needs quotes"

/** These replace the library's messages that quote a value, or that address a programmer. */
const REASONS: Partial<Record<ErrorCode, string>> = {
  BAD_DQ_ESCAPE: "this is not an escape sequence: write \\\\ for a backslash, or use single quotes",
  BLOCK_AS_IMPLICIT_KEY:
    "a value with a colon and a space needs quotes, and the keys of a mapping need the same indentation",
  MULTIPLE_DOCS: "--- starts a second document: remove it",
  NON_STRING_KEY: "a key must be text",
  TAG_RESOLVE_FAILED: TAGGED
}

const findSyntaxError = ({ errors }: Document, text: string): Mistake | undefined => {
  // YAML reserves some first characters, such as @, but the library reads such a value as text.
  const error = errors.find(({ code }) => code !== "BAD_SCALAR_START")
  if (error === undefined) return undefined
  // The library reports an unclosed string at its end, which may be many lines below the mistake.
  const quote = /^Missing closing (.)quote/.exec(error.message)?.[1]
  const offset = quote === undefined ? error.pos[0] : text.lastIndexOf(quote, error.pos[0] - 1)
  // The library's other messages quote the text only after a colon.
  return { offset, reason: REASONS[error.code] ?? error.message.replace(/(?<=\w): .*/s, "") }
}

/** Gives the unquoted values their types, and returns the first node that is refused. */
const resolveNodes = (document: Document): Mistake | undefined => {
  const anchors = new Map<string, Node>()
  let mistake: Mistake | undefined
  visit(document, {
    Node: (role, node, ancestors) => {
      if (node.anchor !== undefined) anchors.set(node.anchor, node)
      if (node.tag !== undefined) mistake = mistakeAt(node, TAGGED)
      else if (isMap(node)) mistake = findWrongKey(node as YAMLMap<Scalar<string>>)
      else if (isAlias(node)) {
        // An alias inside its own anchor would make the value cyclic.
        if (ancestors.includes(anchors.get(node.source) ?? document)) {
          mistake = mistakeAt(node, "a value that starts with * needs quotes, unless it names an earlier anchor")
        }
      } else if (isScalar(node) && node.type === "PLAIN" && role !== "key") node.value = resolvePlain(node.source!)
      return mistake && visit.BREAK
    }
  })
  return mistake
}

const mistakeAt = (node: Node, reason: string): Mistake => ({ offset: node.range![0], reason })

const findWrongKey = ({ items }: YAMLMap<Scalar<string>>): Mistake | undefined => {
  const seen = new Set<string>()
  for (const { key, value } of items) {
    // YAML reads `{ a:b }` as the key "a:b" without a value.
    if (value === null) return mistakeAt(key, "a colon after a key needs a space behind it")
    if (seen.has(key.value)) return mistakeAt(key, `Duplicate key '${key.value}'`)
    seen.add(key.value)
  }
  return undefined
}

const NUMBER = /^([+-]?)(0x[\da-f]+|0o[0-7]+|(?:0|[1-9]\d*)(?:\.?\d*e[+-]?\d+)?|(?:0|[1-9]\d*)?\.\d+)$/i

/** Unlike in YAML 1.2, `1_000` is a number and `007` is a string. An integer that would be rounded stays a string too. */
const resolvePlain = (word: string): unknown => {
  if (/^(null|~|)$/i.test(word)) return null
  if (/^(true|false)$/i.test(word)) return word.toLowerCase() === "true"
  if (/^([+-]?\.inf|\.nan)$/i.test(word)) return Number(word.replace(/\.inf/i, "Infinity"))
  const [, sign, digits] = NUMBER.exec(word.replaceAll("_", "")) ?? []
  if (digits === undefined || (/^\d+$/.test(digits) && !Number.isSafeInteger(Number(digits)))) return word
  return sign === "-" ? -Number(digits) : Number(digits)
}
