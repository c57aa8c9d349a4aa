/**
 * Records which SQL statements CockroachDB's parser has accepted. Building that parser takes minutes, so CI only
 * checks that the statements have not changed since the system test `sql-grammar` last passed.
 */
import { hash } from "node:crypto"
import { join } from "node:path"

export const DIALECTS = ["cockroachdb", "postgres"] as const

export const digestFileOf = (dialect: string): string => join(import.meta.dirname, `parsed-${dialect}.sha256`)

/** `sql` is the output of `meridian metadata sql`. */
export const digestOf = (sql: string): string => `${hash("sha256", sql)}\n`
