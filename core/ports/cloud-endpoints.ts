/** Recognizes the endpoints of cloud object stores, for the topology and for the adapters [pure]. */

/** An AWS partition, as listed in the SDK. Each partition has its own accounts, bucket names and domains. */
interface AwsPartition {
  /** The name in ARNs, such as `aws-cn` in `arn:aws-cn:s3:::bucket`. */
  readonly name: string
  /** The suffix of the partition's service host names. */
  readonly domain: string
}

const STANDARD: AwsPartition = { name: "aws", domain: "amazonaws.com" }

const OTHERS: ReadonlyArray<readonly [regions: string, partition: AwsPartition]> = [
  ["cn-", { name: "aws-cn", domain: "amazonaws.com.cn" }],
  ["us-gov-", { name: "aws-us-gov", domain: "amazonaws.com" }],
  ["eusc-", { name: "aws-eusc", domain: "amazonaws.eu" }],
  ["us-iso-", { name: "aws-iso", domain: "c2s.ic.gov" }],
  ["us-isob-", { name: "aws-iso-b", domain: "sc2s.sgov.gov" }],
  ["eu-isoe-", { name: "aws-iso-e", domain: "cloud.adc-e.uk" }],
  ["us-isof-", { name: "aws-iso-f", domain: "csp.hci.ic.gov" }]
]

/** An unknown region belongs to the standard partition. */
export const partitionOfRegion = (region: string | undefined): AwsPartition =>
  OTHERS.find(([regions]) => region?.startsWith(regions))?.[1] ?? STANDARD

/**
 * Returns the AWS partition of a host, or undefined if the host does not belong to AWS. `region` is needed for
 * GovCloud, which uses the standard domain.
 */
export const partitionOfHost = (host: string, region: string | undefined): AwsPartition | undefined => {
  const isAt = ({ domain }: AwsPartition): boolean => host.endsWith(`.${domain}`)
  if (isAt(STANDARD)) {
    return partitionOfRegion(region ?? /(?:^|\.)s3[a-z0-9-]*\.(us-gov-[a-z0-9-]+)\./.exec(host)?.[1])
  }
  return OTHERS.find(([, partition]) => isAt(partition))?.[1]
}

/**
 * Returns whether an Azure Blob Storage endpoint is an emulator, which takes the account name in the URL path.
 *
 * The real service takes the account in the host name, which may also contain `-internetrouting` or a DNS zone, or be a
 * custom domain. It always uses the scheme's default port.
 */
export const isAzureEmulator = ({ hostname, port }: URL): boolean =>
  port !== "" || !hostname.includes(".") || /^[\d.]+$/.test(hostname)
