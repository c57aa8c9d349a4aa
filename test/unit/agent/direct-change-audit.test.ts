/** Goal: the audit log attributes to `meridian users --config` only the changes that this command made. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { auditDirectChanges } from "#core/security/requests/direct-change-audit.ts"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { type AppliedEntry } from "#core/log/state/log-state.ts"
import { credentialKeyOf, DIRECT_CHANGE_KEY } from "#core/security/authentication/credentials.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { applyEffects, stateWithTopic } from "../log/log-builders.ts"

it.effect("an agent that catches up from a checkpoint does not attribute other users' changes to the last author", () =>
  Effect.gen(function* () {
    const [behind, ahead] = [stateWithTopic(), stateWithTopic()]
    const author = { principal: "OsUser:root", peer: "bastion", changedAt: "2026-01-01T00:00:00.000Z" }
    const changes = [
      [DIRECT_CHANGE_KEY, JSON.stringify(author)],
      [credentialKeyOf({ user: "changed-by-an-admin", mechanism: "SCRAM-SHA-256" }), "credential"]
    ] as const
    for (const row of changes) applyEffects(ahead, [{ kind: "security-changed", table: "credentials", rows: [row] }])
    const logs = new LogCollector()
    const listeners: Array<(applied: AppliedEntry) => void> = []
    const onApplied = (listener: (applied: AppliedEntry) => void) => (listeners.push(listener), () => {})
    yield* Effect.provide(auditDirectChanges({ state: behind, onApplied }), logs.layer)
    listeners[0]!(restoreLogState(behind, encodeCheckpoint(ahead)))
    yield* Effect.yieldNow
    assert.deepStrictEqual(logs.events(), ["audit.last_direct_change"])
  })
)
