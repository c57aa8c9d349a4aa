/**
 * Tests the Helm chart. It must reject invalid values. A real Kubernetes API server must accept what it renders, and
 * upgrades must change only what they should. Agents started from its pod specs must serve records, and respond to its
 * probes as its README describes.
 */
import { strict as assert } from "node:assert"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { parse, parseAllDocuments } from "yaml"
import { listenersOf } from "#regions/topology/listeners.ts"
import { dashboards, dashboardsFolder, rules } from "../../support/dashboards.ts"
import { run, stop } from "../../peers/child-process.ts"
import { helmIn, type Program, startApiServer } from "../../peers/kubernetes.ts"
import { POSTGRES_PASSWORD, startPostgres } from "../../peers/postgres/postgres.ts"
import { until } from "../../support/until.ts"
import {
  accepted,
  chart,
  documented,
  MONITORED,
  readme,
  refused,
  topology,
  type Values,
  withTls,
  withTopology,
  withZones
} from "./chart-values.ts"
import { build, bundle, freePorts } from "../harness.ts"
import { type KubernetesObject, type Pod, startPod } from "./pod-process.ts"
import { type Context, type SystemTest } from "../system-test.ts"

const stepDeadlineMs = 60_000
const ADMIN_PASSWORD = "admin-of-the-test"
const HTTP_TOKEN = "http-token-of-the-test-0123456789abcdef"
const withToken = { headers: { authorization: `Bearer ${HTTP_TOKEN}` } }

const given = (values: Values) => ({ input: JSON.stringify({ ...documented, ...values }) })

export const chartValues: SystemTest = {
  name: "helm chart: values pass its lint or are refused with the reason, and all are documented",
  needs: ["micromamba"],
  deadlineMs: 720_000,
  run: async ({ dir, say }) => {
    const helm = await helmIn(dir)
    for (const values of Object.values(accepted)) await helm(["lint", "--strict", chart, "--values=-"], given(values))
    for (const [values, reason] of refused) {
      const args = ["template", chart, "--kube-version=1.34.0", "--values=-"]
      assert.match((await helm(args, { ...given(values), exitCodes: [1] })).stderr, reason)
    }
    await checkGuestPorts(helm)
    await checkScrape(helm)
    await checkPools(helm)
    await checkAgentGroups(helm)
    say(`${Object.keys(accepted).length} sets of values pass, ${refused.length} mistakes are refused`)
    const { version } = JSON.parse(readFileSync(new URL("../../../package.json", import.meta.url), "utf8"))
    assert.equal((parse(readFileSync(join(chart, "Chart.yaml"), "utf8")) as Values)["appVersion"], version)
    const names = Object.keys(parse(readFileSync(join(chart, "values.yaml"), "utf8")) as Values)
    assert.deepEqual(
      names.filter((name) => !readme.includes(`\`${name}\``)),
      []
    )
  }
}

async function render(helm: Program, values: Values): Promise<ReadonlyArray<KubernetesObject>> {
  const { stdout } = await helm(["template", "meridian", chart, "--values=-"], given(values))
  return parseAllDocuments(stdout.toString()).flatMap((document) => document.toJS() ?? [])
}

/** Checks that the bootstrap Service has exactly the ports that agents open. */
async function checkGuestPorts(helm: Program): Promise<void> {
  const names = ["us-east-1", "us-west-2", "eu-west-1", "z".repeat(64)]
  const regions = [...names.map((name) => ({ name })), { name: "cloud", agents: false }]
  const own = { name: "a", port: 9096, protocol: "SASL_SSL", advertised: {} } as const
  const declared = [
    own,
    { ...own, name: "b", port: 9098, protocol: "SASL_PLAINTEXT" },
    { ...own, name: "c", port: 1000, guests: "us-west-2" }
  ] as const
  const listeners = declared.map((listener) => ({ ...listener, advertised: undefined }))
  for (const isAutomatic of [true, false]) {
    const settings = isAutomatic ? {} : { "guest.listeners.auto.enable": false }
    const objects = await render(helm, withTopology({ regions, listeners, settings }))
    const flags = { region: "us-east-1", port: 9092, advertisedHost: "", guestPorts: new Map() }
    assert.deepEqual(
      objects.find((object) => object["kind"] === "Service")!["spec"].ports.map(({ port }) => port),
      listenersOf(declared, { ...flags, guestRegions: isAutomatic ? names : [] }).map(({ port }) => port)
    )
  }
}

