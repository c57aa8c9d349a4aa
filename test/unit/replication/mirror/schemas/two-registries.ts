/** Runs passes between two fake registries behind the HTTP port, on the test clock. */
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { type Copied, copySchemas, type PassOptions } from "#replication/mirror/schemas/copy-pass.ts"
import { openClient, RegistryHttp } from "#replication/mirror/schemas/registry-client.ts"
import { makeRegistry } from "#replication/mirror/schemas/registry.ts"
import { type Side } from "#replication/mirror/schemas/schemas-section.ts"
import { connectFakes, FakeRegistry } from "../../../../fakes/schema-registry.ts"

export const setUp = () => {
  const [source, target] = [new FakeRegistry(), new FakeRegistry()]
  const open = (side: Side) =>
    Effect.map(openClient(side, { url: `http://${side}` }, "env:SCHEMA_REGISTRY@source+target"), makeRegistry)
  const copy = Effect.fnUntraced(
    function* (options: Partial<PassOptions> = {}) {
      const registries = { source: yield* open("source"), target: yield* open("target") }
      const fiber = yield* Effect.forkChild(
        copySchemas({ ...registries, exclude: [], accepted: [], isPromoted: false, ...options })
      )
      while (fiber.pollUnsafe() === undefined) yield* TestClock.adjust(1_000)
      return yield* Fiber.join(fiber)
    },
    Effect.provideService(RegistryHttp, connectFakes({ source, target }))
  )
  return { source, target, copy, problem: Effect.map(Effect.flip(copy()), ({ message }) => message) }
}

export const referenceTo = (subject: string, version: number) => ({ references: [{ name: subject, subject, version }] })

/** Returns the names of the differences that are not accepted. */
export const openOf = ({ differences }: Copied) =>
  differences.flatMap(({ name, isAccepted }) => (isAccepted ? [] : name))
