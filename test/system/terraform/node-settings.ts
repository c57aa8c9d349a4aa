/** Checks that Terraform and TypeScript render the same configuration of the database nodes. */
import { strict as assert } from "node:assert"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { parse } from "yaml"
import { renderNodeSettings } from "../../../bin/commands/init/database.ts"
import { installTerraform, prepareTerraform } from "../../peers/terraform/terraform.ts"
import { type SystemTest } from "../system-test.ts"

const MODULE = "modules/postgres-config"
const REGIONS = ["eu-west-1", "us-east-1", "us-west-2"]
const addresses = ["10.1.0.9", "10.2.0.9", "10.3.0.9"] as const
const founder = "us-east-1"

export const terraformNodeSettings: SystemTest = {
  name: "terraform: the database nodes get the settings that TypeScript renders",
  needs: ["micromamba"],
  deadlineMs: 300_000,
  run: async ({ dir }) => {
    const terraform = prepareTerraform(await installTerraform(), dir)
    const nodes = REGIONS.map((region, index) => [region, { address: addresses[index], secret_id: "", log_group: "" }])
    const inputs = { name: "orders", nodes: Object.fromEntries(nodes), founder, disk_gib: 20 }
    writeFileSync(join(terraform.root, MODULE, "terraform.tfvars.json"), JSON.stringify(inputs))
    await terraform.run(MODULE, ["init"])
    await terraform.run(MODULE, ["apply", "-auto-approve"])
    const layoutFile = join(terraform.root, MODULE, "settings/layout.yaml")
    const layout = parse(readFileSync(layoutFile, "utf8"))
    const version = layout.postgres_version
    writeFileSync(layoutFile, JSON.stringify({ ...layout, postgres_version: version + 1 }))
    await terraform.run(MODULE, ["apply", "-auto-approve"])
    const scripts = JSON.parse((await terraform.run(MODULE, ["output", "-json", "start_scripts"])).stdout.toString())
    for (const [index, region] of REGIONS.entries()) {
      const written = (path: string) =>
        parse(scripts[region].split(`write ${path} << 'END_OF_FILE'`)[1].split("END_OF_FILE")[0])
      const values = { cluster: "orders", region, address: addresses[index]!, wal_mib: 5120 }
      const { etcd, bootstrap, patroni } = renderNodeSettings(values)
      assert.equal(written("/opt/meridian/postgres-version.txt"), version, "the state keeps PostgreSQL's version")
      assert.deepEqual(written("/etc/meridian/node.json").etcd_flags, etcd)
      assert.deepEqual(written("/etc/meridian/patroni/10-cluster.yml"), {
        ...patroni,
        ...(region === founder && { bootstrap })
      })
    }
  }
}