/** Checks that Prometheus sends the token only over verified TLS, unless the operator accepts plaintext. */
async function checkScrape(helm: Program): Promise<void> {
  const scrapeOf = async (values: Values) => {
    const objects = await render(helm, { ...MONITORED, ...values })
    const { scheme, tlsConfig } = objects.find((object) => object["kind"] === "ServiceMonitor")!["spec"].endpoints[0]
    return [scheme, tlsConfig]
  }
  const trusting = (name: string, key: string) => ["https", { ca: { secret: { name, key } } }]
  assert.deepEqual(await scrapeOf({}), trusting("meridian-ca", "tls.crt"))
  const fromVariable = withTls({ issuer: { certificate: "${env:CA}", key: "${env:CA}" } })
  const secretEnv = { ...(documented["secretEnv"] as Values), CA: { secret: "ca", key: "pem" } }
  assert.deepEqual(await scrapeOf({ ...fromVariable, secretEnv }), trusting("ca", "pem"))
  const tlsConfig = { serverName: "kafka.example.com" }
  const serviceMonitor = { ...MONITORED.serviceMonitor, tlsConfig }
  assert.deepEqual(await scrapeOf({ serviceMonitor }), ["https", tlsConfig])
  assert.deepEqual(await scrapeOf({ extraArgs: ["--setting=allow.plaintext.http=true"] }), [undefined, undefined])
}

/** Checks that an agent group changes no other object, and that each bootstrap Service selects only its own pods. */
async function checkAgentGroups(helm: Program): Promise<void> {
  const objects = await render(helm, accepted.grouped)
  const isOfGroup = ({ metadata }: KubernetesObject): boolean => metadata.name.startsWith("meridian-group-analytics")
  assert.deepEqual(
    objects.filter((object) => !isOfGroup(object)),
    await render(helm, { ...accepted.grouped, agentGroups: {} })
  )
  const find = (kind: string, name: string) =>
    objects.find((object) => object["kind"] === kind && object["metadata"].name === name)!
  const names = ["meridian", "meridian-group-analytics"]
  const pods = names.map((name) => find("Deployment", name)["spec"].template)
  assert.deepEqual(pods[1].spec.containers[0].args.slice(-2), ["--group=analytics", "--read-only"])
  for (const [index, name] of names.entries()) {
    const selector = Object.entries(find("Service", name)["spec"].selector)
    const selected = pods.filter(({ metadata }) => selector.every(([key, value]) => metadata.labels[key] === value))
    assert.deepEqual(selected, [pods[index]])
  }
  const { metadata, spec } = find("Service", names[1]!)
  assert.deepEqual([metadata.annotations, spec.type], [undefined, "ClusterIP"])
}

/** Checks that each pool has its own roles, size and count, and that each selector matches the right pods. */
async function checkPools(helm: Program): Promise<void> {
  const objects = await render(helm, accepted.pools)
  const specsOf = (kind: string) => objects.filter((object) => object["kind"] === kind).map((object) => object["spec"])
  const pods = specsOf("Deployment").map(({ replicas, template: { metadata, spec } }) => ({
    labels: metadata.labels,
    roles: spec.containers[0].env.find(({ name }) => name === "MERIDIAN_ROLES").value,
    size: `${replicas ?? "autoscaled"} ${spec.containers[0].resources.limits.memory}`
  }))
  assert.deepEqual(
    pods.map(({ roles, size }) => `${roles} ${size}`),
    ["serve autoscaled 2Gi", "sequence 2 4Gi", "background,mirror autoscaled 2Gi"]
  )
  const selectedBy = ({ matchLabels, matchExpressions = [] }) =>
    pods
      .filter(({ labels }) => Object.entries(matchLabels).every(([key, value]) => labels[key] === value))
      .filter(({ labels }) => matchExpressions.every(({ key, values }) => values.includes(labels[key])))
      .map(({ roles }) => roles)
  const separately = pods.map(({ roles }) => [roles])
  for (const kind of ["Deployment", "PodDisruptionBudget"]) {
    assert.deepEqual(
      specsOf(kind).map(({ selector }) => selectedBy(selector)),
      separately
    )
  }
  const services = specsOf("Service").map(({ selector }) => selectedBy({ matchLabels: selector }))
  assert.deepEqual(services, [["serve"], ...separately])
  assert.deepEqual(selectedBy(specsOf("NetworkPolicy")[0].podSelector), separately.flat())
  assert.deepEqual(
    specsOf("HorizontalPodAutoscaler").map(
      (spec) => `${spec.scaleTargetRef.name} ${spec.minReplicas}-${spec.maxReplicas}`
    ),
    ["meridian 3-12", "meridian-workers 2-8"]
  )
  const ofBackground = (await render(helm, accepted.background)).filter((object) => object["kind"] === "Service")
  assert.deepEqual(
    ofBackground.map((object) => object["metadata"].name),
    ["meridian-agents"]
  )
}

