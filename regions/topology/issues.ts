/** Converts the issues that the topology's schema finds into problems of individual fields [pure]. */
import { type SchemaIssue } from "effect"
import { type Problem, didYouMean, quotesProblem, showValue } from "#core/config/problem.ts"

type Keys = ReadonlyArray<PropertyKey>

export interface FieldProblem extends Problem {
  readonly keys: Keys
  /** `unknown` means that the schema has no such field. */
  readonly kind: "unknown" | "missing" | "wrong"
}

export const pathOf = (keys: Keys): string =>
  keys.reduce<string>((path, key) => {
    if (typeof key === "number") return `${path}[${key}]`
    return path === "" ? String(key) : `${path}.${String(key)}`
  }, "")

/** Flattens the issue tree with an explicit stack. Each leaf is one problem. */
export const problemsOfIssue = (root: SchemaIssue.Issue, document: unknown): ReadonlyArray<FieldProblem> => {
  const problems: Array<FieldProblem> = []
  const waiting: Array<{ readonly issue: SchemaIssue.Issue; readonly keys: Keys; readonly expected?: string }> = [
    { issue: root, keys: [] }
  ]
  const add = (kind: FieldProblem["kind"], keys: Keys, message: string) =>
    problems.push({ kind, keys, path: pathOf(keys), message })
  for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
    const { issue, keys, expected } = next
    switch (issue._tag) {
      case "Pointer":
        waiting.push({ issue: issue.issue, keys: [...keys, ...issue.path] })
        break
      case "Composite":
        for (const inner of issue.issues.toReversed()) waiting.push({ issue: inner, keys })
        break
      case "Filter":
        waiting.push({ issue: issue.issue, keys, ...expectedOf(issue.filter) })
        break
      case "Encoding":
        waiting.push({ issue: issue.issue, keys })
        break
      case "MissingKey":
        add("missing", keys, String(issue.annotations?.["messageMissingKey"] ?? "is missing: add it"))
        break
      case "UnexpectedKey":
        add("unknown", keys, unexpectedKey(keys, issue.ast))
        break
      default: {
        const rule = expected ?? ("ast" in issue ? expectedOf(issue.ast).expected : undefined)
        const fix = rule ?? "something else"
        add(
          "wrong",
          keys,
          maybeSecret(keys) ? `has a wrong value: write ${fix}` : wrongValue(valueAt(document, keys), fix)
        )
      }
    }
  }
  return problems
}

/** YAML parses an all-digit password as a number, which is a type error. The message must not show its value. */
const maybeSecret = (keys: Keys): boolean =>
  (keys[0] === "security" && keys.at(-1) !== "mode") || keys.at(-2) === "credentials"

const wrongValue = (value: unknown, rule: string): string => {
  const inQuotes = typeof value === "string" ? quotesProblem(value) : undefined
  if (inQuotes !== undefined) return inQuotes
  const isBare = (typeof value === "number" || typeof value === "boolean") && rule.startsWith("a name")
  return `${showValue(value)} is not allowed here: write ${isBare ? `it in quotes ("${value}"), or ` : ""}${rule}`
}

const expectedOf = (annotated: { readonly annotations?: object | undefined }): { readonly expected?: string } => {
  const annotations = annotated.annotations as { readonly expected?: unknown } | undefined
  return typeof annotations?.expected === "string" ? { expected: annotations.expected } : {}
}

const unexpectedKey = (
  keys: Keys,
  ast: { readonly _tag: string; readonly propertySignatures?: ReadonlyArray<{ readonly name: PropertyKey }> }
): string => {
  const known = (ast.propertySignatures ?? []).map((property) => String(property.name))
  const hint = didYouMean(String(keys.at(-1)), known)
  return `no such field${hint === "" ? `: the valid names are ${known.join(", ")}` : hint}`
}

export const valueAt = (document: unknown, keys: Keys): unknown =>
  keys.reduce<unknown>(
    (value, key) =>
      typeof value === "object" && value !== null ? (value as Record<PropertyKey, unknown>)[key] : undefined,
    document
  )
