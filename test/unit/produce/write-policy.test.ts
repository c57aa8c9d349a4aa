/** Goal: each state of a topic gives each writer the documented policy. */
import { assert, it } from "vitest"
import { withOwnership } from "#core/model/mirror-config.ts"
import { newLink } from "#core/model/ownership.ts"
import { writePolicyOf } from "#core/produce/write-policy.ts"

const [link, hold] = [newLink({ mirror: "old" }), { id: "hold", untilMs: 1 }]
const FIELDS = {
  mirrored: { link },
  promoting: { link, hold },
  sealed: { link, hold },
  returning: { hold },
  unconfirmed: { mirror: "old" }
}
const INLINE = { "meridian.inline": "true" }

it.each([
  { kind: "local", policies: "fastest fastest" },
  { kind: "mirrored", policies: "refuse refuse" },
  { kind: "mirrored", isForwarded: true, configs: INLINE, policies: "forward refuse" },
  { kind: "promoting", isForwarded: true, policies: "hold refuse" },
  { kind: "sealed", isForwarded: true, policies: "hold refuse" },
  { kind: "returning", policies: "hold fastest" },
  { kind: "unconfirmed", policies: "refuse refuse" }
])("a $kind topic gives a producer and a transaction the policies $policies", (row) => {
  const { kind, configs = {}, isForwarded = false, policies } = row
  const topic = { configs: withOwnership(new Map(Object.entries(configs)), { kind, ...FIELDS[kind] }) }
  const found = ["producer", "transaction", "mirror"].map((writer) => writePolicyOf(topic, writer, () => isForwarded))
  assert.deepEqual(found, [...policies.split(" "), "segment"])
})
