/**
 * Goal: docs/reference/kafka-compatibility.md says which configs have no effect, and why. Method: its tables name just the
 * configs that the tables of the program mark so.
 */
import { readFileSync } from "node:fs"
import { assert, describe, it } from "vitest"
import { DYNAMIC_CONFIGS } from "#core/config/broker-config.ts"
import { GROUP_CONFIGS } from "#core/config/group-config.ts"
import { TOPIC_CONFIGS } from "#core/config/topic-config.ts"

const page = readFileSync(new URL("../../../docs/reference/kafka-compatibility.md", import.meta.url), "utf8")

const namesIn = (table: string): ReadonlyArray<string> => {
  const text = page.split(`<!-- ${table} -->\n`)[1]?.split("\n\n")[0] ?? ""
  const rows = text.trimEnd().split("\n").slice(2)
  for (const row of rows) assert.match(row, /^\| `[^`]+`(, `[^`]+`)* \| [^|]{10,} \|$/)
  return rows.flatMap((row) => row.split("|")[1]!.trim().replaceAll("`", "").split(", "))
}

const withoutEffect = (configs: ReadonlyArray<{ readonly name: string; readonly isWithoutEffect?: true }>) =>
  configs.filter(({ isWithoutEffect }) => isWithoutEffect).map(({ name }) => name)

describe("configs without effect", () => {
  it("are explained: those of topics", () => {
    assert.sameMembers(namesIn("topic configs"), withoutEffect(TOPIC_CONFIGS))
  })

  it("are explained: those of brokers that are no topic's default", () => {
    const defaults = new Set(TOPIC_CONFIGS.map(({ brokerName }) => brokerName))
    const own = withoutEffect(DYNAMIC_CONFIGS).filter((name) => !defaults.has(name))
    assert.sameMembers(namesIn("broker configs"), own)
  })

  it("are explained: those of groups", () => {
    assert.sameMembers(namesIn("group configs"), withoutEffect(GROUP_CONFIGS))
  })
})
