/**
 * Goal: the ownership of a topic has exactly the documented transitions, and is stored as released agents store it.
 * Method: every event is applied to every state, and each state is compared with the literal configs of version 0.3.0.
 */
import { globSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "vitest"
import { decodeOwnership, withOwnership } from "#core/model/mirror-config.ts"
import { LOCAL, newLink, transition } from "#core/model/ownership.ts"

const link = newLink({ mirror: "old" })
const hold = { id: "first", untilMs: 9 }
const MIRRORED = { "meridian.mirror": "old" }
const HELD = { "meridian.mirror.hold": "9 first" }
const STATES = [
  [{ kind: "mirrored", link }, MIRRORED],
  [
    { kind: "promoting", link, hold },
    { ...MIRRORED, ...HELD }
  ],
  [
    { kind: "sealed", link, hold, isDrained: true },
    { ...MIRRORED, ...HELD, "meridian.mirror.sealed": "drained" }
  ],
  [
    { kind: "sealed", link, hold: undefined, isDrained: false },
    { ...MIRRORED, "meridian.mirror.sealed": "true" }
  ],
  [LOCAL, {}],
  [{ kind: "returning", hold }, HELD],
  [{ kind: "unconfirmed", mirror: "old" }, { "meridian.mirror.hold": "Infinity recovered/old" }],
  [
    {
      kind: "mirrored",
      link: {
        mirror: "old",
        sourceTopic: "there",
        sourceTopicId: "id",
        createdAtMs: 100,
        startOffsets: [0, 36],
        term: 12,
        termStarts: [0, 0],
        shifts: [0, -10],
        diverged: [0],
        unverifiedEnds: [35],
        isTransactional: true,
        drainingUntilMs: 200,
        fence: "first"
      }
    },
    {
      ...MIRRORED,
      "meridian.mirror.source.name": "there",
      "meridian.mirror.source.id": "id",
      "meridian.mirror.created": "100",
      "meridian.mirror.start": "0,10",
      "meridian.mirror.term": "12",
      "meridian.mirror.resumed": "0,0",
      "meridian.mirror.shift": "0,-a",
      "meridian.mirror.diverged": "0",
      "meridian.mirror.unverified": "z",
      "meridian.mirror.transactional": "true",
      "meridian.mirror.draining.until": "200",
      "meridian.mirror.lifted": "first"
    }
  ]
] as const

const configsOf = (values: object) => new Map(Object.entries({ "retention.ms": "1", ...values }))

describe("the stored ownership", () => {
  it("has the released configs, whatever the previous state was", () => {
    for (const [state, stored] of STATES) {
      assert.deepEqual(decodeOwnership(configsOf(stored)), state)
      for (const [, previous] of STATES) assert.deepEqual(withOwnership(configsOf(previous), state), configsOf(stored))
    }
  })

  it("omits offsets that are all zero, because released agents take the config's presence as a mark", () => {
    const verified = { kind: "mirrored", link: { ...link, unverifiedEnds: [0, 0] } } as const
    assert.deepEqual(withOwnership(configsOf({}), verified), configsOf(MIRRORED))
  })

  it("keeps a later version's mirror config until the promotion", () => {
    const configs = configsOf({ ...MIRRORED, "meridian.mirror.later": "1" })
    assert.deepEqual(withOwnership(configs, decodeOwnership(configs)), configs)
    assert.deepEqual(withOwnership(configs, LOCAL), configsOf({}))
  })

  it("is read and written only by its codec", () => {
    const cwd = join(import.meta.dirname, "../../../../..")
    const users = globSync("{core,regions,replication,reports,bin}/**/*.ts", { cwd }).filter((file) =>
      /\bMIRROR_(\w+_)?CONFIG\b/.test(readFileSync(join(cwd, file), "latin1"))
    )
    assert.deepEqual(users, ["core/model/mirror-config.ts"])
  })
})

describe("the transitions", () => {
  it.each([
    [
      { kind: "note", notes: {} },
      { mirrored: "mirrored", promoting: "promoting", sealed: "sealed" }
    ],
    [
      { kind: "hold", hold },
      { mirrored: "promoting", local: "returning" }
    ],
    [{ kind: "lift" }, { promoting: "mirrored", returning: "local" }],
    [{ kind: "seal", isDrained: true }, { promoting: "sealed" }],
    [
      { kind: "seal", isDrained: false },
      { mirrored: "sealed", promoting: "sealed" }
    ],
    [{ kind: "release" }, { sealed: "local" }],
    [{ kind: "roll-back", link }, { returning: "mirrored" }],
    [{ kind: "confirm" }, { unconfirmed: "local" }]
  ])("allow $kind only in its own states", (event, expected) => {
    for (const [state] of STATES) assert.strictEqual(transition(state, event)?.kind, expected[state.kind], state.kind)
  })

  it("never return a mirror topic to its state before a hold", () => {
    const before = { kind: "mirrored", link } as const
    assert.notDeepEqual(transition(transition(before, { kind: "hold", hold }), { kind: "lift" }), before)
  })
})
