/**
 * Goal: the product logs only events from the tables, and the reference page lists them all.
 * Method: the tables are compared with the source text and with docs/reference/log-events.md.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { globSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { AGENT_EVENTS } from "#core/telemetry/events/agent.ts"
import { CLIENT_EVENTS } from "#core/telemetry/events/client.ts"
import { METADATA_EVENTS } from "#core/telemetry/events/metadata.ts"
import { SECURITY_EVENTS } from "#core/telemetry/events/security.ts"
import { STORAGE_EVENTS } from "#core/telemetry/events/storage.ts"
import { LOG_EVENTS, logEvent } from "#core/telemetry/log-events.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { repository } from "../../support/repository.ts"

const SECTIONS = {
  "Agents, regions and topology": AGENT_EVENTS,
  "Clients and consumer groups": CLIENT_EVENTS,
  "Security and audit": SECURITY_EVENTS,
  "Metadata database and commit log": METADATA_EVENTS,
  "Buckets, segments and mirrors": STORAGE_EVENTS
}

/** Errors and warnings get their text, because operators choose their alerts from them. The other events are listed by name. */
const reference = (): string =>
  Object.entries(SECTIONS)
    .map(([title, table]) => {
      const events = Object.entries(table).map(([name, { level, text }]) => ({
        name,
        text,
        kind: name.endsWith("internal_error") ? "Bug" : level
      }))
      const ofKind = (kind: string) => events.filter((event) => event.kind === kind)
      const described = (heading: string, kind: string) => {
        const rows = ofKind(kind).map(({ name, text }) => `| \`${name}\` | ${text} |`)
        return rows.length === 0 ? [] : [[`| ${heading} | \`event\` |`, "|---|---|", ...rows].join("\n")]
      }
      const named = (heading: string, kind: string) => {
        const names = ofKind(kind).map(({ name }) => `\`${name}\``)
        return names.length === 0 ? [] : [`${heading}: ${names.join(", ")}.`]
      }
      return [
        `## ${title}`,
        ...described("error", "Error"),
        ...described("warning", "Warn"),
        ...named("Errors that indicate a bug", "Bug"),
        ...named("Level `info`", "Info"),
        ...named("Level `debug`", "Debug")
      ].join("\n\n")
    })
    .join("\n\n")

const sources = (): ReadonlyArray<{ readonly path: string; readonly text: string }> =>
  globSync("{backends,bin,core,regions,replication,reports}/**/*.ts", { cwd: repository })
    .filter((path) => !path.startsWith("core/telemetry/"))
    .map((path) => ({ path, text: readFileSync(join(repository, path), "utf8") }))

describe("log events", () => {
  it.effect("have the level of their table, unless the caller overrides it", () =>
    Effect.gen(function* () {
      const logs = new LogCollector()
      yield* Effect.provide(logEvent("connection.closed", { peer: "a" }), logs.layer)
      yield* Effect.provide(logEvent("connection.closed", {}, "Info"), logs.layer)
      assert.deepStrictEqual(logs.lines(), ['Warn connection.closed {"peer":"a"}', "Info connection.closed {}"])
    })
  )

  it("have distinct names of the form subject.what_happened, and distinct texts", () => {
    const names = Object.values(SECTIONS).flatMap((events) => Object.keys(events))
    assert.deepStrictEqual(names, Object.keys(LOG_EVENTS))
    for (const name of names) assert.match(name, /^[a-z]+\.[a-z]+(_[a-z]+)*$/)
    assert.strictEqual(new Set(Object.values(LOG_EVENTS).map(({ text }) => text)).size, names.length)
  })

  it("are the only way in which the product logs", () => {
    const direct = sources().filter(({ text }) => /\bEffect\.(log|annotateLogs)/.test(text))
    assert.deepStrictEqual(
      direct.map(({ path }) => path),
      [],
      "call logEvent instead"
    )
  })

  it("are all used", () => {
    const all = sources()
      .map(({ text }) => text)
      .join("")
    assert.deepStrictEqual(
      Object.keys(LOG_EVENTS).filter((name) => !all.includes(`"${name}"`)),
      []
    )
  })

  it("are all listed in docs/reference/log-events.md", () => {
    const file = join(repository, "docs/reference/log-events.md")
    for (const name of Object.keys(LOG_EVENTS)) assert.include(reference(), `\`${name}\``)
    const [before, listed, after] = readFileSync(file, "utf8").split(/<!-- \/?events -->\n/)
    if (process.env["MERIDIAN_WRITE_DOCS"] !== undefined) {
      writeFileSync(file, `${before}<!-- events -->\n${reference()}\n<!-- /events -->\n${after}`)
    } else assert.strictEqual(listed?.trim(), reference())
  })
})
