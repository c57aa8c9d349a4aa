/** The inputs of the Terraform modules and the Helm chart in a source tree. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { parse } from "yaml"
import { type Offered } from "./offered.ts"

/** The modules that users call. `agents` and `network` are parts of `meridian`. */
const MODULES = ["meridian", "meridian-postgres", "cockroachdb", "bucket-aws", "bucket-azure", "bucket-gcp"]

export const deploymentInputs = (root: string): Offered => {
  const read = (path: string): string => readFileSync(join(root, "terraform", path), "utf8")
  const variablesOf = (module: string): ReadonlyArray<string> =>
    Array.from(read(`modules/${module}/variables.tf`).matchAll(/^variable "(\w+)"/gm), ([, name]) => name!)
  return {
    ...Object.fromEntries(MODULES.map((module) => [`Terraform module ${module}`, variablesOf(module)])),
    "Helm values": pathsIn(parse(read("chart/values.yaml")))
  }
}

const pathsIn = (value: unknown): ReadonlyArray<string> =>
  typeof value !== "object" || value === null || Array.isArray(value)
    ? []
    : Object.entries(value).flatMap(([key, inner]) => [key, ...pathsIn(inner).map((path) => `${key}.${path}`)])
