/**
 * Goal: docs/reference/settings.md and Terraform's list of settings match the code. Method: both are generated from the table of
 * settings and compared with the files. With MERIDIAN_WRITE_DOCS=1 the files are written instead.
 */
import { assert, it } from "vitest"
import { boundsOf, boundsText, defaultText } from "#core/config/setting-reference.ts"
import { type Setting } from "#core/config/setting.ts"
import { RETIRED_SETTING } from "#core/config/setting-sources.ts"
import { SETTING_SECTIONS, settingsTable } from "#core/config/settings.ts"
import { keptEqual } from "../../support/generated-docs.ts"

const rowOf = (setting: Setting): string => {
  const byDefault = setting.type === "integer" ? defaultText(setting) : defaultText(setting).replace(/.+/, "`$&`")
  const meaning = setting.isShared ? `${setting.doc} *Shared.*` : setting.doc
  return `| ${[`\`${setting.name}\``, byDefault, boundsText(setting), meaning].join(" | ")} |\n`
}

it("every setting is in one section", () => {
  const names = Object.values(SETTING_SECTIONS).flatMap((section) => Object.values(section).map(({ name }) => name))
  assert.sameMembers(
    names,
    settingsTable.map(({ name }) => name)
  )
})

it("docs/reference/settings.md has the table of each section", () => {
  const titles = new Set<string>()
  keptEqual("docs/reference/settings.md", (page) =>
    page.replaceAll(/(<!-- settings: (.+) -->\n)[^]*?(?=<!-- \/settings -->)/g, (_, marker: string, title: string) => {
      titles.add(title)
      const rows = Object.values(SETTING_SECTIONS[title] ?? {}).map(rowOf)
      return `${marker}| setting | default | allowed values | description |\n|---|---|---|---|\n${rows.join("")}`
    })
  )
  assert.deepStrictEqual([...titles], Object.keys(SETTING_SECTIONS))
})

it("Terraform's module knows every setting with its bounds", () => {
  const lines = settingsTable.map((setting) => `  "${setting.name}": ${JSON.stringify(boundsOf(setting))}`)
  lines.push(`  "${RETIRED_SETTING}": ${JSON.stringify({ type: "choice", choices: ["true"] })}`)
  keptEqual("terraform/modules/meridian/settings.json", () => `{\n${lines.join(",\n")}\n}\n`)
})
