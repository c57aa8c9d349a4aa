/** Goal: a drill that cannot be done as it is asked for says so at once, with the flag and the fix. Method: flags as users may give them. */
import { assert, describe, it } from "@effect/vitest"
import type { DrillFlags } from "../../../../../bin/commands/drill/flags.ts"
import { parseRegions, planDrill } from "../../../../../bin/commands/drill/plan.ts"

const FLAGS: DrillFlags = {
  killRegion: "west",
  forMs: 60_000,
  how: undefined,
  dir: undefined,
  bootstrapServer: undefined,
  config: undefined,
  allow: false,
  cutCommand: undefined,
  restoreCommand: undefined,
  rate: 30,
  reports: "reports"
}
const SCRIPT = { canPrompt: false }
const DEPLOYMENT = { bootstrapServer: "west=a:1,east=b:2", allow: true, cutCommand: "cut", restoreCommand: "mend" }

/** What is wrong; empty: nothing. */
const problemOf = (parsed: unknown): string => (typeof parsed === "string" ? parsed : "")

describe("the plan of a drill", () => {
  it("is a playground of its own without further flags, or the one of a directory", () => {
    assert.deepStrictEqual(planDrill({ ...FLAGS, killRegion: "us-west-2" }, SCRIPT), {
      region: "us-west-2",
      forMs: 60_000,
      rate: 30,
      reports: "reports",
      target: { kind: "temporary playground", how: "kill", ports: { portBase: undefined, httpPortBase: undefined } }
    })
    const found = planDrill({ ...FLAGS, dir: "there", how: "freeze" }, SCRIPT)
    assert.deepStrictEqual(typeof found === "string" ? found : found.target, {
      kind: "playground",
      how: "freeze",
      dir: "there"
    })
  })

  it("passes the ports to a temporary playground", () => {
    const plan = planDrill({ ...FLAGS, killRegion: "us-west-2", portBase: 7_000 }, SCRIPT)
    assert.nestedPropertyVal(plan, "target.ports.portBase", 7_000)
  })

  it("is a deployment where its agents are named and it is allowed", () => {
    const found = planDrill({ ...FLAGS, ...DEPLOYMENT }, SCRIPT)
    assert.deepStrictEqual(typeof found === "string" ? found : found.target, {
      kind: "deployment",
      regions: [
        { name: "west", bootstrap: [{ host: "a", port: 1 }] },
        { name: "east", bootstrap: [{ host: "b", port: 2 }] }
      ],
      config: undefined,
      commands: { cut: "cut", restore: "mend" }
    })
  })

  const refused: ReadonlyArray<readonly [Partial<DrillFlags>, RegExp]> = [
    [{}, /^--kill-region west: unknown region; the temporary playground has us-east-1, us-west-2, eu-west-1$/],
    [{ config: "topology.yaml" }, /^--config applies only to a deployment: .*--bootstrap-server/],
    [{ dir: "there", portBase: 7_000 }, /^--port-base and --http-port-base apply only to a temporary playground/],
    [{ ...DEPLOYMENT, httpPortBase: 7_000 }, /^--port-base and --http-port-base apply only/],
    [{ cutCommand: "cut" }, /^--cut-command applies only to a deployment/],
    [{ ...DEPLOYMENT, allow: false }, /^--allow is missing: .* a whole region is taken down/],
    [{ ...DEPLOYMENT, dir: "there" }, /^--dir selects a playground/],
    [{ ...DEPLOYMENT, how: "kill" }, /^--how applies only to a playground/],
    [{ ...DEPLOYMENT, restoreCommand: undefined }, /^--restore-command is missing/],
    [{ ...DEPLOYMENT, cutCommand: undefined }, /^--cut-command is missing/],
    [
      { ...DEPLOYMENT, cutCommand: undefined, restoreCommand: undefined },
      /^the drill cannot prompt you .*--cut-command/
    ],
    [
      { ...DEPLOYMENT, killRegion: "north" },
      /^--kill-region north: unknown region; --bootstrap-server lists west, east$/
    ],
    [{ ...DEPLOYMENT, bootstrapServer: "west=a:1" }, /^--bootstrap-server lists only one region/]
  ]
  it.each(refused)("is refused for %o", (flags, why) => {
    assert.match(problemOf(planDrill({ ...FLAGS, ...flags }, SCRIPT)), why)
  })

  it("asks the operator in a terminal", () => {
    const { bootstrapServer, allow } = DEPLOYMENT
    assert.typeOf(planDrill({ ...FLAGS, bootstrapServer, allow }, { ...SCRIPT, canPrompt: true }), "object")
  })
})

it("a region may have several addresses, also of IPv6", () => {
  assert.deepStrictEqual(parseRegions("a=one:1, b=[::1]:2,a=two:65535"), [
    {
      name: "a",
      bootstrap: [
        { host: "one", port: 1 },
        { host: "two", port: 65_535 }
      ]
    },
    { name: "b", bootstrap: [{ host: "::1", port: 2 }] }
  ])
  for (const text of ["", "a", "a=b", "a=b:0", "a=b:65536", "=b:1", "a=b:1,", "a=::1:2"]) {
    assert.match(problemOf(parseRegions(text)), /is not a region with an address/, text)
  }
})
