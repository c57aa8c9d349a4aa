/** An in-memory metadata database that a test can put back into an earlier state, as a restore from a backup does. */
import { Effect } from "effect"
import { makeDatabase } from "#backends/metadata/memory.ts"

type Maps = Record<string, Map<unknown, unknown>>

export const makeRestorableDatabase = Effect.map(makeDatabase, ({ store, contents }) => {
  let restores = 0
  return {
    store: { ...store, serverId: Effect.sync(() => String(restores)) },
    /** Takes a snapshot, and returns a function that restores it. */
    snapshot: (): (() => void) => {
      const maps = contents.flatMap((part) => Object.values(part as Maps))
      const before = structuredClone(maps)
      return () => {
        restores += 1
        for (const [index, saved] of structuredClone(before).entries()) {
          maps[index]!.clear()
          for (const [key, value] of saved) maps[index]!.set(key, value)
        }
      }
    }
  }
})
