/**
 * Goal: tables that agents of an older release refuse are made only when none of them is left.
 * Method: one more migration than there is, on an SQLite file; the same rule serves PostgreSQL.
 */
import { join } from "node:path"
import { assert, describe, it } from "vitest"
import { versionAt } from "#backends/metadata/schema-level.ts"
import { openDatabase } from "#backends/metadata/sqlite/open.ts"
import { MIGRATIONS } from "#backends/metadata/sqlite/schema.ts"
import { FORMAT_LEVEL_NOTE } from "#core/ports/format-note.ts"
import { temporaryDirectory } from "../bin/temporary-directory.ts"

describe("a migration of a later format level", () => {
  it("waits with all behind it until the log has the level", () => {
    const migrations = [{}, { formatLevel: 1 }, { formatLevel: 3 }, {}, { formatLevel: 4 }]
    assert.deepEqual(
      [1, 2, 3, 4].map((level) => versionAt(migrations, level)),
      [2, 2, 4, 5]
    )
  })

  it("is applied by the next start after the level was noted", ({ onTestFinished }) => {
    const later = {
      version: MIGRATIONS.length + 1,
      name: "later",
      formatLevel: 2,
      sql: "CREATE TABLE later (a INTEGER)"
    }
    MIGRATIONS.push(later)
    onTestFinished(() => void MIGRATIONS.pop())
    const file = join(temporaryDirectory(onTestFinished), "meta.db")
    const tablesOf = (note) => {
      const database = openDatabase({ file, fsync: false })
      const { n } = database.prepare("SELECT count(*) AS n FROM sqlite_schema WHERE name = 'later'").get()
      if (note) database.prepare("INSERT INTO progress (name, value) VALUES (?, 2)").run(FORMAT_LEVEL_NOTE)
      database.close()
      return n
    }
    assert.deepEqual([tablesOf(false), tablesOf(true), tablesOf(false), tablesOf(false)], [0, 0, 1, 1])
  })
})
