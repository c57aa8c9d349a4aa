/**
 * Goal: no new database is begun where SQLite cannot keep one, what exists goes on with a warning, and nobody else hears of it.
 * Method: file systems by the numbers that Linux gives them; a real file as on one of them.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, assert, describe, it } from "vitest"
import { type Host, checkHost } from "#backends/metadata/sqlite/host.ts"

const directory = mkdtempSync(join(tmpdir(), "meridian-host-"))
afterAll(() => rmSync(directory, { recursive: true }))

const files = { new: join(directory, "new.db"), empty: join(directory, "empty.db"), old: join(directory, "old.db") }
writeFileSync(files.empty, "")
writeFileSync(files.old, "SQLite format 3")

const kindOf = (host: Host): string =>
  "refusal" in host ? "refused" : host.warnings.length > 0 ? "warned of" : "taken"

describe("a database file", () => {
  const cases: ReadonlyArray<readonly [where: string, type: number, newOne: string, oldOne: string]> = [
    ["ext4", 0xef53, "taken", "taken"],
    ["tmpfs", 0x01021994, "taken", "taken"],
    ["NFS", 0x6969, "refused", "warned of"],
    ["SMB", 0xfe534d42, "refused", "warned of"],
    ["FUSE", 0x65735546, "warned of", "warned of"]
  ]
  for (const [where, type, newOne, oldOne] of cases) {
    it(`on ${where} is ${newOne} where it is new, and ${oldOne} where it has data`, () => {
      const found = [files.new, files.empty, files.old].map((file) => kindOf(checkHost(file, type)))
      assert.deepStrictEqual(found, [newOne, newOne, oldOne])
    })
  }

  it("on this machine's own disk is taken, and a refused one is told with the fix", () => {
    assert.strictEqual(kindOf(checkHost(files.new)), "taken")
    assert.match(JSON.stringify(checkHost(files.new, 0x6969)), /new\.db is on a network file system \(NFS\).*postgres:/)
  })
})
