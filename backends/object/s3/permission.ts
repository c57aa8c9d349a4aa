/** Returns the IAM action and resource that an operation on an AWS bucket needs [pure]. */
import { partitionOfRegion } from "#core/ports/cloud-endpoints.ts"
import { type ObjectOperation } from "#backends/object/request-check.ts"

export const s3Permission = (place: {
  readonly operation: ObjectOperation
  readonly bucket: string
  readonly prefix: string
  readonly region: string | undefined
  readonly isExpress: boolean
}): { readonly action: string; readonly resource: string } => {
  const { operation, bucket, prefix, region, isExpress } = place
  const partition = partitionOfRegion(region).name
  // A directory bucket has a single permission for everything that a session does.
  if (isExpress) {
    return { action: "s3express:CreateSession", resource: `arn:${partition}:s3express:*:*:bucket/${bucket}` }
  }
  // The alias of an S3 access point starts with the access point's name. A long name is truncated in the alias.
  const accessPoint = /^(.+)-[a-z0-9]+-s3alias$/.exec(bucket)?.[1]
  const [resource, objects] =
    accessPoint === undefined
      ? [`arn:${partition}:s3:::${bucket}`, ""]
      : [`arn:${partition}:s3:${region ?? "*"}:*:accesspoint/${accessPoint}*`, "object/"]
  return {
    action: ACTIONS[operation],
    resource: operation === "list" ? resource : `${resource}/${objects}${prefix}*`
  }
}

const ACTIONS = {
  put: "s3:PutObject",
  get: "s3:GetObject",
  head: "s3:GetObject",
  list: "s3:ListBucket",
  delete: "s3:DeleteObject"
} as const
