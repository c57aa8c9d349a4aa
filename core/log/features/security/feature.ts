/** The commands, effects and checkpoint section of credentials and ACLs [pure]. See security-tables.ts. */
import { type FixedSection, type LogFeature, type Sent } from "../feature.ts"
import { EFFECT_BYTES_MAX, VARINT_BYTES_MAX } from "#core/log/format/checks.ts"
import { list, oneOf, optionalText, pair, record, text } from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { logLimits } from "#core/log/limits.ts"
import { assert } from "#core/model/assert.ts"
import {
  bySecurityTable,
  type BySecurityTable,
  SECURITY_TABLES,
  SecurityTable,
  SecurityTableOverlay,
  type SecurityTableView
} from "./security-tables.ts"
import { type Tagged, verdict, type Verdict } from "#core/log/format/kinds.ts"

const tableField = oneOf("table", SECURITY_TABLES)

/**
 * Atomically changes rows of a security table (security-tables.ts). It uses compare-and-set, so that a repeated
 * delivery cannot restore a password that has since been replaced.
 */
const changeSecurityField = record({
  table: tableField,
  /** Each key may occur once. An undefined value means that the row does not exist. */
  changes: list(
    "changes",
    3,
    record({ key: text("row's key"), before: optionalText("value before"), after: optionalText("value after") })
  )
})
export type ChangeSecurity = Tagged<"change-security", typeof changeSecurityField>

/**
 * `conflict` means that a row matches neither `before` nor `after`. `full` also means that the archive's key is exposed,
 * so that the tables accept no row.
 */
type ChangeSecurityResult = Verdict<"changed" | "conflict" | "full">

/** Changes credentials or ACLs. */
const securityChangedField = record({
  table: tableField,
  /** A key without a value is deleted. */
  rows: list("rows", 2, pair(text("row's key"), optionalText("row's value")))
})
export type SecurityChanged = Tagged<"security-changed", typeof securityChangedField>

interface SecurityState {
  readonly security: BySecurityTable<SecurityTable>
}

/** The number of rows that are processed between yields. This takes a few milliseconds. */
const SLICE_ROWS = 4_096

/** Credentials come first. Each table is a count followed by the key and value of each row, in creation order. */
const SECURITY_SECTION: FixedSection<BySecurityTable<ReadonlyMap<string, string>>, SecurityState> = {
  version: 6,
  position: 1,
  capture: ({ security }) => bySecurityTable((table) => new Map(security[table].rows)),
  *write(writer, image) {
    let written = 0
    for (const table of SECURITY_TABLES) {
      writer.varint(image[table].size)
      for (const [key, value] of image[table]) {
        writer.string(key)
        writer.string(value)
        if (++written % SLICE_ROWS === 0) yield
      }
    }
  },
  *read(reader) {
    const image = bySecurityTable(() => new Map<string, string>())
    for (const table of SECURITY_TABLES) {
      for (let left = reader.count(table, 2); left > 0; left -= 1) {
        const key = reader.string("row's key")
        if (image[table].has(key)) reader.fail(`a key of the ${table} occurs twice`)
        image[table].set(key, reader.string("row's value"))
        if (left % SLICE_ROWS === 0) yield
      }
    }
    return image
  },
  restore: ({ security }, image) =>
    SECURITY_TABLES.flatMap((table): ReadonlyArray<SecurityChanged> => {
      const rows = security[table].replaceWith(image?.[table] ?? new Map())
      return rows.length === 0 ? [] : [{ kind: "security-changed", table, rows }]
    })
}

export const SECURITY: LogFeature<{
  commands: Sent<ChangeSecurity, ChangeSecurityResult>
  effects: SecurityChanged
  state: SecurityState
  view: { readonly security: BySecurityTable<SecurityTableView> }
  overlay: { readonly security: BySecurityTable<SecurityTableOverlay> }
}> = {
  commands: {
    "change-security": {
      number: 8,
      fields: changeSecurityField,
      result: verdict("changed", "conflict", "full"),
      check: ({ changes }) => {
        assert(changes.length <= logLimits.securityRowsPerCommand, `too many rows in one command: ${changes.length}`)
        assert(new Set(changes.map(({ key }) => key)).size === changes.length, "a command must not change a row twice")
        for (const { key, before = "", after = "" } of changes) {
          const bytes = Buffer.byteLength(key) + Math.max(Buffer.byteLength(before), Buffer.byteLength(after))
          assert(bytes <= logLimits.securityRowBytesMax, `a row of ${bytes} bytes is too large`)
        }
      },
      bytesMax: ({ changes }) =>
        changes.reduce(
          (bytes, { key, after = "" }) => bytes + 2 * VARINT_BYTES_MAX + Buffer.byteLength(key + after),
          EFFECT_BYTES_MAX
        ),
      decide: ({ overlay, emit }, { table, changes }) => {
        const stored = overlay.security[table]
        const open = changes.filter(({ key, after }) => stored.get(key) !== after)
        if (open.length === 0) return { result: "changed" }
        if (open.some(({ key, before }) => stored.get(key) !== before)) return { result: "conflict" }
        if (overlay.archive.isExposed && open.some(({ after }) => after !== undefined)) return { result: "full" }
        const rows = open.map(({ key, after }) => [key, after] as const)
        const { count, bytes } = stored.sizeWith(rows)
        if (count > logLimits.securityRowsMax[table] || bytes > logLimits.securityTableBytesMax)
          return { result: "full" }
        stored.change(rows)
        emit({ kind: "security-changed", table, rows })
        return { result: "changed" }
      }
    }
  },
  effects: {
    "security-changed": {
      number: 15,
      level: FEATURE_LEVELS.security,
      fields: securityChangedField,
      apply: ({ security }, { table, rows }) => security[table].change(rows)
    }
  },
  createState: () => ({ security: bySecurityTable(() => new SecurityTable()) }),
  createOverlay: ({ security }) => ({
    security: bySecurityTable((table) => new SecurityTableOverlay(security[table]))
  }),
  sections: [SECURITY_SECTION]
}
