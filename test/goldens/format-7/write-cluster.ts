/** Writes the stored cluster of format 7 again: `node test/goldens/format-7/write-cluster.ts`. */
import { FORMAT_7_COMMIT } from "../../peers/released-meridian.ts"
import { writeCluster } from "../format-4/writer.ts"
import { ADDITIONS } from "./history.ts"

await writeCluster(FORMAT_7_COMMIT, import.meta.dirname, ADDITIONS)
process.exit()
