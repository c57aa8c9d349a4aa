/**
 * Runs `meridian init` for three machines, and lets machines.ts deploy its systemd output. The program is packed here,
 * because the machines' network does not reach a registry.
 */
import { writeFileSync } from "node:fs"
import { machine } from "node:os"
import { join } from "node:path"
import { installProgram } from "../../peers/apache-kafka/installation.ts"
import { run } from "../../peers/child-process.ts"
import { installMinio, MINIO_KEYS } from "../../peers/object-stores/minio.ts"
import { installPatroniPackages } from "../../peers/postgres/patroni.ts"
import { postgresVersion } from "../../peers/postgres/postgres.ts"
import { hostOf, REGIONS } from "../outages/network.ts"
import { runInOwnNetwork } from "../outages/outages.ts"
import { type SystemTest } from "../system-test.ts"
import { BUCKET, bucketHostOf, deploymentIn, meridian } from "./operator.ts"

export const initOnMachines: SystemTest = {
  name: "init: its systemd output starts three machines, which survive the loss of a region",
  needs: ["network-namespaces", "patroni", "systemd-analyze", "kcat", "kafka", "meridian"],
  deadlineMs: 20 * 60_000,
  run: async (context) => {
    const { dir } = context
    await Promise.all([installPatroniPackages(), installMinio(), installProgram("NumberedProducer")])
    const layout = REGIONS.flatMap((region) => [
      `--machine=${region}=${hostOf(region).address}`,
      `--bucket=${region}=s3://${BUCKET}?region=us-east-1&endpoint=https://${bucketHostOf(region).address}:9000`
    ])
    const keys = { AWS_ACCESS_KEY_ID: MINIO_KEYS.accessKeyId, AWS_SECRET_ACCESS_KEY: MINIO_KEYS.secretAccessKey }
    writeFileSync(
      join(dir, "init.json"),
      await meridian(
        dir,
        ["init", ...layout, `--postgres-version=${postgresVersion()}`, "--bucket-credentials=env", "--json"],
        keys
      )
    )
    await run(join(deploymentIn(dir), "systemd/pack-program.sh"), [machine()], { deadlineMs: 300_000 })
    await runInOwnNetwork(context, "../init/machines.ts", dir, join(dir, "machines.log"))
  }
}
