/**
 * The target `systemd`. Each machine has a folder with terraform/systemd/install.sh and two trees of files, `agent` and
 * `database`, which the script copies to the machine's root.
 */
import { fileURLToPath } from "node:url"
import { packageRoot } from "../../version.ts"
import { type DatabaseNode } from "./database.ts"
import { type Deployment, TOPOLOGY_FILE, tokenFileOf, topologyDigestOf } from "./deployment.ts"
import { type Layout, type Machine } from "./layout.ts"
import { copy, copyPrograms, isUnit, nodeFiles, within, type OutputFile, type Renderer } from "./output-files.ts"
import { SECRETS_FOLDER } from "./secrets.ts"

const TEMPLATES = new URL("terraform/systemd/", packageRoot)

/** Moves units and scripts to their places on a machine. */
const installed = (files: ReadonlyArray<OutputFile>): ReadonlyArray<OutputFile> =>
  files.flatMap((file) => within(isUnit(file) ? "etc/systemd/system" : "opt/meridian", [file]))

const filesOf = (texts: Readonly<Record<string, string>>, kind: "public" | "secret"): ReadonlyArray<OutputFile> =>
  Object.entries(texts).map(([path, text]) => ({ path, text, kind }))

/**
 * A change of these variables restarts the agent. They list the database nodes, because an agent that has lost the primary
 * to a node that it does not know cannot reload its topology.
 */
const machineVariables = ({ id, databaseMachines }: Layout, { region, address }: Machine): string =>
  `DEPLOYMENT=${id}
REGION=${region}
ADDRESS=${address}
DATABASE_NODES=${databaseMachines.map((node) => node.address).join(",")}
`

/** With these variables, install.sh asks the agent whether it uses the topology, and then deletes the other secrets. */
const topologyVariables = ({ topology, topologyText, agentSecrets }: Deployment): string =>
  `DIGEST=${topologyDigestOf(topologyText)}
TOKEN_FILE=${tokenFileOf(topology)}
SECRETS='${Object.keys(agentSecrets).join(" ")}'
`

const agentFiles = (deployment: Deployment, machine: Machine): ReadonlyArray<OutputFile> => [
  ...installed(copyPrograms(new URL("agent/", TEMPLATES))),
  ...within("etc/meridian/agent", [
    { path: TOPOLOGY_FILE, text: deployment.topologyText },
    { path: "topology.env", text: topologyVariables(deployment) },
    { path: "machine.env", text: machineVariables(deployment.layout, machine) },
    ...within(SECRETS_FOLDER, filesOf(deployment.agentSecrets, "secret"))
  ])
]

const databaseFiles = (layout: Layout, { files, secrets }: DatabaseNode): ReadonlyArray<OutputFile> => [
  ...installed([...nodeFiles(layout), ...copyPrograms(new URL("database/", TEMPLATES))]),
  ...within("etc/meridian", [...filesOf(files, "public"), ...within(SECRETS_FOLDER, filesOf(secrets, "secret"))])
]

const machineFiles = (deployment: Deployment, machine: Machine): ReadonlyArray<OutputFile> => {
  const node = deployment.databaseNodes.find(({ address }) => address === machine.address)
  return within(`machines/${machine.address}`, [
    copy(TEMPLATES, "install.sh"),
    ...within("agent", agentFiles(deployment, machine)),
    ...within("database", node === undefined ? [] : databaseFiles(deployment.layout, node))
  ])
}

export const renderSystemd: Renderer = (deployment, folder) => ({
  files: [
    ...["deploy.sh", "pack-program.sh"].map((name) => copy(TEMPLATES, name)),
    { path: "program-path", text: `${fileURLToPath(packageRoot)}\n` },
    ...deployment.layout.machines.flatMap((machine) => machineFiles(deployment, machine))
  ],
  commands: [`${folder}/deploy.sh`]
})
