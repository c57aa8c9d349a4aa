/**
 * Goal: a drill for one application passes only for what the agents have observed, and its flags and text are safe.
 * Method: the verdict and its text for given observations of two agents.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "vitest"
import { FAILOVER_SETTINGS } from "#reports/clients/failover-settings.ts"
import { findFlagProblem, verdictText } from "../../../../../bin/commands/drill/application/application.ts"
import { judge, obstaclesOf } from "../../../../../bin/commands/drill/application/verdict.ts"
import { drillLimits, REPORTS } from "../../../../../bin/commands/drill/limits.ts"
import { repository } from "../../../../support/repository.ts"

const FOR_MS = 60_000
const USED = { before: "steady", heldAtMs: 200 }
const servedFrom = (firstServedAtMs: number) => ({ firstServedAtMs, lastServedAtMs: FOR_MS })

const surveyOf = (east: ReadonlyArray<object>, west: ReadonlyArray<object> = [], part: object = {}) =>
  ({
    missing: [],
    responses: Object.entries({ east, west }).map(([region, rows]) => ({
      agent: { name: `${region}-1`, region },
      result: {
        state: "running",
        isComplete: true,
        pinnedTopics: [],
        observations: rows.map((row) => ({
          clientId: "app",
          host: "h",
          activity: "produce",
          library: "java",
          region,
          ...row
        })),
        ...part
      }
    }))
  }) as never as Parameters<typeof judge>[0]

const judged = (...survey: Parameters<typeof surveyOf>) => judge(surveyOf(...survey), FOR_MS, [])

it("passes an application that moved, with its longest pause, and advises only after a long one", () => {
  const quick = judged([USED], [servedFrom(4_200), { clientId: "of the west", ...servedFrom(0) }])
  assert.deepInclude(quick, { verdict: "passed", pauseMs: 4_000, advice: [] })
  assert.lengthOf(quick.clients, 1)
  const slow = judged(
    [USED, { ...USED, activity: "fetch" }],
    [servedFrom(4_200), { activity: "fetch", ...servedFrom(31_200) }]
  )
  assert.deepInclude(slow, { verdict: "passed", pauseMs: 31_000 })
  assert.match(slow.advice.join(), /^java: set request.timeout.ms=3000/)
  assert.notInclude(slow.advice.join(), "bootstrap.servers")
})

it.each<[string, string, ...Parameters<typeof surveyOf>]>([
  ["failed", "did not move", [USED], []],
  ["failed", "did not move", [USED, { ...USED, host: "second" }], [servedFrom(4_000)]],
  ["failed", "did not move", [USED, { activity: "group", heldAtMs: 900 }], [servedFrom(4_000)]],
  ["failed", "did not move", [{ activity: "connect", heldAtMs: 900 }], []],
  ["failed", "then stopped", [USED], [{ firstServedAtMs: 4_000, lastServedAtMs: 9_000 }]],
  ["failed", "pinned topics eu", [USED], [servedFrom(4_000)], { pinnedTopics: ["eu"] }],
  ["inconclusive", "no selected client", [], [servedFrom(0)]],
  ["inconclusive", "too little", [{ before: "occasional" }], []],
  ["inconclusive", "too little", [{ heldAtMs: FOR_MS - 1_000 }], []],
  ["inconclusive", "too little", [{ before: "occasional" }], [servedFrom(400)]],
  ["inconclusive", "too many clients", [USED], [servedFrom(4_000)], { isComplete: false }]
])("is %s: %s (%#)", (verdict, problem, ...survey) => {
  const result = judged(...survey)
  assert.deepInclude(result, { verdict, pauseMs: null })
  assert.include(result.problems.join(), problem)
  assert.notInclude(verdictText(result), "PASSED")
})

it("does not blame a client if the drill was shorter than a normal failover", () =>
  assert.strictEqual(judge(surveyOf([USED]), 2_000, []).verdict, "inconclusive"))

it("names the bootstrap list if the client has reached no other region", () =>
  assert.include(judged([USED]).advice.join(), "bootstrap.servers"))

it("is inconclusive if an agent has dropped out, has lost the lease or runs another drill", () => {
  const survey = surveyOf([USED], [servedFrom(4_000)])
  assert.isEmpty(obstaclesOf(survey, ["east-1", "west-1"]))
  const obstacles = obstaclesOf({ ...survey, missing: [{ agent: "old", why: "it is older" }] }, ["old", "gone"])
  assert.deepStrictEqual(obstacles, [
    "agent old does not take part: it is older",
    "agent gone does not take part: it has left the cluster"
  ])
  assert.strictEqual(judge(survey, FOR_MS, obstacles).verdict, "inconclusive")
  for (const state of ["other", "lapsed"]) assert.lengthOf(obstaclesOf(surveyOf([], [], { state }), []), 1)
})

it("prints no control character that a client has chosen", () => {
  const text = verdictText(judged([{ ...USED, clientId: "a\u001b[2J\nPASSED\u202e", library: "\u009b1m\r" }]))
  assert.notMatch(text.replaceAll("\n", ""), /\p{C}/u)
  assert.notMatch(text, /^PASSED/m)
})

it.each([
  [{}, undefined],
  [{ allow: false, dryRun: true }, undefined],
  [{ allow: false }, "--allow is missing"],
  [{ clientId: undefined, dryRun: true }, "--dry-run needs"],
  [{ cutCommand: "./cut.sh" }, "--cut-command does not apply"],
  [{ reports: "out" }, "--reports does not apply"],
  [{ clientId: "*?" }, "--client-id: the pattern"],
  [{ principal: "app" }, "write User:app"],
  [{ forMs: 901_000 }, "at most 15m"]
])("checks the flags %j", (changes, expected) => {
  const flags = { clientId: "app", allow: true, forMs: 900_000, rate: drillLimits.drillRate, reports: REPORTS }
  const problem = findFlagProblem({ ...flags, ...changes } as never)
  if (expected === undefined) assert.isUndefined(problem)
  else assert.include(problem, expected)
})

it("advises only settings that the manual recommends", () => {
  const page = readFileSync(join(repository, "docs/clients.md"), "utf8")
  for (const advice of FAILOVER_SETTINGS.values())
    for (const [setting, name] of advice.matchAll(/([\w.]+)=[\w.]+/g))
      assert.include(page, /^[a-z]/.test(name!) ? setting : `\`${name}\``)
})
