/** Explains where a setting goes, also during an upgrade, when older agents may reject it in their topology file [pure]. */
export const settingAdvice = (name: string, value: boolean): string =>
  `add \`${name}: ${value}\` to the topology's settings (while agents of 0.4.0 use the file, start the new agents with --setting ${name}=${value} instead)`
