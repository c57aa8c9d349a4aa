/** The values of `--target`. Each target's files are in the folder with its name. */
export const TARGET_NAMES = ["systemd", "compose", "compose-local", "helm"] as const
export type TargetName = (typeof TARGET_NAMES)[number]
