/** Writes the stored cluster of format 5 again: `node test/goldens/format-5/write-cluster.ts`. */
import { FORMAT_5_COMMIT } from "../../peers/released-meridian.ts"
import { writeCluster } from "../format-4/writer.ts"
import { ADDITIONS } from "./history.ts"

await writeCluster(FORMAT_5_COMMIT, import.meta.dirname, ADDITIONS)
process.exit()
