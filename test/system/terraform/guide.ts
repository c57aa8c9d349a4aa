/** Checks the commands in docs/deployment.md that need a real account, as far as the modules' sources allow. */
import { strict as assert } from "node:assert"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { terraformSources } from "../../peers/terraform/terraform.ts"

const read = (path: string): string => readFileSync(join(terraformSources, path), "utf8")

export function checkGuide(): void {
  const guide = read("../docs/deployment.md")
  const beforeApply = guide.slice(0, guide.indexOf("\nterraform apply\n"))
  const quotaCodes = read("modules/meridian/quotas.tf").match(/L-[0-9A-F]{8}/g)!
  for (const step of [...quotaCodes, "create-service-linked-role", "--provenance=false", "Cluster Creator"]) {
    assert(beforeApply.includes(step), `the guide has ${step} before the first apply`)
  }

  const [, type, name] = /^resource "(cockroach_cluster)" "(\w+)"/m.exec(read("modules/cockroachdb/main.tf"))!
  for (const command of ["import", "untaint"]) {
    const line = `terraform ${command} 'module.meridian.module.cockroachdb[0].${type}.${name}'`
    assert(guide.includes(line), `the guide has ${line}`)
  }

  assert.match(guide, /^### Backups$/m)
  assert(guide.includes("](#backups)"), "the go-live list links to the backup advice")
}
