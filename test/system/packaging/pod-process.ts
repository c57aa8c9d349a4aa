/**
 * Runs a pod of the chart as a local process, built from the API server's objects as a kubelet would build it. Its
 * volumes are directories, so mount paths are rewritten in its arguments and mounted files. It has a loopback address.
 */
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { type Running, start } from "../../peers/child-process.ts"
import { bundle } from "../harness.ts"

/** An object as the API server returns it. */
export type KubernetesObject = Record<string, any>

export interface Pod {
  readonly process: Running
  /** Returns the HTTP status of one of the pod's probes, or of a path on its HTTP port. 0 means no response. */
  readonly ask: (what: "startupProbe" | "readinessProbe" | "livenessProbe" | `/${string}`) => Promise<number>
}

const httpDeadlineMs = 5_000

export function startPod(options: {
  readonly dir: string
  readonly spec: KubernetesObject
  /** ConfigMaps and Secrets of its namespace. */
  readonly objects: readonly KubernetesObject[]
  /** The values of the downward API, by field path. */
  readonly fields: Readonly<Record<string, string>>
  /** The directories of volumes that are neither ConfigMaps nor Secrets, by volume name. */
  readonly volumes: Readonly<Record<string, string>>
}): Pod {
  const { dir, spec, objects, fields, volumes } = options
  const [container] = spec["containers"]
  const dataOf = (kind: "ConfigMap" | "Secret", name: string): Record<string, string> => {
    const { data } = objects.find((object) => object["kind"] === kind && object["metadata"].name === name)!
    return Object.fromEntries(Object.keys(data).map((key) => [key, kind === "Secret" ? atob(data[key]) : data[key]]))
  }
  const folderOf = (volume: string): string => volumes[volume] ?? join(dir, volume)
  const moved = (text: string): string =>
    container.volumeMounts.reduce(
      (all, { name, mountPath }) => all.replaceAll(`${mountPath}/`, `${folderOf(name)}/`),
      text
    )
  for (const { name, configMap, secret } of spec["volumes"]) {
    mkdirSync(folderOf(name), { recursive: true })
    const files = configMap ? dataOf("ConfigMap", configMap.name) : secret ? dataOf("Secret", secret.secretName) : {}
    for (const [file, text] of Object.entries(files)) writeFileSync(join(folderOf(name), file), moved(text))
  }
  const env: Record<string, string> = {}
  const expanded = (text: string): string => text.replaceAll(/\$\((\w+)\)/g, (whole, name) => env[name] ?? whole)
  for (const { name, value, valueFrom: { fieldRef, secretKeyRef } = {} as KubernetesObject } of container.env) {
    if (fieldRef !== undefined) env[name] = fields[fieldRef.fieldPath] ?? ""
    else env[name] = secretKeyRef ? dataOf("Secret", secretKeyRef.name)[secretKeyRef.key]! : expanded(value)
  }
  const args = container.args.map((argument: string) => moved(expanded(argument)))
  return {
    process: start(process.execPath, [bundle, ...args], { cwd: dir, env, logFile: join(dir, "agent.log") }),
    ask: (what) => {
      const { port, path } = container[what]?.httpGet ?? { port: "http", path: what }
      const { containerPort } = container.ports.find(({ name }) => name === port)
      const url = `http://${fields["status.podIP"]}:${containerPort}${path}`
      return fetch(url, { signal: AbortSignal.timeout(httpDeadlineMs) }).then(
        ({ status }) => status,
        () => 0
      )
    }
  }
}
