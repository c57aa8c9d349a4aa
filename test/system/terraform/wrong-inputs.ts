/**
 * Every validation rule of the module's inputs must reject a wrong input at plan time with its own message, and every
 * check in warnings.tf must warn. The rules need no provider, so they are planned without the resources, in a fraction
 * of a second each.
 */
import { strict as assert } from "node:assert"
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { type Terraform, wordsOf } from "../../peers/terraform/terraform.ts"

const east = { number: 1, zones: ["use1-az1", "use1-az2"] }
const west = { number: 2, zones: ["usw2-az1", "usw2-az2"] }
const sydney = { number: 3, zones: ["apse2-az1", "apse2-az2"] }
const regions = { "us-east-1": east, "us-west-2": west, "ap-southeast-2": sydney }
const image = "123456789012.dkr.ecr.{region}.amazonaws.com/meridian:1"
const right = { name: "orders", image, regions, home_region: "us-east-1" }

const inWest = (fields: object) => ({ regions: { ...regions, "us-west-2": { ...west, ...fields } } })
const express = (...zones: string[]) => ({ regions: { "us-east-1": { ...east, express_zones: zones } } })
const zonal = express("use1-az4", "use1-az5", "use1-az6")
const network = { vpc_id: "vpc-1", subnet_ids: { "usw2-az1": "subnet-1", "usw2-az2": "subnet-2" } }
const cidr = "10.2.0.0/16"
const database = { existing_database_url: "postgres://meridian@host/meridian", existing_database_password: "secret" }
const google = { region: "gcp-us-central1", url: "gs://orders", credential_field: "json" }
const others = (buckets: object) => ({
  other_buckets: buckets,
  other_bucket_credentials: Object.fromEntries(Object.keys(buckets).map((name) => [name, "secret"])),
  nat_gateways: true
})
const pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
const mtls = { login_methods: ["mtls"], client_ca_certificate: pem }
const jwks = { "sasl.oauthbearer.jwks.endpoint.url": "https://login.example.com/keys" }

const pool = (fields: object) => ({ pools: { workers: { roles: ["background"], ...fields } } })

const agentGroup = (fields: object) => ({ agent_groups: { "data-science": fields } })

const fourRegions = { ...regions, "eu-west-1": { number: 4, zones: ["euw1-az1", "euw1-az2"] } }

const accepted: readonly object[] = [
  { postgres: {}, preserve_client_ip: false },
  {
    regions: fourRegions,
    postgres: { regions: Object.keys(regions), key_names: { "us-east-1": "operator" } },
    operator_cidrs: [cidr]
  },
  agentGroup({ read_only: true, regions: ["us-east-1"], cpu: 4096, memory: 8192 }),
  {},
  pool({ regions: ["us-east-1"], cpu: 4096, memory: 8192 }),
  { ...zonal, login_methods: ["plaintext"] },
  { ...others({ google }), quorum_writes: 3 },
  { ...database, ...inWest({ database_url: "postgresql://meridian@[::1]:5433/meridian?sslmode=require" }) },
  { ...database, existing_database_url: "postgres://meridian@a:1,[::1]:2/meridian?target_session_attrs=read-write" },
  { ...database, existing_database_url: "postgres://meridian@/meridian?host=a,b&port=5433" },
  { existing_database_url: "postgres://meridian@host/meridian?auth=aws-iam" },
  { state: "us-west-2", existing_database_url: database.existing_database_url, ca_certificate: pem },
  { ...inWest({ cidr, existing_network: network }), peering: false, cloud_map: false, http_token: "t".repeat(32) },
  {
    ...mtls,
    login_methods: ["mtls", "plaintext"],
    cloud_map: true,
    nat_gateways: true,
    settings: {
      ...jwks,
      "num.partitions": 12,
      "cache.per.zone": true,
      "sasl.enabled.mechanisms": "PLAIN, SCRAM-SHA-512",
      "acl.mode": "enforce",
      "super.users": "User:CN=admin"
    }
  }
]

/** Inputs that are accepted, each with all the warnings that it must cause. */
const warned: ReadonlyArray<readonly [readonly string[], object]> = [
  [["need 6 ports, but ECS allows 5", "turns ACLs off on all listeners"], { login_methods: ["scram", "plaintext"] }],
  [
    ["Nobody can log in", "a region without a database node"],
    { regions: fourRegions, postgres: { regions: Object.keys(regions), key_names: { "eu-west-1": "operator" } } }
  ],
  [["hide the clients' addresses"], { preserve_client_ip: false, settings: { "leader.spread.by.address": true } }],
  [["No client can administer this cluster", "would then reject every OAuth token"], { ...mtls, settings: jwks }]
]

