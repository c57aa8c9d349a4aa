/** A monthly bill, and the functions that turn a quantity and its price into one of its items [pure]. */
import { GiB } from "#core/model/byte-units.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { HOURS_PER_MONTH } from "../cost-model.ts"
import { type PriceField, type Prices } from "../prices.ts"
import { type ServicePrice } from "./service-prices.ts"

export interface Charge {
  readonly dollarsPerMonth: number
  /** True if one of the prices has not been checked against a source. */
  readonly isEstimate: boolean
}

export interface BillItem extends Charge {
  readonly group: string
  /** The name is unique within the group, and does not depend on the load. */
  readonly name: string
  /** What is billed, in words, such as "3 in each of 9 zones". */
  readonly quantity: string
}

export interface Bill {
  readonly items: ReadonlyArray<BillItem>
  readonly dollarsPerMonth: number
  /** The assumptions behind the items, and what they omit. */
  readonly notes: ReadonlyArray<string>
}

export const itemOf = (group: string, name: string, quantity: string, ...charges: ReadonlyArray<Charge>): BillItem => ({
  group,
  name,
  quantity,
  dollarsPerMonth: dollarsOf(charges),
  isEstimate: charges.some(({ isEstimate }) => isEstimate)
})

/** Omits the items that cost nothing. */
export const billOf = (items: ReadonlyArray<BillItem>, notes: ReadonlyArray<string>): Bill => ({
  items: items.filter(({ dollarsPerMonth }) => dollarsPerMonth > 0),
  dollarsPerMonth: dollarsOf(items),
  notes
})

export const dollarsOf = (charges: ReadonlyArray<Charge>): number =>
  sumOf(charges, ({ dollarsPerMonth }) => dollarsPerMonth)

export type UnitPrice = Pick<ServicePrice, "dollars" | "isEstimate">

export const unitPriceOf = (prices: Prices, field: PriceField): UnitPrice => ({
  dollars: prices[field],
  isEstimate: prices.toBeChecked.includes(field)
})

export const monthly = (count: number, { dollars, isEstimate }: UnitPrice): Charge => ({
  dollarsPerMonth: count * dollars,
  isEstimate
})

export const hourly = (count: number, price: UnitPrice): Charge => monthly(count * HOURS_PER_MONTH, price)

export const SECONDS_PER_MONTH = HOURS_PER_MONTH * 3_600

export const gibPerMonth = (bytesPerSecond: number): number => (bytesPerSecond * SECONDS_PER_MONTH) / GiB

/** Returns the item for a steady flow of bytes with a price per GiB. */
export const trafficItemOf = (name: string, bytesPerSecond: number, price: UnitPrice): BillItem =>
  itemOf("traffic", name, gibText(gibPerMonth(bytesPerSecond)), monthly(gibPerMonth(bytesPerSecond), price))

export const gibText = (gib: number): string => `${Math.ceil(gib)} GiB`
