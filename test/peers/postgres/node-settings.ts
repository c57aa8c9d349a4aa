/** Renders the settings of a database node without Terraform, from the files that Terraform reads. */
import { strict as assert } from "node:assert"
import { readFileSync } from "node:fs"
import { parse } from "yaml"
import { packageRoot } from "../../../bin/version.ts"

/** node.yaml describes these names. */
export interface NodeValues {
  readonly cluster: string
  readonly region: string
  readonly address: string
  readonly wal_mib: number
}

export type NodeSettings = Readonly<Record<"etcd" | "bootstrap" | "patroni", Record<string, any>>>

const read = (name: string): string =>
  readFileSync(new URL(`terraform/modules/postgres-config/settings/${name}`, packageRoot), "utf8")

export function renderNodeSettings(node: NodeValues): NodeSettings {
  const values = { ...parse(read("layout.yaml")), ...node }
  const text = read("node.yaml").replaceAll(/\$\{(.*?)\}/g, (placeholder, path: string) => {
    const value = path.split(".").reduce((parent, name) => parent?.[name], values)
    assert(value !== undefined, `${placeholder} in node.yaml is not the name of a value`)
    return String(value)
  })
  return parse(text)
}
