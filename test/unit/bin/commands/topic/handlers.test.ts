/**
 * Goal: `meridian topic describe` never reports a topic as available if the status does not cover it.
 * Method: the command's handler on a log in memory, with a cached status that lists one of two topics.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { buildVacancyChange } from "#core/log/features/ownership/reserved-names.ts"
import { AgentStatus } from "#reports/status/agent-status.ts"
import { topicHandlers } from "../../../../../bin/commands/topic/handlers.ts"
import { descriptionText } from "../../../../../bin/commands/topic/topic.ts"
import { runCommand } from "../../../../support/cluster-commands.ts"
import { createTopicOf } from "../../../log/log-builders.ts"
import { agentOf, inTime, makeWorld, setClock } from "../../../log/log-harness.ts"

it.effect("the state of an unlisted topic is unknown if the topic is internal, or newer than the status", () =>
  Effect.gen(function* () {
    yield* setClock
    const { log } = yield* inTime(agentOf(yield* makeWorld))
    const cluster = Effect.succeed({ topics: { total: 2, shown: [{ name: "listed", state: "available" }] } })
    const handlers = yield* topicHandlers.pipe(
      Effect.provideService(CommitLog, log),
      Effect.provideService(AgentStatus, { cluster } as never)
    )
    const states = { listed: "available", __consumer_offsets: null, unlisted: "available", newer: null }
    for (const [index, [name, state]] of Object.entries(states).entries()) {
      yield* inTime(log.submit(createTopicOf(name, index + 1)))
      assert.include(yield* inTime(runCommand(handlers, "topic", { action: "describe", name })), { name, state })
    }
  })
)

it.effect("the release of 200 names takes one round of commands", () =>
  Effect.gen(function* () {
    yield* setClock
    const { log } = yield* inTime(agentOf(yield* makeWorld))
    const optOuts = Array.from({ length: 200 }, (_, index) => `old-${index}`).map((name) =>
      buildVacancyChange(log.state, name, { kind: "free", name, inline: "false" })
    )
    yield* inTime(Effect.forEach(optOuts, log.submit, { concurrency: "unbounded" }))
    const sentAtSeqs = new Set<number>()
    const submit = (command) =>
      Effect.suspend(() => (sentAtSeqs.add(log.state.seq), Effect.delay(log.submit(command), 80)))
    const handlers = yield* topicHandlers.pipe(
      Effect.provideService(CommitLog, { ...log, submit }),
      Effect.provideService(AgentStatus, {} as never)
    )
    const release = runCommand(handlers, "topic", { action: "release", pattern: "old-*", isDryRun: false })
    assert.include(yield* inTime(release), { matched: 200 })
    assert.strictEqual(sentAtSeqs.size, 1)
  })
)

it("the description of an unavailable topic refers to the status for the reason", () => {
  const topic = { name: "t", topicId: "1", placement: "local:far", bytes: 0, state: "unavailable", move: null }
  assert.include(descriptionText(topic as never, []), "unavailable: see `meridian status`")
})