interface Tools extends Context {
  readonly helm: Program
  readonly kubectl: Program
}

export const chartInKubernetes: SystemTest = {
  name: "helm chart: Kubernetes takes it, upgrades leave pods alone, and its agents serve records",
  needs: ["micromamba", "postgresql", "openssl", "kcat", "meridian"],
  deadlineMs: 900_000,
  run: async (context) => {
    const { dir, onEnd } = context
    const [helm, kubectl] = await Promise.all([helmIn(dir), startApiServer(dir, onEnd), build()])
    const tools = { ...context, helm, kubectl }
    await installAll(tools)
    await upgrade(tools)
    await serve(tools)
  }
}

async function get({ kubectl }: Tools, namespace: string, ...what: readonly string[]): Promise<KubernetesObject> {
  return JSON.parse((await kubectl(["get", "-n", namespace, "-o", "json", ...what])).stdout.toString())
}

/** Returns a stand-in for a custom resource definition of the Prometheus operator. It accepts any fields. */
const definitionOf = (kind: string) => ({
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  metadata: { name: `${kind.toLowerCase()}s.monitoring.coreos.com` },
  spec: {
    group: "monitoring.coreos.com",
    scope: "Namespaced",
    names: { kind, plural: `${kind.toLowerCase()}s` },
    versions: [
      {
        name: "v1",
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } }
      }
    ]
  }
})

/** Installs from a packaged chart, as from a repository, so the symlink to the dashboards must have become files. */
async function installAll(tools: Tools): Promise<void> {
  const { helm, kubectl, say } = tools
  const create = (object: object, ...flags: readonly string[]) =>
    kubectl(["create", "-f", "-", ...flags], { input: JSON.stringify(object) })
  for (const kind of ["ServiceMonitor", "PrometheusRule"]) await create(definitionOf(kind))
  await kubectl(["wait", "--for=condition=Established", "customresourcedefinitions", "--all"])
  await helm(["package", chart, "--version=1.0.0"])
  for (const [name, values] of Object.entries(accepted)) {
    const labels = { "pod-security.kubernetes.io/enforce": "hostNetwork" in values ? "privileged" : "restricted" }
    await create({ apiVersion: "v1", kind: "Namespace", metadata: { name, labels } })
    await create({ apiVersion: "v1", kind: "ServiceAccount", metadata: { name: "default", namespace: name } })
    await helm(["install", "meridian", "meridian-1.0.0.tgz", "-n", name, "--values=-"], given(values))
    const [{ spec }] = (await get(tools, name, "deployments,statefulsets"))["items"]
    const pod = { ...spec.template, apiVersion: "v1", kind: "Pod", metadata: { name: "agent", namespace: name } }
    await create(pod, "--dry-run=server")
  }
  const { data } = await get(tools, "everything", "configmap/meridian-dashboards")
  const files = dashboards().map(({ file }) => [`meridian-${file}`, readFileSync(join(dashboardsFolder, file), "utf8")])
  assert.deepEqual(data, Object.fromEntries(files))
  const { groups } = (await get(tools, "everything", "prometheusrule/meridian"))["spec"]
  assert.deepEqual(
    groups.flatMap((group) => group.rules),
    rules().filter(({ alert }) => alert !== "MeridianClockWrong")
  )
  const { ingress } = (await get(tools, "everything", "networkpolicy/meridian"))["spec"]
  const opened = ingress.map(({ ports, from }) => `${ports.map(({ port }) => port)} from ${from?.length ?? "all"}`)
  assert.deepEqual(opened, ["9096,9366,9626 from all", "7092 from 2", "8080 from 1"])
  const { selector } = (await get(tools, "everything", "servicemonitor/meridian"))["spec"]
  const selected = Object.entries(selector.matchLabels).map(([label, value]) => `${label}=${String(value)}`)
  const { items } = await get(tools, "everything", "services", "-l", selected.join())
  assert.deepEqual(
    items.map(({ metadata }) => metadata.name),
    ["meridian-agents"]
  )
  say(`${Object.keys(accepted).length} releases are installed, and their pods admitted`)
}

