/** Reads the Grafana dashboards and Prometheus rules in terraform/dashboards, so that tests can check their queries. */
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { parse } from "yaml"

export const dashboardsFolder = fileURLToPath(new URL("../../terraform/dashboards", import.meta.url))
export const rulesFile = join(dashboardsFolder, "rules.yaml")

interface Dashboard {
  readonly file: string
  readonly uid: string
  readonly templating: { readonly list: ReadonlyArray<{ readonly name: string; readonly query: string }> }
  readonly panels: ReadonlyArray<{
    readonly type: string
    readonly title: string
    readonly datasource?: { readonly uid: string }
    readonly targets?: ReadonlyArray<{ readonly expr: string; readonly legendFormat?: string }>
  }>
}

interface Rule {
  readonly alert?: string
  readonly record?: string
  readonly expr: string
  readonly labels?: { readonly severity?: string }
  readonly annotations?: { readonly summary?: string; readonly description?: string }
}

export interface Query {
  readonly where: string
  readonly expr: string
  /** The labels of the query's result that a legend or an annotation displays. */
  readonly shown: readonly string[]
}

export const dashboards = (): readonly Dashboard[] =>
  readdirSync(dashboardsFolder)
    .filter((file) => file.endsWith(".json"))
    .map((file) => ({ file, ...JSON.parse(readFileSync(join(dashboardsFolder, file), "utf8")) }))

export const rules = (): readonly Rule[] =>
  (parse(readFileSync(rulesFile, "utf8")) as unknown as { groups: Array<{ rules: Rule[] }> }).groups.flatMap(
    (group) => group.rules
  )

/** Returns the queries of all panels and variables. Dashboard variables in the queries are not substituted. */
export const dashboardQueries = (): readonly Query[] =>
  dashboards().flatMap(({ file, panels, templating }) => [
    ...panels.flatMap(({ title, targets = [] }) =>
      targets.map(({ expr, legendFormat = "" }) => ({
        where: `${file}: ${title}`,
        expr,
        shown: captured(legendFormat, /\{\{(\w+)\}\}/g)
      }))
    ),
    ...templating.list.flatMap(({ name, query }) => {
      const [, expr, label] = /^label_values\((.*), (\w+)\)$/.exec(query) ?? []
      return expr === undefined ? [] : [{ where: `${file}: $${name}`, expr, shown: [label!] }]
    })
  ])

export const ruleQueries = (): readonly Query[] =>
  rules().map(({ alert, record, expr, annotations }) => ({
    where: `rules.yaml: ${alert ?? record}`,
    expr,
    shown: captured(JSON.stringify(annotations ?? {}), /\$labels\.(\w+)/g)
  }))

export const captured = (text: string, pattern: RegExp): readonly string[] =>
  [...text.matchAll(pattern)].map((match) => match[1]!)
