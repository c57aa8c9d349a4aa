/**
 * Shares the emulated latches between the agents of one machine, as numbers in a file. The file is not locked, so that a
 * frozen agent cannot block the others. A lost update only lets one call skip its wait.
 */
import { constants, openSync, readSync, writeSync } from "node:fs"
import { type LatchTimes } from "./latches.ts"

/** The file stays open until the process exits. */
export const openLatchFile = (path: string): LatchTimes => {
  const file = openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600)
  const size = Float64Array.BYTES_PER_ELEMENT
  return {
    get: (index) => {
      const value = new Float64Array(1)
      readSync(file, value, 0, size, index * size)
      return value[0]
    },
    set: (index, endMs) => void writeSync(file, Float64Array.of(endMs), 0, size, index * size)
  }
}
