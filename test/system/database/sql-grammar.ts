/** Parses every statement that `meridian metadata sql` prints, in each dialect, with CockroachDB's own parser. */
import { strict as assert } from "node:assert"
import { writeFileSync } from "node:fs"
import { DIALECTS, digestFileOf, digestOf } from "../../goldens/metadata/parsed-sql.ts"
import { run } from "../../peers/child-process.ts"
import { parseByCockroachdb } from "../../peers/cockroachdb-parser/cockroachdb-parser.ts"
import { build, bundle } from "../harness.ts"
import { type SystemTest } from "../system-test.ts"

/** With fewer statements than this, the command must have omitted some. */
const statementsMin = 45

/** The parser has no PL/pgSQL. Only PostgreSQL gets this block, and test/postgres runs it on a real server. */
const RING = /^DO \$ring\$ .*\$ring\$;$/m

export const sqlGrammar: SystemTest = {
  name: "sql-grammar: every statement is CockroachDB's SQL",
  needs: ["cockroachdb-parser", "meridian"],
  deadlineMs: 660_000,
  run: async ({ say }) => {
    await build()
    // The PostgreSQL dialect is parsed too. Its statements are nearly the same, and any difference must be deliberate.
    for (const dialect of DIALECTS) {
      const args = [bundle, "metadata", "sql", "--dialect", dialect]
      const { stdout } = await run(process.execPath, args, { deadlineMs: 30_000 })
      const sql = stdout.toString()
      const { parsed, complaints } = await parseByCockroachdb(dialect === "postgres" ? sql.replace(RING, "") : sql)
      assert.deepEqual(complaints, [], `${dialect}: ${complaints.join("\n")}`)
      assert(parsed >= statementsMin, `${dialect}: only ${parsed} statements`)
      writeFileSync(digestFileOf(dialect), digestOf(sql))
      say(`${dialect}: ${parsed} statements parse`)
    }
    const wrong = await parseByCockroachdb("SELECT 1;\nLISTEN news;\n")
    assert.equal(wrong.parsed, 1)
    assert.equal(wrong.complaints.length, 1, "the parser refuses what CockroachDB has not")
  }
}
