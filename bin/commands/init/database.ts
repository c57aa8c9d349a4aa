/**
 * The database tier: PostgreSQL under Patroni, etcd and early failover on three machines. Every value comes from
 * terraform/modules/postgres-config, whose main.tf builds the same files for the nodes on AWS.
 */
import { readFileSync } from "node:fs"
import { parse, stringify } from "yaml"
import { packageRoot } from "../../version.ts"
import { jsonText } from "../shared/output.ts"
import { type Layout, type Machine } from "./layout.ts"
import { secretPath, secretReference, type Secrets } from "./secrets.ts"

export const DATABASE_MODULE = new URL("terraform/modules/postgres-config/", packageRoot)
export const DATABASE_PASSWORD = "database-password"
/** Agents have the key of the cluster's CA, with which they could become the superuser, so the database has its own. */
const DATABASE_CA = "database-ca"
/** This is a quarter of a disk of 20 GiB. A node overrides it if it can measure its disk. */
const WAL_MIB = 5_120

export interface DatabaseNode extends Machine {
  /** The configuration files, by their paths in the node's /etc/meridian. */
  readonly files: Readonly<Record<string, string>>
  /** The files of the node's /etc/meridian/secrets, which only the user postgres may read. */
  readonly secrets: Readonly<Record<string, string>>
}

/** settings/node.yaml describes these names. */
interface NodeValues extends Machine {
  readonly cluster: string
  readonly wal_mib: number
}

const readSettings = (name: string): string => readFileSync(new URL(`settings/${name}`, DATABASE_MODULE), "utf8")

const NODE_LAYOUT: {
  readonly ports: Readonly<Record<string, number>>
  readonly paths: Readonly<Record<string, string>>
  readonly common_name: string
  readonly postgres_version: number
} = parse(readSettings("layout.yaml"))

/** Records the default version, so that the deployment keeps it when the default changes. */
export const withPostgresVersion = (layout: Layout): Layout =>
  layout.databaseUrl === undefined
    ? { ...layout, postgresVersion: layout.postgresVersion ?? NODE_LAYOUT.postgres_version }
    : layout

export const renderNodeSettings = (node: NodeValues): Record<"etcd" | "bootstrap" | "patroni", Record<string, any>> => {
  const [, patroni] = /^patroni==(\S+)/m.exec(readFileSync(new URL("node/requirements.txt", DATABASE_MODULE), "utf8"))!
  const values = { ...NODE_LAYOUT, ...node, patroni }
  const valueOf = (path: string): unknown => path.split(".").reduce((parent: any, name) => parent[name], values)
  return parse(readSettings("node.yaml").replaceAll(/\$\{(.*?)\}/g, (_, path: string) => String(valueOf(path))))
}

export const addDatabaseSecrets = ({ cluster }: Layout, secrets: Secrets): void => {
  secrets.addCertificate(DATABASE_CA, { subject: `Database of Meridian ${cluster}`, isAuthority: true })
  secrets.addRandom(DATABASE_PASSWORD)
}

export const databaseUrlOf = ({ address }: Machine): string =>
  `postgres://meridian:${secretReference(DATABASE_PASSWORD)}@${address}:${NODE_LAYOUT.ports["postgres"]}/meridian` +
  `?sslmode=verify-full&sslrootcert=${secretPath(`${DATABASE_CA}.crt`)}`

/** Issues a certificate for each node that has none. */
export const buildDatabaseNodes = (layout: Layout, secrets: Secrets): ReadonlyArray<DatabaseNode> => {
  const { cluster, databaseMachines } = layout
  return databaseMachines.map(({ region, address }) => {
    const { ports, paths, common_name: subject } = NODE_LAYOUT
    const founder = databaseMachines[0]!.region
    const { etcd, bootstrap, patroni } = renderNodeSettings({ cluster, region, address, wal_mib: WAL_MIB })
    const { maximum_lag_on_failover, check_timeline, postgresql } = bootstrap["dcs"]
    const node = {
      scope: cluster,
      region,
      address,
      founder,
      addresses: Object.fromEntries(databaseMachines.map((machine) => [machine.region, machine.address])),
      ports,
      paths,
      etcd_flags: etcd,
      early_failover_seconds: postgresql.parameters["meridian.failover_seconds"],
      cluster_settings: { maximum_lag_on_failover, check_timeline }
    }
    secrets.addCertificate(`database-${address}`, { subject, hosts: [address] }, DATABASE_CA)
    const { cert, key } = secrets.certificate(`database-${address}`)
    return {
      region,
      address,
      files: {
        "node.json": jsonText(node),
        // Patroni reads YAML 1.1, in which an unquoted `on` is a boolean.
        "patroni/10-cluster.yml": stringify(region === founder ? { ...patroni, bootstrap } : patroni, {
          version: "1.1"
        })
      },
      secrets: {
        "ca.crt": secrets.get(`${DATABASE_CA}.crt`),
        "node.crt": cert,
        "node.key": key,
        "agents.password": secrets.get(DATABASE_PASSWORD)
      }
    }
  })
}
