/** Gives a test its own copy of a stored cluster. */
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { unpack } from "../../goldens/format-1/archive.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"

export const goldens = fileURLToPath(new URL("../../goldens", import.meta.url))

/** Unpacks an archive of test/goldens, and returns its directory. */
export const unpacked = async (archive: string): Promise<string> => {
  const dir = join(temporaryDirectory(), "cluster")
  mkdirSync(dir)
  await unpack(join(goldens, archive), dir)
  return dir
}
