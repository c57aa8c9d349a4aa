/** Writes the stored cluster of format 6 again: `node test/goldens/format-6/write-cluster.ts`. */
import { FORMAT_6_COMMIT } from "../../peers/released-meridian.ts"
import { writeCluster } from "../format-4/writer.ts"
import { ADDITIONS } from "./history.ts"

await writeCluster(FORMAT_6_COMMIT, import.meta.dirname, ADDITIONS)
process.exit()
