/**
 * The target `helm`: a copy of the chart, one Secret, and the values of each region's release. The address of a
 * region's "machine" is the name of its load balancer.
 */
import { globSync, readFileSync } from "node:fs"
import { parseDocument, stringify } from "yaml"
import { packageRoot } from "../../version.ts"
import { containerName, imageOf } from "./containers.ts"
import { type Deployment } from "./deployment.ts"
import { type Machine } from "./layout.ts"
import { copy, type OutputFile, type Renderer } from "./output-files.ts"
import { withSecretsIn } from "./topology.ts"

const TERRAFORM = new URL("terraform/", packageRoot)
const SECRET = "meridian"
/** Helm reads YAML 1.1, in which an unquoted `on` is a boolean. */
const FORMAT = { lineWidth: 0, version: "1.1" } as const

/** npm omits the chart's link to the dashboards, so they are copied from their own folder. */
const chartFiles = (): ReadonlyArray<OutputFile> => [
  ...globSync(["chart/*.*", "chart/templates/*"], { cwd: TERRAFORM }).map((path) => copy(TERRAFORM, path)),
  ...globSync("dashboards/*.*", { cwd: TERRAFORM }).map((path) => copy(TERRAFORM, path, `chart/${path}`))
]

const secretText = ({ agentSecrets }: Deployment, namespace: string): string =>
  [
    { apiVersion: "v1", kind: "Namespace", metadata: { name: namespace } },
    { apiVersion: "v1", kind: "Secret", metadata: { name: SECRET, namespace }, stringData: agentSecrets }
  ]
    .map((object) => stringify(object, FORMAT))
    .join("---\n")

const releaseOf = ({ region }: Machine): string => containerName(`meridian-${region}`)

/** Adds the names at which clients bootstrap to the agents' certificates. All regions must get the same text. */
const topologyFor = ({ layout, topologyText, topology }: Deployment, namespace: string): string => {
  const document = parseDocument(withSecretsIn(`/run/secrets/${SECRET}`, topologyText), { compat: "yaml-1.1" })
  const names = layout.machines.flatMap((machine) => [machine.address, `${releaseOf(machine)}.${namespace}.svc`])
  const own = topology.security.tls?.issuesFor
  if (own !== undefined) document.setIn(["security", "tls", "hosts"], [...new Set([...own, ...names])])
  return document.toString({ lineWidth: 0 })
}

const valuesText = (deployment: Deployment, machine: Machine, namespace: string): string => {
  const values = parseDocument(readFileSync(new URL("helm/values.yaml", TERRAFORM), "utf8"), FORMAT)
  // ExternalDNS reads the first prefix from version 0.22 on, and the second one before that.
  for (const prefix of ["external-dns.kubernetes.io", "external-dns.alpha.kubernetes.io"])
    values.setIn(["service", "annotations", `${prefix}/hostname`], machine.address)
  const fields = {
    region: machine.region,
    image: imageOf(deployment.layout),
    secretMounts: [SECRET],
    topology: topologyFor(deployment, namespace)
  }
  for (const [name, value] of Object.entries(fields)) values.set(name, value)
  return values.toString(FORMAT)
}

export const renderHelm: Renderer = (deployment, folder) => {
  const { cluster, machines } = deployment.layout
  const namespace = containerName(cluster)
  return {
    files: [
      ...chartFiles(),
      { path: "secret.yaml", text: secretText(deployment, namespace), kind: "secret" },
      ...machines.map((machine) => ({
        path: `regions/${machine.region}.yaml`,
        text: valuesText(deployment, machine, namespace)
      }))
    ],
    commands: machines.flatMap((machine) => [
      // A client-side apply would copy the secrets into an annotation.
      `kubectl --context ${machine.region} apply --server-side --filename ${folder}/secret.yaml`,
      `helm --kube-context ${machine.region} --namespace ${namespace} upgrade --install ${releaseOf(machine)} ${folder}/chart --values ${folder}/regions/${machine.region}.yaml --wait`
    ])
  }
}
