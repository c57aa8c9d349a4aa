/**
 * Goal: a stopped drill never leaves a region down, and only input after a prompt confirms that prompt.
 * Method: real shell commands that record what they did, and an operator who types into a stream.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { PassThrough } from "node:stream"
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { promptOperator, openDeployment } from "../../../../../bin/commands/drill/deployment.ts"
import { drillLimits } from "../../../../../bin/commands/drill/limits.ts"
import { type DrillPlan } from "../../../../../bin/commands/drill/plan.ts"
import { Screen } from "../../../../../bin/commands/drill/screen.ts"
import { WantsJson } from "../../../../../bin/commands/shared/output.ts"
import { untilEffect } from "../../../../support/until.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"

const deploymentWith = (commands: { readonly cut: string; readonly restore: string }) =>
  openDeployment(
    { kind: "deployment", regions: [], config: undefined, commands },
    { region: "west" } as DrillPlan,
    new Screen(process.stdout)
  )

describe("the command that takes a region down", () => {
  it.effect("writes its output to standard error if standard output is reserved for JSON", () =>
    Effect.flatMap(deploymentWith({ cut: "[ /dev/fd/1 -ef /dev/fd/2 ]", restore: "true" }), ({ cut }) => cut).pipe(
      Effect.provideService(WantsJson, true)
    )
  )

  it.effect("ends before the region is restored, even if the drill is stopped meanwhile", () =>
    Effect.gen(function* () {
      const directory = temporaryDirectory()
      const [state, gate] = [join(directory, "state"), join(directory, "gate")]
      const cut = `while [ -d ${directory} ] && [ ! -e ${gate} ]; do sleep 0.01; done; echo away >> ${state}`
      const target = yield* deploymentWith({ cut, restore: `echo back >> ${state}` })
      const cutting = yield* Effect.forkChild(target.cut, { startImmediately: true })
      const stopping = yield* Effect.forkChild(Fiber.interrupt(cutting), { startImmediately: true })
      yield* TestClock.adjust(1_000)
      assert.isUndefined(stopping.pollUnsafe(), "the stop waits for the command")
      writeFileSync(gate, "")
      yield* Fiber.join(stopping)
      yield* target.restoreAfterAbort
      assert.strictEqual(readFileSync(state, "utf8"), "away\nback\n")
    }).pipe(Effect.scoped)
  )
})

it.effect("keeps the text of commands out of the report, because it may contain secrets", () =>
  Effect.gen(function* () {
    const target = yield* deploymentWith({ cut: "API_TOKEN=hunter2 true", restore: "API_TOKEN=hunter2 false" })
    assert.deepStrictEqual(yield* target.cut, ["whatever --cut-command takes down"])
    assert.strictEqual((yield* Effect.flip(target.restore)).message, "--restore-command failed with exit code 1")
  })
)

describe("an operator", () => {
  it.effect("answers a question only after it was put", () =>
    Effect.gen(function* () {
      const input = new PassThrough()
      const written: Array<string> = []
      input.write("\n\n")
      const asking = yield* Effect.forkChild(
        promptOperator({ write: (text) => void written.push(text) }, "Bring it back", input),
        { startImmediately: true }
      )
      yield* untilEffect("the early input is read", () => input.readableLength === 0)
      yield* TestClock.adjust(drillLimits.drillTypedMs)
      assert.match(written.join(""), /Bring it back, and press Enter/)
      assert.isUndefined(asking.pollUnsafe())
      input.write("\n")
      yield* Fiber.join(asking)
      const ended = yield* Effect.forkChild(promptOperator({ write: () => {} }, "Again", input), {
        startImmediately: true
      })
      input.end()
      yield* TestClock.adjust(drillLimits.drillTypedMs)
      assert.match((yield* Effect.flip(Fiber.join(ended))).message, /input was closed/)
    })
  )
})