const refused: ReadonlyArray<readonly [string, object]> = [
  ["name must have at most 20", { name: "Orders" }],
  ["image needs a digest, or a tag", { image: image.replace(/1$/, "latest") }],
  ["Agents cannot pull this image", { image: image.replace("{region}", "us-east-1") }],
  ["regions has 2, but a cluster needs three", { regions: { "us-east-1": east, "us-west-2": west } }],
  ["regions has 1, but a cluster needs three", { regions: { "us-east-1": east } }],
  ["must be AWS regions", { regions: { ...regions, mars: { number: 4, zones: ["mars-az1", "mars-az2"] } } }],
  ["Each region needs a unique number", inWest({ number: 1 })],
  ["Each region needs a unique number", inWest({ number: 2.5 })],
  ["two or more different zones", inWest({ zones: ["usw2-az1", "usw2-az1"] })],
  ["zones must be zone IDs in their own region", inWest({ zones: ["us-west-2a", "us-west-2b"] })],
  ["express_zones has a zone of another region", express("use1-az4", "use1-az5", "usw2-az1")],
  ["express_zones applies only to a single-region", inWest({ express_zones: ["usw2-az1", "usw2-az3", "usw2-az4"] })],
  ["express_zones needs three or more", express("use1-az4", "use1-az5")],
  [
    "Two regions have the same bucket_name",
    { regions: { ...inWest({ bucket_name: "same" }).regions, "us-east-1": { ...east, bucket_name: "same" } } }
  ],
  ["A bucket_name must have 3 to 63", inWest({ bucket_name: "Orders_West" })],
  ["A kms_key_arn must be", inWest({ kms_key_arn: "arn:aws:kms:us-east-1:123456789012:key/1" })],
  ["A cidr must be an IPv4 CIDR block", inWest({ cidr: "10.2.3.4/16" })],
  ["must be from /16 to /20", inWest({ cidr: "10.2.0.0/24" })],
  ["The addresses of two regions overlap", inWest({ cidr: "10.201.16.0/20" })],
  ["existing_network needs cidr", inWest({ existing_network: network })],
  ["needs one subnet for each", inWest({ cidr, existing_network: { ...network, subnet_ids: { a: "subnet-1" } } })],
  ["existing_network.route_table_ids is empty", inWest({ cidr, existing_network: network })],
  ["agents_min must be at least 1", inWest({ agents_min: 0 })],
  ["A region's database_url is an additional endpoint", inWest({ database_url: database.existing_database_url })],
  ["A database_url must be", { ...database, ...inWest({ database_url: "postgres://meridian:secret@host/meridian" }) }],
  ["home_region must be one of the regions", { home_region: "eu-west-1" }],
  ["secondary_region must be one of the regions other", { secondary_region: "us-east-1" }],
  ["state must be all, global, or one", { state: "default" }],
  ["Names of other_buckets must be", others({ "Google Cloud": google })],
  ["needs a region of its own", others({ google: { ...google, region: "us-west-2" } })],
  ["Two of other_buckets have the same url", others({ google, again: { ...google, region: "gcp-us-east1" } })],
  ["needs a gs:// url with the credential_field json", others({ google: { ...google, credential_field: "sasToken" } })],
  ["cannot join a quorum of S3 Express", { ...zonal, ...others({ google }) }],
  ["Agents cannot reach other_buckets", { ...others({ google }), nat_gateways: false }],
  ["other_bucket_credentials needs an entry", { ...others({ google }), other_bucket_credentials: {} }],
  ["less than the 3 buckets: otherwise the loss of one stops all writes", { quorum_writes: 3 }],
  ["a majority of the 4 buckets", { ...others({ google }), quorum_writes: 2 }],
  ["nodes_per_region must be at least 3", { cockroachdb: { nodes_per_region: 1 } }],
  ["cockroachdb.backup_minutes must be", { cockroachdb: { backup_days: 3 } }],
  ["cockroachdb.version must be a major version", { cockroachdb: { version: "26.2.1" } }],
  ["Set only one of them", { ...database, postgres: {} }],
  ["postgres needs three regions to survive the loss of one", { ...zonal, postgres: {} }],
  ["postgres.regions must list exactly three", { postgres: { regions: ["us-east-1", "us-west-2", "us-west-2"] } }],
  ["postgres.regions must list exactly three", { regions: fourRegions, postgres: {} }],
  ["must be keys of regions", { postgres: { regions: ["us-east-1", "us-west-2", "eu-west-1"] } }],
  ["The nodes of postgres cannot reach each other", { postgres: {}, peering: false }],
  ["at least 2 GiB of memory", { postgres: { instance_type: "t3.micro" } }],
  ["postgres.disk_gib must be a whole number from 20", { postgres: { disk_gib: 8 } }],
  ["postgres.disk_gib must be a whole number from 20", { postgres: { disk_gib: 75_000 } }],
  ["secrets_region must be an AWS region", { secrets_region: "Ohio" }],
  ["existing_database_url must be", { ...database, existing_database_url: "postgres://meridian:secret@host/meridian" }],
  ["existing_database_url must be", { ...database, existing_database_url: "postgres://meridian@h/d?password=secret" }],
  ["needs existing_database_password", { existing_database_url: database.existing_database_url }],
  ["existing_database_ca_certificate must be the text", { ...database, existing_database_ca_certificate: "ca.crt" }],
  ["must fit the 64 KiB limit", { ...database, existing_database_ca_certificate: pem.repeat(2_000) }],
  ["login_methods needs one or more", { login_methods: ["kerberos"] }],
  ["mtls needs client_ca_certificate", { login_methods: ["mtls"] }],
  ["ca_certificate must be the text of a PEM file", { ca_certificate: "ca.crt", ca_key: "key" }],
  ["ca_certificate and ca_key must be set together", { ca_certificate: pem }],
  ["cloud_map cannot be false", { login_methods: ["scram", "plaintext"], cloud_map: false }],
  ["http_token must be one to four tokens", { http_token: "short" }],
  ["interface_endpoints must be short service names", { interface_endpoints: ["com.amazonaws.us-east-1.sts"] }],
  ["domain must be a name", { domain: "kafka.example." }],
  ["client_cidrs must be IPv4 CIDR blocks", { client_cidrs: ["10.20.0.0"] }],
  ["operator_cidrs must be IPv4 CIDR blocks", { operator_cidrs: ["office"] }],
  ["There is no setting flush.ms", { settings: { "flush.ms": 1 } }],
  ["flush.interval.ms from 0 to 60000", { settings: { "flush.interval.ms": 60_001 } }],
  ["flush.interval.ms from 0 to 60000", { settings: { "flush.interval.ms": "1s" } }],
  ["acl.mode accepts off, shadow, enforce", { settings: { "acl.mode": "on" } }],
  ["cache.per.zone accepts true, false", { settings: { "cache.per.zone": "yes" } }],
  ["capacity must be fargate or ec2", { capacity: "spot" }],
  ["architecture must be amd64 or arm64", { architecture: "x86" }],
  ["agent_cpu must be 512", { agent_cpu: 2 }],
  ["Fargate accepts multiples of 1024", { agent_memory: 1024 }],
  ["must be at most four vCPUs", { agent_cpu: 8192, cpu_target_percent: 60 }],
  ["The name agents belongs to the serving agents", { pools: { agents: { roles: ["mirror"] } } }],
  ["one or more of sequence, background and mirror", pool({ roles: ["serve"] })],
  ["one or more keys of regions", pool({ regions: ["eu-west-1"] })],
  ["its max must be at least its min", pool({ max: 1 })],
  ["A pool's cpu must be 512", pool({ cpu: 2048 })],
  ["If the pool autoscales", pool({ cpu: 4096, memory: 8192, max: 4 })],
  ["An agent group's name must have 1 to 12", { agent_groups: { "data-sciences": {} } }],
  ["An agent group's regions must be", agentGroup({ regions: [] })],
  ["its max at least its min", agentGroup({ max: 1 })],
  ["Set both cpu and memory of an agent group", agentGroup({ cpu: 4096 })],
  ["Each of sidecars must be JSON", { sidecars: ["collector"] }],
  ["log_retention_days must be one of", { log_retention_days: 10 }]
]

