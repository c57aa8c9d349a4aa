/**
 * Values for the Helm chart: sets that it must accept, starting with the one in its README, and invalid sets with the
 * errors that it must report.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { parse } from "yaml"

export type Values = Readonly<Record<string, unknown>>

export const chart = fileURLToPath(new URL("../../../terraform/chart", import.meta.url))
export const readme = readFileSync(join(chart, "README.md"), "utf8")

const [topologyText, valuesText, poolsText, agentGroupsText] = [...readme.matchAll(/```yaml\n(.*?)```/gs)].map(
  ([, block]) => block!
)
export const topology = parse(topologyText!) as Values
export const documented: Values = {
  ...(parse(valuesText!) as Values),
  region: "us-east-1",
  topology: topologyText
}

export const withTopology = (fields: Values): Values => ({ topology: { ...topology, ...fields } })

export const withZones = (zones: readonly string[]): Values => ({
  regions: [{ name: "us-east-1", zones }, { name: "us-west-2", zones }, { name: "eu-west-1" }]
})

const zoned = withTopology(withZones(["a", "b"]))
const withCloud = withTopology({ regions: [...(topology["regions"] as object[]), { name: "cloud", agents: false }] })
const ANONYMOUS = { "allow.remote.anonymous.clients": true }
const http = { token: "${env:HTTP_TOKEN}" }
export const MONITORED = { serviceMonitor: { enabled: true, token: { secret: "meridian", key: "http-token" } } }
export const withTls = (tls: Values): Values => withTopology({ security: { http, tls } })
const network = [{ ipBlock: { cidr: "10.0.0.0/8" } }]

/** Each set is applied on top of `documented`. */
export const accepted = {
  documented: {},
  everything: {
    ...zoned,
    subnets: { a: ["10.1.0.0/20", "fd00::/64"], b: ["10.1.16.0/20"] },
    clientSubnets: { a: ["10.2.0.0/20"] },
    image: { repository: "registry.example.com/meridian", digest: `sha256:${"0".repeat(64)}` },
    imagePullSecrets: [{ name: "registry" }],
    autoscaling: { enabled: true },
    podDisruptionBudget: { maxUnavailable: "25%" },
    spread: { zones: "DoNotSchedule", nodes: "None" },
    nodeSelector: { pool: "kafka" },
    tolerations: [{ key: "kafka", operator: "Exists" }],
    service: {
      type: "LoadBalancer",
      externalTrafficPolicy: "Local",
      loadBalancerSourceRanges: ["10.0.0.0/8"],
      annotations: { internal: "true" }
    },
    networkPolicy: {
      enabled: true,
      agents: network,
      monitoring: [{ namespaceSelector: {} }],
      egress: [{ ports: [{ port: 443 }] }]
    },
    serviceMonitor: { enabled: true, labels: { release: "monitoring" }, token: { secret: "meridian", key: "token" } },
    prometheusRule: { enabled: true, without: ["MeridianClockWrong"] },
    dashboards: { enabled: true, annotations: { grafana_folder: "Meridian" } },
    podLabels: { team: "orders" },
    podAnnotations: { note: "a: b" },
    extraArgs: ["--setting=cache.bytes=268435456"],
    extraEnv: [{ name: "OTEL_EXPORTER_OTLP_ENDPOINT", value: "http://$(NODE_IP):4318" }],
    extraEnvFrom: [{ secretRef: { name: "more" } }]
  },
  stateful: {
    ...withTopology({ ...withZones(["a", "b"]), listeners: [], security: {}, settings: ANONYMOUS }),
    kind: "StatefulSet",
    zone: "b",
    advertisedHost: "$(POD_NAME).meridian-agents.$(POD_NAMESPACE).svc.cluster.local",
    listenHost: "::",
    spread: { zones: "None", nodes: "None" },
    pools: { workers: { roles: ["background"], advertisedHost: "$(POD_IP)" } },
    fullnameOverride: "n".repeat(52)
  },
  pools: {
    ...(parse(poolsText!) as Values),
    autoscaling: { enabled: true },
    networkPolicy: { enabled: true, agents: network }
  },
  grouped: {
    ...(parse(agentGroupsText!) as Values),
    service: { type: "LoadBalancer", annotations: { "external-dns.alpha.kubernetes.io/hostname": "kafka.example.com" } }
  },
  background: { ...withCloud, region: "cloud", roles: ["background"] },
  upgrading: {
    ...withTopology({ listeners: [], security: {} }),
    extraArgs: ["--setting=allow.remote.anonymous.clients=true"],
    extraEnv: [{ name: "MERIDIAN_SETTING_ALLOW_ANONYMOUS_HTTP", value: "true" }]
  },
  nodes: { hostNetwork: true, serviceAccount: { create: false }, podDisruptionBudget: { enabled: false } }
} satisfies Record<string, Values>

