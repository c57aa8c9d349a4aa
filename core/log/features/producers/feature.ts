/** Allocates producer ids from this cluster's range (state/producer-id-ranges.ts) [pure]. */
import { buildMoveToBase, hasOwnRange, PRODUCER_IDS_RESOURCE } from "../../state/producer-id-ranges.ts"
import { type DecideContext } from "../../sequencer/decide-context.ts"

/** Returns the first of `count` consecutive ids. */
export const allocateProducerIds = ({ overlay, effects }: DecideContext, count: number): number => {
  if (hasOwnRange(overlay) && overlay.configsOf(PRODUCER_IDS_RESOURCE).length === 0) {
    const move = buildMoveToBase(overlay)
    overlay.configure(PRODUCER_IDS_RESOURCE, move.configs)
    overlay.nextProducerId = move.base
    effects.push(...move.effects)
  }
  const first = overlay.nextProducerId
  overlay.nextProducerId += count
  effects.push({ kind: "producer-ids-allocated", first, count })
  return first
}