export async function checkWrongInputs(terraform: Terraform): Promise<number> {
  const folder = "rules"
  mkdirSync(join(terraform.root, folder))
  for (const file of ["variables.tf", "warnings.tf", "inputs.tf", "settings.json"]) {
    copyFileSync(join(terraform.root, "modules/meridian", file), join(terraform.root, folder, file))
  }
  const plan = (inputs: object, code: number) => {
    writeFileSync(join(terraform.root, folder, "terraform.tfvars.json"), JSON.stringify({ ...right, ...inputs }))
    // Each plan is too short to need Go's garbage collector or a second thread, and is much cheaper without them.
    return terraform.run(folder, ["plan"], { exitCodes: [code], env: { GOGC: "off", GOMAXPROCS: "1" } })
  }
  for (const [sentences, inputs] of [...accepted.map((inputs) => [[], inputs] as const), ...warned]) {
    const words = wordsOf(await plan(inputs, 0))
    assert.equal(words.match(/Warning: /g)?.length ?? 0, sentences.length, words)
    for (const sentence of sentences) assert(words.includes(sentence), `no warning has "${sentence}": ${words}`)
  }
  const linesSeen = new Set<string>()
  for (const [sentence, inputs] of refused) {
    const words = wordsOf(await plan(inputs, 1))
    assert(words.includes(sentence), `${JSON.stringify(inputs).slice(0, 300)} is not told "${sentence}": ${words}`)
    assert.doesNotMatch(words, /Error: (?!Invalid value for variable)/, "no rule stumbles over wrong input")
    for (const [, line] of words.matchAll(/rule at variables\.tf:(\d+)/g)) linesSeen.add(line!)
  }
  const lines = readFileSync(join(terraform.root, folder, "variables.tf"), "utf8").split("\n")
  const rules = lines.flatMap((line, index) => (line.trim() === "validation {" ? [String(index + 1)] : []))
  assert.deepEqual(
    rules.filter((line) => !linesSeen.has(line)),
    [],
    "lines of variables.tf whose rule has no case"
  )
  return refused.length + warned.length
}
