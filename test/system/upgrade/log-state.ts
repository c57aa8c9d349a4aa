/**
 * Two versions of Meridian must reach the same log state from the same entries, whichever version wrote them: their
 * checkpoints must be byte-identical. Otherwise, agents of a mixed-version cluster would show clients different
 * histories.
 *
 * The histories are random, and use everything that an entry of format level 1 can contain.
 */
import { strict as assert } from "node:assert"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { releasedModule } from "../../peers/released-meridian.ts"
import { stateOf, historyOf } from "../../unit/log/log-history.ts"
import { type SystemTest } from "../system-test.ts"

const histories = 40

interface Version {
  readonly historyOf: (seed: number, options?: Parameters<typeof historyOf>[1]) => { readonly rows: readonly LogRow[] }
  readonly checkpointOf: (rows: readonly LogRow[]) => readonly Uint8Array[]
}

/** This source is bundled in the tree of the first release, so it has the paths of that release. */
const released = `
import { encodeCheckpoint } from "#core/log/checkpoint.ts"
import { foldOf, historyOf } from "./test/unit/log/log-history.ts"
export { historyOf }
export const checkpointOf = (rows) => encodeCheckpoint(foldOf(rows))
`

export const logState: SystemTest = {
  name: "upgrade: two versions come to the same log state",
  needs: ["released-meridian", "meridian"],
  deadlineMs: 120_000,
  run: async (context) => {
    const first = await releasedModule<Version>(released)
    const now: Version = { historyOf, checkpointOf: (rows) => encodeCheckpoint(stateOf(rows)) }
    for (const [writer, { historyOf: write }] of Object.entries({ "the first release": first, today: now })) {
      let entries = 0
      for (let seed = 1; seed <= histories; seed++) {
        // Some histories span enough time that producers and segments expire from the state.
        const { rows } = write(seed, {
          stepMs: seed % 2 === 0 ? 5_000 : 3_600_000,
          isSteady: seed % 3 === 0,
          behindMs: seed % 5 === 0 ? 86_400_000 : 0
        })
        assert.deepEqual(now.checkpointOf(rows), first.checkpointOf(rows), `seed ${seed}, written by ${writer}`)
        entries += rows.length
      }
      context.say(`${entries} entries written by ${writer}: the same state`)
    }
  }
}
