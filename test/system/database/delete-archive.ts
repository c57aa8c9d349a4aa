import { globSync, rmSync } from "node:fs"
import { join } from "node:path"
import { ARCHIVE_PREFIX } from "#replication/archive/layout.ts"
import { type Cluster } from "../harness.ts"

/** Leaves a stopped cluster with nothing but its backup and its segments. */
export const deleteArchive = ({ dir }: Pick<Cluster, "dir">): void => {
  for (const folder of globSync(`**/${ARCHIVE_PREFIX}`, { cwd: dir })) rmSync(join(dir, folder), { recursive: true })
}
