/**
 * The credentials and ACLs in the log state [pure]. They are two key-value tables, which core/security/rules writes and the
 * log treats as opaque. They are not configs, so the config APIs can neither show nor change them.
 */

/** The array index is the stored number, so an index must never be reused. */
export const SECURITY_TABLES = ["credentials", "acls"] as const
export type SecurityTableName = (typeof SECURITY_TABLES)[number]

/** A key without a value is deleted. */
export type SecurityRow = readonly [key: string, value: string | undefined]

export type SecurityTableView = Readonly<Pick<SecurityTable, "version"> & { rows: ReadonlyMap<string, string> }>

export const rowBytesOf = (key: string, value: string | undefined): number =>
  value === undefined ? 0 : Buffer.byteLength(key) + Buffer.byteLength(value)

export class SecurityTable {
  /** The rows in creation order. The map is modified in place. */
  readonly rows = new Map<string, string>()
  /**
   * A counter that increases with every change, so that callers can cache data that they derive from the rows. Its
   * value differs between agents.
   */
  version = 0
  bytes = 0

  change(rows: Iterable<SecurityRow>): void {
    this.version += 1
    for (const [key, value] of rows) {
      this.bytes += rowBytesOf(key, value) - rowBytesOf(key, this.rows.get(key))
      if (value === undefined) this.rows.delete(key)
      else this.rows.set(key, value)
    }
  }

  /** Replaces the rows from a checkpoint, and returns the rows that changed. */
  replaceWith(later: ReadonlyMap<string, string>): ReadonlyArray<SecurityRow> {
    const differing: Array<SecurityRow> = []
    for (const key of this.rows.keys()) if (!later.has(key)) differing.push([key, undefined])
    for (const [key, value] of later) if (this.rows.get(key) !== value) differing.push([key, value])
    this.rows.clear()
    this.bytes = 0
    this.change(later)
    return differing
  }
}

/** A table as it would be after further changes. See state/base-overlay.ts. */
export class SecurityTableOverlay {
  count: number
  bytes: number
  private readonly committed: SecurityTable
  private readonly changed = new Map<string, string | undefined>()

  constructor(committed: SecurityTable) {
    this.committed = committed
    this.count = committed.rows.size
    this.bytes = committed.bytes
  }

  get(key: string): string | undefined {
    return this.changed.has(key) ? this.changed.get(key) : this.committed.rows.get(key)
  }

  /** Returns the size that the table would have with these rows. Each key may occur only once. */
  sizeWith(rows: ReadonlyArray<SecurityRow>): { readonly count: number; readonly bytes: number } {
    let { count, bytes } = this
    for (const [key, value] of rows) {
      const before = this.get(key)
      count += Number(value !== undefined) - Number(before !== undefined)
      bytes += rowBytesOf(key, value) - rowBytesOf(key, before)
    }
    return { count, bytes }
  }

  change(rows: ReadonlyArray<SecurityRow>): void {
    Object.assign(this, this.sizeWith(rows))
    for (const [key, value] of rows) this.changed.set(key, value)
  }
}

export type BySecurityTable<Value> = Readonly<Record<SecurityTableName, Value>>

export const bySecurityTable = <Value>(make: (table: SecurityTableName) => Value): BySecurityTable<Value> => ({
  credentials: make("credentials"),
  acls: make("acls")
})
