/**
 * The list prices of object stores and of network traffic [pure]. All other prices are in bill/service-prices.ts.
 *
 * Prices are in US dollars, for the first tier, without free allowances or discounts. A vendor's "GB" is treated as
 * GiB. Each vendor's prices are those of one region. Other regions differ by roughly ten to fifty percent, and
 * `parsePrices` applies overrides. `toBeChecked` lists the prices that have not been compared with the vendor's page,
 * or with a copy of its price list, since they were entered.
 */
import { type Problem, didYouMean, showValue } from "#core/config/problem.ts"
import { isObject } from "#core/model/json.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type TopologyBucket } from "#regions/topology/topology.ts"

export const PRICE_KINDS = ["s3", "s3-express", "gcs", "azure", "local"] as const
/** The kinds of bucket location in a topology. `local` stands for directories and memory. */
export type PriceKind = (typeof PRICE_KINDS)[number]

const STORE_FIELDS = ["put", "get", "list", "upload", "retrieval", "storage"] as const
const BUCKET_FIELDS = [...STORE_FIELDS, "otherRegion", "otherCloud", "otherZone"] as const
const PRICE_FIELDS = [...BUCKET_FIELDS, "endpoint", "endpointHour", "nat", "natHour"] as const
export type PriceField = (typeof PRICE_FIELDS)[number]

export interface Prices {
  readonly title: string
  /** The cloud that bills outgoing bytes. Transfer within one cloud is cheaper. */
  readonly cloud: "aws" | "google" | "azure" | "none"
  readonly source: string
  /** The year and month of the vendor's page. */
  readonly asOf: string
  readonly toBeChecked: ReadonlyArray<PriceField>
  /** The prices per 1,000 requests. A HEAD is billed as a GET, and DELETE is free in all of these stores. */
  readonly put: number
  readonly get: number
  readonly list: number
  /** The prices per GiB, in addition to the price of the request. */
  readonly upload: number
  readonly retrieval: number
  /** The price per GiB and month. */
  readonly storage: number
  /** The prices per GiB that is sent to another region of the same cloud, and to another cloud. */
  readonly otherRegion: number
  readonly otherCloud: number
  /** The price per GiB between agents in two zones of a region, including the charges on both sides. */
  readonly otherZone: number
  /**
   * The prices of a private endpoint and a NAT gateway: per GiB in addition to the transfer, and per hour in each zone.
   */
  readonly endpoint: number
  readonly endpointHour: number
  readonly nat: number
  readonly natHour: number
  /** The number of days for which a bucket with default settings retains and bills deleted objects. */
  readonly deletedDays: number
}

export type PriceTable = Readonly<Record<PriceKind, Prices>>

/**
 * The prices of AWS PrivateLink and NAT Gateway in us-east-1, which are also used for the other vendors. They, AWS's
 * transfer prices and S3 Standard's prices match Infracost's test data of 2024-07 to 2024-10.
 */
const GATEWAYS = { endpoint: 0.01, endpointHour: 0.01, nat: 0.045, natHour: 0.045 } as const

const AWS_TRANSFER = {
  ...GATEWAYS,
  cloud: "aws",
  otherRegion: 0.02,
  otherCloud: 0.09,
  otherZone: 0.02,
  deletedDays: 0
} as const

export const LIST_PRICES: PriceTable = {
  s3: {
    title: "Amazon S3 Standard, us-east-1",
    source: "https://aws.amazon.com/s3/pricing/ and Infracost's test data of 2024",
    asOf: "2025-04",
    toBeChecked: [],
    put: 0.005,
    get: 0.0004,
    list: 0.005,
    upload: 0,
    retrieval: 0,
    storage: 0.023,
    ...AWS_TRANSFER
  },
  // These are the prices after the reduction of April 2025. The example in the vendor's FAQ has the same figures.
  "s3-express": {
    title: "Amazon S3 Express One Zone, us-east-1",
    source: "https://aws.amazon.com/s3/pricing/ and https://aws.amazon.com/s3/faqs/",
    asOf: "2025-04",
    toBeChecked: ["list"],
    put: 0.00113,
    get: 0.00003,
    list: 0.00113,
    upload: 0.0032,
    retrieval: 0.0006,
    storage: 0.11,
    ...AWS_TRANSFER
  },
  gcs: {
    title: "Google Cloud Storage Standard, us-east1",
    cloud: "google",
    source: "https://cloud.google.com/storage/pricing and https://cloud.google.com/storage/pricing-examples",
    asOf: "2025-04",
    toBeChecked: ["otherRegion", "otherZone"],
    put: 0.005,
    get: 0.0004,
    list: 0.005,
    upload: 0,
    retrieval: 0,
    storage: 0.02,
    otherRegion: 0.02,
    otherCloud: 0.12,
    otherZone: 0.01,
    ...GATEWAYS,
    // New buckets have soft delete enabled for seven days (cloud.google.com/storage/docs/soft-delete).
    deletedDays: 7
  },
  azure: {
    title: "Azure Blob Storage hot, LRS, East US",
    cloud: "azure",
    source: "https://azure.microsoft.com/pricing/details/storage/blobs/ and …/pricing/details/bandwidth/",
    asOf: "2025-04",
    toBeChecked: [...BUCKET_FIELDS],
    put: 0.005,
    get: 0.0004,
    list: 0.005,
    upload: 0,
    retrieval: 0,
    storage: 0.018,
    otherRegion: 0.02,
    otherCloud: 0.087,
    otherZone: 0,
    ...GATEWAYS,
    deletedDays: 0
  },
  local: {
    title: "directories and memory: not billed",
    cloud: "none",
    source: "none",
    asOf: "always",
    toBeChecked: [],
    ...(Object.fromEntries(PRICE_FIELDS.map((field) => [field, 0])) as Record<PriceField, number>),
    deletedDays: 0
  }
}

