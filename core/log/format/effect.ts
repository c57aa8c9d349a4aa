/**
 * All effects, which are the contents of log entries [pure]. The features declare them, and the log state applies them
 * without making any further decisions.
 */
import { type EffectCodec, type EffectKind, type SharedOverlay, type SharedState } from "../features/feature.ts"
import { type AllTypes, collectKinds } from "../features/registry.ts"

export type LogEffect = AllTypes["effects"]

interface AnyEffectKind extends Omit<EffectKind<LogEffect, SharedState, SharedOverlay>, "fields"> {
  readonly kind: LogEffect["kind"]
  readonly fields: EffectCodec<object>
}

export const EFFECT_KINDS = collectKinds<LogEffect["kind"], AnyEffectKind>("effects")

const levelOf = (effect: LogEffect): number => {
  const { level } = EFFECT_KINDS[effect.kind]
  return typeof level === "number" ? level : level(effect)
}

/**
 * Throws if an effect requires a higher format level. A format-raised effect applies to the later effects in the same
 * entry.
 */
export const checkLevel = (formatLevel: number, effects: ReadonlyArray<LogEffect>): void => {
  let level = formatLevel
  for (const effect of effects) {
    if (effect.kind === "format-raised") level = effect.level
    const needed = levelOf(effect)
    if (needed > level) throw new Error(`${effect.kind} needs format level ${needed}, but the log is at level ${level}`)
  }
}