export const refused: ReadonlyArray<readonly [Values, RegExp]> = [
  [{ replicaCount: 3 }, /'replicaCount' not allowed/],
  [{ secretEnv: { A: { secret: "a" } } }, /secretEnv\/A.*missing property 'key'/s],
  [{ topology: null }, /topology is missing: .* --set-file/],
  [{ topology: "topology.yaml" }, /topology must be the text of the file/],
  [{ topology: "cluster: [" }, /topology is not YAML/],
  [{ region: "" }, /region is "": .* \(eu-west-1, us-east-1, us-west-2\)/],
  [withTopology({ regions: [{ name: "us-east-1", agents: false }, { name: "b" }] }), /that has agents \(b\)/],
  [{ image: {} }, /image.repository is missing/],
  [withTopology({ metadata: { url: "sqlite:metadata.db" } }), /a database that only one pod could use/],
  [withTopology({ buckets: [{ name: "b", url: "file:b" }] }), /bucket b .* would be lost with its pod/],
  [{ secretEnv: {} }, /add secretEnv.DATABASE_PASSWORD/],
  [{ secretMounts: [] }, /add meridian-ca to secretMounts/],
  [{ ...zoned, zone: "a", subnets: { a: ["10.0.0.0/8"] } }, /set only one of them/],
  [{ ...zoned, zone: "c" }, /c is not a zone of us-east-1: the topology lists \[a, b\]/],
  [{ ...zoned, zone: "a", clientSubnets: { c: ["10.0.0.0/8"] } }, /c is not a zone of us-east-1/],
  [zoned, /Kubernetes v1.34.0 does not expose a pod's zone/],
  [{ ports: { http: 9366 } }, /must use different ports, but they use 7092, 9366, 9096, 9366, 9626/],
  [withTopology({ listeners: [] }), /without authentication: .*allow.remote.anonymous.clients/],
  [withTopology({ listeners: [{ name: "a", port: 9094, protocol: "SSL" }] }), /without authentication/],
  [withTopology({ security: {}, settings: {} }), /the HTTP port would show the names/],
  [
    withTopology({ listeners: [], security: {}, settings: { ...ANONYMOUS, "acl.mode": "enforce" } }),
    /the HTTP port would/
  ],
  [{ advertisedHost: "kafka.example.com" }, /advertisedHost is the same for all agents/],
  [{ advertisedHost: "$(PODIP)" }, /advertisedHost has \$\(PODIP\), which is not set in the pods/],
  [{ listenHost: "127.0.0.1" }, /listenHost is loopback/],
  [{ image: { repository: "registry.example.com:5000/meridian:0.1.0" } }, /image.repository has a tag/],
  [withTopology({ listners: [] }), /the unknown field listners/],
  [{ fullnameOverride: "My_Kafka" }, /fullnameOverride/],
  [{ terminationGracePeriodSeconds: 5 }, /must be at least 10/],
  [{ autoscaling: { enabled: true, minReplicas: 20 } }, /minReplicas is above/],
  [{ autoscaling: { enabled: true }, resources: null }, /resources.requests.cpu: set it/],
  [{ pools: { more: { roles: ["serve"] } } }, /pools\/more\/roles\/0/],
  [{ pools: { more: { roles: ["mirror"], replicas: "two" } } }, /pools\/more\/replicas/],
  [
    { pools: { more: { roles: ["mirror"], autoscaling: { enabled: true, maxReplicas: 1 } } } },
    /pools.more.autoscaling.minReplicas is above/
  ],
  [{ ...accepted.stateful, pools: { more: { roles: ["mirror"] } } }, /set pools.more.advertisedHost/],
  [{ ...accepted.stateful, agentGroups: { etl: {} } }, /set agentGroups.etl.advertisedHost/],
  [{ agentGroups: { "data-sciences": {} } }, /data-sciences/],
  [{ agentGroups: { "etl-agents": {} } }, /etl-agents/],
  [{ agentGroups: { etl: { roles: ["mirror"] } } }, /agentGroups\/etl/],
  [{ ...accepted.background, agentGroups: { etl: {} } }, /region is "cloud"/],
  [{ ...withCloud, region: "cloud", roles: ["background", "mirror"] }, /region is "cloud"/],
  [{ networkPolicy: { enabled: true } }, /lock out the agents of other regions: .* of their nodes/],
  [{ networkPolicy: { enabled: true, agents: network }, serviceMonitor: { enabled: true } }, /lock out Prometheus/],
  // The README's topology has an HTTP token.
  [{ serviceMonitor: { enabled: true } }, /set serviceMonitor.token/],
  [{ ...MONITORED, ...withTls({ certificate: "a.crt", key: "a.key" }) }, /set serviceMonitor.tlsConfig/],
  [withTopology({ security: { http } }), /the HTTP token would be sent in plaintext/],
  [{ prometheusRule: { enabled: true, without: ["Nothing"] } }, /lists Nothing, which is not an alert/]
]
