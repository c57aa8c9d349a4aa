/**
 * After an apply, changes each input of the module in turn. No plan may delete or replace a bucket, and a change that
 * would require that must be rejected.
 */
import { strict as assert } from "node:assert"
import { TEST_AUTHORITY } from "../../samples/certificates.ts"
import { ACCOUNT } from "../../peers/moto/moto.ts"
import { wordsOf } from "../../peers/terraform/terraform.ts"
import { DATABASE_URL, type Example } from "./example.ts"

const regions = {
  "us-east-1": { number: 1, zones: ["use1-az1", "use1-az2", "use1-az4"] },
  "us-west-2": { number: 2, zones: ["usw2-az1", "usw2-az2", "usw2-az3"] },
  "eu-west-1": { number: 3, zones: ["euw1-az1", "euw1-az2", "euw1-az3"] }
}
const sydney = { "ap-southeast-2": { number: 4, zones: ["apse2-az1", "apse2-az2"] } }
const inWest = (fields: object) => ({ regions: { ...regions, "us-west-2": { ...regions["us-west-2"], ...fields } } })
const { cert, key } = TEST_AUTHORITY.certificate
const topic = `arn:aws:sns:us-west-2:${ACCOUNT}:alarms`

/** Inputs that have no effect on their own are changed together. */
const planned: readonly object[] = [
  { image: `${ACCOUNT}.dkr.ecr.{region}.amazonaws.com/meridian:2` },
  { home_region: "eu-west-1", secondary_region: "us-east-1" },
  inWest({ number: 7, cidr: "10.202.0.0/16" }),
  inWest({ zones: ["usw2-az1", "usw2-az4"] }),
  inWest({ kms_key_arn: `arn:aws:kms:us-west-2:${ACCOUNT}:key/1` }),
  inWest({ database_url: "postgres://postgres@west/postgres", agents_min: 3, agents_max: 30, alarm_actions: [topic] }),
  inWest({
    client_vpc_ids: ["vpc-1"],
    secret_arns: { A: `arn:aws:secretsmanager:us-west-2:${ACCOUNT}:secret:a-123456` }
  }),
  {
    other_buckets: { google: { region: "gcp-us-central1", url: "gs://orders", credential_field: "json" } },
    other_bucket_credentials: { google: "{}" },
    nat_gateways: true
  },
  { quorum_writes: 2 },
  { cockroachdb: { vcpus: 8 }, wait_for_agents: true },
  { existing_database_url: DATABASE_URL.replace("disable", "verify-full"), existing_database_ca_certificate: cert },
  { existing_database_password: "another", secrets_version: 2 },
  { login_methods: ["scram", "mtls", "plaintext"], client_ca_certificate: cert },
  { ca_certificate: cert, ca_key: key },
  { domain: "kafka.example.internal" },
  { client_cidrs: ["10.20.0.0/16"], operator_cidrs: ["10.21.0.0/16"] },
  { peering: false },
  { preserve_client_ip: false },
  { cloud_map: true, interface_endpoints: ["sts"], check_quotas: false },
  { http_token: "t".repeat(32), http_token_version: 2, require_http_token: false },
  { settings: { "num.partitions": 12 }, environment: { OTEL_SERVICE_NAME: "orders" } },
  { capacity: "ec2", instance_type: "c7g.large", architecture: "arm64" },
  { agent_cpu: 2048, agent_memory: 4096, cpu_target_percent: 25 },
  { sidecars: [JSON.stringify({ name: "collector", image: "collector:1" })], log_retention_days: 7 },
  { pools: { workers: { roles: ["background"], max: 8 } } },
  { agent_groups: { analytics: { read_only: true } } },
  { agent_policy_arns: { more: `arn:aws:iam::${ACCOUNT}:policy/more` } },
  { tags: { team: "streams" } }
]

const { "eu-west-1": _, ...twoRegions } = regions
const refused: ReadonlyArray<readonly [string, object]> = [
  ["This is the cluster orders", { name: "invoices" }],
  ['This state holds "all", not "global"', { state: "global" }],
  ["holds records, so it cannot become elsewhere", inWest({ bucket_name: "elsewhere" })],
  ["cannot move to 10.9.0.0/18", inWest({ cidr: "10.9.0.0/18" })],
  ["existing_database_url cannot be set or removed later", { existing_database_url: null }],
  ["postgres cannot be set or removed later", { existing_database_url: null, postgres: {} }],
  ["The primary copies of the secrets are in us-east-1", { secrets_region: "us-west-2" }],
  ["Instance cannot be destroyed", { regions: { ...twoRegions, ...sydney } }]
]

export const CHANGED_INPUTS = new Set([...planned, ...refused.map(([, inputs]) => inputs)].flatMap(Object.keys))

export async function changeEachInput(example: Example, say: (line: string) => void): Promise<void> {
  for (const inputs of planned) {
    example.override(inputs)
    const changes = await example.changes("-refresh=false")
    assert(changes.length > 0, `${Object.keys(inputs).join()} changes something`)
    const lost = changes.filter(
      ({ type, change }) =>
        ["aws_s3_bucket", "aws_secretsmanager_secret"].includes(type) && change.actions.includes("delete")
    )
    assert.deepEqual(addresses(lost), [], Object.keys(inputs).join())
    say(`plan ${planned.indexOf(inputs) + 1} of ${planned.length}: ${changes.length} changes`)
  }
  for (const [sentence, inputs] of refused) {
    example.override(inputs)
    const words = wordsOf(await example.run(["plan", "-refresh=false"], [1]))
    assert(words.includes(sentence), `${Object.keys(inputs).join()} is not told "${sentence}": ${words.slice(-2_000)}`)
  }
  say(`${CHANGED_INPUTS.size} inputs changed in ${planned.length + refused.length} plans: no bucket is replaced`)

  example.override({ regions: { ...regions, ...sydney } })
  const elsewhere = (await example.changes("-refresh=false")).filter(
    ({ address }) => !address.includes("ap-southeast-2")
  )
  assert.deepEqual(addresses(elsewhere.filter(({ address }) => address.includes("module.bucket"))), [])
  const replaced = elsewhere.filter(({ change }) => change.actions.includes("delete"))
  assert.deepEqual([...new Set(replaced.map(({ type }) => type))], ["aws_ecs_task_definition"])
  say("a fourth region changes no bucket elsewhere, and replaces nothing there but task definitions")
  example.override({})
}

const addresses = (changes: ReadonlyArray<{ readonly address: string }>) => changes.map(({ address }) => address)
