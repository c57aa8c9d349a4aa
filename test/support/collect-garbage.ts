/**
 * Forces a garbage collection, including finalization, for memory measurements and leak tests. It needs no Node.js
 * flag.
 */
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"

setFlagsFromString("--expose-gc")
export const collectGarbage = runInNewContext("gc") as () => void