/** The key of a price file that bill/service-prices.ts reads. */
export const SERVICES_KEY = "services"

/**
 * Returns the list prices with overrides applied. An overridden price is removed from `toBeChecked`. For example:
 *
 *     { "s3": { "put": 0.0047, "asOf": "2026-01", "source": "our contract" } }
 */
export const parsePrices = (written: unknown): PriceTable | ReadonlyArray<Problem> => {
  if (!isObject(written)) {
    const message = `${showValue(written)} is not an object with prices: write { "s3": { "put": 0.005 } }`
    return [{ path: "", message }]
  }
  const problems: Array<Problem> = []
  const table = { ...LIST_PRICES }
  for (const [kind, fields] of Object.entries(written)) {
    if (kind === SERVICES_KEY) continue
    const known = PRICE_KINDS.find((each) => each === kind)
    const refuse = (message: string, path = kind): void => void problems.push({ path, message })
    if (known === undefined) refuse(unknownNameText("kind of bucket", kind, [...PRICE_KINDS, SERVICES_KEY]))
    else if (!isObject(fields)) refuse(`${showValue(fields)} is not an object with prices: write { "put": 0.005 }`)
    else table[known] = withFields(table[known], fields, (message, field) => refuse(message, `${kind}.${field}`))
  }
  return problems.length === 0 ? table : problems
}

const withFields = (listed: Prices, fields: object, refuse: (message: string, field: string) => void): Prices => {
  const prices = { ...listed, toBeChecked: listed.toBeChecked.filter((field) => !(field in fields)) }
  for (const [field, written] of Object.entries(fields)) {
    const parsed = parseField(field, written)
    if (typeof parsed === "string") refuse(parsed, field)
    else Object.assign(prices, parsed)
  }
  return prices
}

const TEXT_FIELDS = ["title", "source", "asOf"] as const
const DAYS_MAX = 36_500

const parseField = (field: string, written: unknown): OrProblem<Partial<Prices>> => {
  if (field === "deletedDays") {
    const days = numberOf(written)
    const isValid = typeof days === "number" && days >= 0 && days <= DAYS_MAX
    return isValid ? { [field]: days } : `${showValue(days)} is not a valid number of days: write 0 to ${DAYS_MAX}`
  }
  if (PRICE_FIELDS.some((known) => known === field)) {
    const price = parsePrice(written)
    return typeof price === "string" ? price : { [field]: price }
  }
  if (!TEXT_FIELDS.some((known) => known === field))
    return unknownNameText("price", field, [...PRICE_FIELDS, "deletedDays", ...TEXT_FIELDS])
  return typeof written === "string"
    ? { [field]: written }
    : `${showValue(written)} is not a string: write it in quotes`
}

export const parsePrice = (written: unknown): OrProblem<number> => {
  const value = numberOf(written)
  if (typeof value === "number" && Number.isFinite(value) && value >= 0) return value
  const example = typeof value === "string" && /^\d+,\d+$/.test(value) ? `, such as ${value.replace(",", ".")}` : ""
  return `${showValue(value)} is not a valid price: write dollars as a non-negative number${example}`
}

/** Also accepts a number in quotes, because spreadsheets export numbers that way. */
const numberOf = (written: unknown): unknown =>
  typeof written === "string" && /^\s*\d*\.?\d+(e-?\d{1,2})?\s*$/i.test(written) ? Number(written) : written

export const unknownNameText = (what: string, written: string, known: ReadonlyArray<string>): string =>
  `no such ${what}${didYouMean(written, known)}: the valid names are ${known.join(", ")}`

export const priceKindOf = ({ kind }: TopologyBucket["location"]): PriceKind =>
  kind === "file" || kind === "memory" ? "local" : kind
