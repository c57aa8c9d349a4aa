/** The layout of the target `compose-local`: three regions in one Docker network, each with its own S3 server. */
import { Record } from "effect"
import { changeLayout, type Layout } from "./layout.ts"
import { secretReference, type Secrets } from "./secrets.ts"

const REGIONS = ["us-east-1", "us-west-2", "eu-west-1"]
const PREFIX = "10.213.87"

/** Database nodes need fixed addresses. Docker gives the other containers addresses from `ip_range`. */
export const NETWORK = { subnet: `${PREFIX}.0/24`, ip_range: `${PREFIX}.128/25` }
export const S3_SECRETS = { accessKeyId: "s3-access-key", secretAccessKey: "s3-secret-key" } as const

export const s3ServiceOf = (region: string): string => `s3-${region}`

/** A layout that has its regions already remains as it is. */
export const withOneMachine = (layout: Layout, secrets: Secrets): Layout => {
  if (layout.regions.length > 0) return layout
  const filled = changeLayout(layout, {
    machines: REGIONS.map((region, index) => ({ region, address: `${PREFIX}.${11 + index}` })),
    buckets: REGIONS.map((region) => ({
      region,
      url: `s3://meridian?region=${region}&endpoint=http://${s3ServiceOf(region)}:8333`
    })),
    removed: []
  })
  for (const name of Object.values(S3_SECRETS)) secrets.addRandom(name)
  const credentials = Record.map(S3_SECRETS, secretReference)
  return { ...filled, regions: filled.regions.map((region) => ({ ...region, credentials })) }
}
