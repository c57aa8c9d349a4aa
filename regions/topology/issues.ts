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

/** Flattens the issue tree. Each leaf is one problem. */
export const problemsOfIssue = (root: SchemaIssue.Issue, document: unknown): ReadonlyArray<FieldProblem> => {
  const flatten = (issue: SchemaIssue.Issue, keys: Keys, expected?: string): ReadonlyArray<FieldProblem> => {
    const leaf = (kind: FieldProblem["kind"], message: string) => [{ kind, keys, path: pathOf(keys), message }]
    switch (issue._tag) {
      case "Pointer":
        return flatten(issue.issue, [...keys, ...issue.path])
      case "Composite":
        return issue.issues.flatMap((inner) => flatten(inner, keys))
      case "Filter":
        return flatten(issue.issue, keys, expectedOf(issue.filter))
      case "Encoding":
        return flatten(issue.issue, keys)
      case "MissingKey":
        return leaf("missing", String(issue.annotations?.["messageMissingKey"] ?? "is missing: add it"))
      case "UnexpectedKey":
        return leaf("unknown", unexpectedKey(keys, issue.ast))
      default: {
        const fix = expected ?? ("ast" in issue ? expectedOf(issue.ast) : undefined) ?? "something else"
        const message = maybeSecret(keys) ? `has a wrong value: write ${fix}` : wrongValue(valueAt(document, keys), fix)
        return leaf("wrong", message)
      }
    }
  }
  return flatten(root, [])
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

const expectedOf = (annotated: { readonly annotations?: object | undefined }): string | undefined => {
  const annotations = annotated.annotations as { readonly expected?: unknown } | undefined
  return typeof annotations?.expected === "string" ? annotations.expected : undefined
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
