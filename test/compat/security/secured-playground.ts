/** A playground of three regions with the listeners, certificates and settings of secured-kafka.ts. */
import { renameSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { PLAYGROUND_REGIONS, PORTS_PER_REGION, topologyText } from "../../../bin/commands/playground/plan.ts"
import { withFlags } from "../../../bin/commands/playground/topology-flags.ts"
import { type Agent, agentAt } from "../../system/cluster-agent.ts"
import { type Cluster, agentPid, startPlayground } from "../../system/harness.ts"
import { type Credentials } from "./credentials.ts"
import { type SecuredBroker } from "./secured-broker.ts"

export interface Security {
  /** The default is all three protocols. */
  readonly protocols?: ReadonlyArray<keyof SecuredBroker["ports"]>
  /** Settings in addition to those of the credentials. ACLs are enforced unless these settings override `acl.mode`. */
  readonly settings?: Readonly<Record<string, string>>
}

export interface SecuredPlayground extends Cluster {
  /** One agent per region. A killed agent is not restarted. */
  readonly agents: ReadonlyArray<SecuredBroker & Pick<Agent, "metrics" | "http">>
  /** Replaces the topology file. The agents apply the change one after another. */
  readonly change: (security: Security) => void
}

/** With "open", the playground starts without any security configuration. */
export async function startSecuredPlayground(
  credentials: Credentials,
  dir: string,
  security: Security | "open"
): Promise<SecuredPlayground> {
  const topology = (port: number): string =>
    security === "open" ? topologyText() : securedTopology(credentials, port, security)
  const cluster = await startPlayground(dir, { topology, restart: "never" })
  const portBase = Number(cluster.bootstrap[0]!.split(":")[1])
  const agents = PLAYGROUND_REGIONS.map((regionName, region) => {
    const [name, offset] = [`${regionName}-1`, region * PORTS_PER_REGION]
    const { metrics, http } = agentAt({
      name,
      region,
      httpPort: cluster.httpPort + offset,
      pid: () => agentPid(dir, name)
    })
    return { name: "Meridian", credentials, ports: portsFrom(portBase + offset), metrics, http }
  })
  const change = (next: Security): void => {
    writeFileSync(join(dir, "next.yaml"), securedTopology(credentials, portBase, next))
    renameSync(join(dir, "next.yaml"), join(dir, "topology.yaml"))
  }
  return { ...cluster, agents, change }
}

/** The extra listeners use the ports that additional agents of the region would have. */
const portsFrom = (port: number): SecuredBroker["ports"] => ({ PLAINTEXT: port, SSL: port + 1, SASL_SSL: port + 2 })

function securedTopology(credentials: Credentials, portBase: number, security: Security): string {
  const { protocols = ["PLAINTEXT", "SSL", "SASL_SSL"] } = security
  const tls = { certificate: credentials.broker.certFile, key: credentials.broker.keyFile, ca: credentials.caFile }
  const settings = {
    ...credentials.settings,
    "acl.mode": "enforce",
    "allow.anonymous.http": "true",
    ...security.settings
  }
  const flags = {
    portBase,
    listeners: protocols.map((protocol) => `${protocol}=${portsFrom(portBase)[protocol]}`),
    settings: Object.entries(settings).map(([name, value]) => `${name}=${value}`)
  }
  const edited = withFlags(`${topologyText()}security:\n  tls: ${JSON.stringify(tls)}\n`, flags, PLAYGROUND_REGIONS)
  if ("problem" in edited) throw new Error(edited.problem)
  return edited.text
}