async function upgrade(tools: Tools): Promise<void> {
  const { helm, kubectl } = tools
  await kubectl(["scale", "-n", "everything", "deployment/meridian", "--replicas=10"])
  const before = await get(tools, "everything", "deployment/meridian")
  const listeners = [...(topology["listeners"] as object[]), { name: "more", port: 9100 }]
  const values = { ...accepted.everything, ...withTopology({ ...withZones(["a", "b"]), listeners }) }
  await helm(["upgrade", "meridian", chart, "-n", "everything", "--values=-"], given(values))
  const after = await get(tools, "everything", "deployment/meridian")
  assert.deepEqual(
    after["spec"],
    { ...before["spec"], replicas: 10 },
    "a new listener replaces no pod, and the count stays"
  )
  const { ports } = (await get(tools, "everything", "service/meridian"))["spec"]
  assert.deepEqual(ports.map(({ port }) => port).sort(), [9096, 9100, 9366, 9370, 9626, 9630])
  assert.match((await get(tools, "everything", "configmap/meridian"))["data"]["topology.yaml"], /"port":9100/)
}

/**
 * Runs the README's cluster with directories as buckets, on free ports. In one region, an agent's zone comes from its
 * subnet, and in the other from its node.
 */
async function serve(tools: Tools): Promise<void> {
  const { dir, onEnd, say } = tools
  const postgres = await startPostgres({ logFile: join(dir, "postgres.log") })
  onEnd(postgres.stop)
  const authority = /^openssl (.*)$/m.exec(readme)![1]!.split(" ")
  await run("openssl", authority, { cwd: dir, deadlineMs: stepDeadlineMs })
  const base = await freePorts()
  const buckets = (topology["buckets"] as Array<{ name: string }>).map((bucket) => {
    mkdirSync(join(dir, "buckets", bucket.name), { recursive: true })
    return { ...bucket, url: `file:///shared/${bucket.name}?fsync=false` }
  })
  const values = {
    ...withTopology({
      ...withZones(["a", "b"]),
      buckets,
      metadata: { url: postgres.url().replace(POSTGRES_PASSWORD, "${env:DATABASE_PASSWORD}") },
      listeners: (topology["listeners"] as object[]).map((listener, index) => ({ ...listener, port: base + index })),
      // By default, Helm prints numbers from 10^6 upwards with an exponent.
      settings: { "cache.bytes": 67_108_864, "metadata.standby.required": false }
    }),
    listenHost: "$(POD_IP)",
    ports: { peer: base + 50, http: base + 51 },
    extraVolumes: [{ name: "shared", persistentVolumeClaim: { claimName: "shared" } }],
    extraVolumeMounts: [{ name: "shared", mountPath: "/shared" }]
  }
  const subnets = { b: ["127.0.0.0/8"] }
  const inEast = await release(tools, "us-east-1", { ...values, subnets, clientSubnets: subnets })
  const inWest = await release(tools, "us-west-2", values)
  const answers = (pod: Pod, what: Parameters<Pod["ask"]>[0], status: number) =>
    until(`${what} answers ${status}`, stepDeadlineMs, async () => (await pod.ask(what)) === status)
  const passesProbes = async (pod: Pod) => {
    for (const probe of ["startupProbe", "readinessProbe", "livenessProbe"] as const) await answers(pod, probe, 200)
  }
  // Both pods have the same name, as the pods of two StatefulSets would.
  const [east, west] = [inEast("meridian-0", "127.0.0.2", "buckets"), inWest("meridian-0", "127.0.0.3", "buckets")]
  await Promise.all([east, west].map(passesProbes))
  for (const host of ["127.0.0.2", "127.0.0.3"]) {
    const metrics = `http://${host}:${base + 51}/metrics`
    assert.equal((await fetch(metrics)).status, 401)
    assert.match(await (await fetch(metrics, withToken)).text(), /^meridian_ready\{.*zone="b"/m)
  }

  const login = [
    "security.protocol=SASL_SSL",
    "ssl.ca.location=ca.crt",
    "sasl.mechanism=SCRAM-SHA-512",
    "sasl.username=admin",
    `sasl.password=${ADMIN_PASSWORD}`
  ]
  writeFileSync(join(dir, "admin.properties"), login.join("\n"))
  const options = { cwd: dir, deadlineMs: stepDeadlineMs }
  const meridian = (...args: readonly string[]) =>
    run(
      process.execPath,
      [bundle, ...args, `--bootstrap-server=127.0.0.3:${base}`, "--command-config=admin.properties"],
      options
    )
  const kcat = (host: string, args: readonly string[], input = "") =>
    run("kcat", ["-F", "admin.properties", "-b", `${host}:${base}`, "-t", "orders", ...args], { ...options, input })
  await until("the first user can log in", stepDeadlineMs, () => meridian("users", "list").then(Boolean, () => false))
  await kcat("127.0.0.2", ["-P"], "first\n")
  assert.equal((await kcat("127.0.0.3", ["-C", "-o", "beginning", "-c", "1"])).stdout.toString(), "first\n")
  say("a record is written in one region and read in another, with TLS and a login")

  const broken = inEast("meridian-1", "127.0.0.4", "no-buckets")
  await until("it has found that its buckets are missing", 60_000, async () =>
    /does not accept writes/.test(
      await fetch(`http://127.0.0.4:${base + 51}/ready`, withToken).then((answer) => answer.text(), String)
    )
  )
  assert.equal(await broken.ask("startupProbe"), 503, "a rollout stops at an agent without buckets")
  await stop(broken.process)

  await meridian("region", "drain", "us-east-1")
  const successor = inEast("meridian-2", "127.0.0.5", "buckets")
  for (const pod of [east, successor]) {
    await passesProbes(pod)
    await answers(pod, "/ready", 503)
    await passesProbes(pod)
  }
  assert.match(
    await (await fetch(`http://127.0.0.2:${base + 51}/metrics`, withToken)).text(),
    /^meridian_region_drained\{.*\} 1$/m
  )
  await kcat("127.0.0.5", ["-P"], "second\n")
  say("in a drained region old and new pods pass their probes, and clients still bootstrap there")
}

/** Applies the chart for Kubernetes 1.35. Returns a function that starts one of its pods on a node in zone b. */
async function release(tools: Tools, region: string, values: Values) {
  const { dir, helm, kubectl, onEnd } = tools
  const passwords = [
    `database-password=${POSTGRES_PASSWORD}`,
    `admin-password=${ADMIN_PASSWORD}`,
    `http-token=${HTTP_TOKEN}`
  ]
  await kubectl(["create", "namespace", region])
  await kubectl(["create", "-n", region, "secret", "tls", "meridian-ca", "--cert=ca.crt", "--key=ca.key"])
  await kubectl([
    "create",
    "-n",
    region,
    "secret",
    "generic",
    "meridian",
    ...passwords.map((pair) => `--from-literal=${pair}`)
  ])
  const args = ["template", "meridian", chart, "-n", region, "--kube-version=1.35.0", "--values=-"]
  await kubectl(["create", "-f", "-"], { input: (await helm(args, given({ ...values, region }))).stdout })
  const { spec } = (await get(tools, region, "deployment/meridian"))["spec"].template
  const { items: objects } = await get(tools, region, "configmaps,secrets")
  return (name: string, address: string, shared: string): Pod => {
    const fields = {
      "metadata.name": name,
      "status.podIP": address,
      "metadata.labels['topology.kubernetes.io/zone']": "b"
    }
    const pod = startPod({
      dir: join(dir, `${region}-${name}`),
      spec,
      objects,
      fields,
      volumes: { shared: join(dir, shared) }
    })
    onEnd(() => stop(pod.process))
    return pod
  }
}
