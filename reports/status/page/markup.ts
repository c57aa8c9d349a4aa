/** Describes elements as plain data [pure]. dom.ts turns the descriptions into elements. */
export interface Markup {
  readonly name: string
  /** A function is an event handler, such as `onclick`. An attribute without a value is omitted. */
  readonly attributes: Readonly<Record<string, string | number | ((event: Event) => void) | null | undefined>>
  readonly children: ReadonlyArray<Child>
}

/** `false` keeps the position of a child that is not shown. */
export type Child = Markup | string | false

export const tag = (name: string, attributes: Markup["attributes"], ...children: ReadonlyArray<Child>): Markup => ({
  name,
  attributes,
  children
})
