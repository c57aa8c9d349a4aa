/** Explains where a setting goes [pure]. */
export const settingAdvice = (name: string, value: boolean): string =>
  `add \`${name}: ${value}\` to the topology's settings`
