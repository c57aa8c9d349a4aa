/**
 * UpdateFeatures (key 57), v0-2 (KIP-584, 1022).
 *
 * The agent's version and the log's format level determine the feature levels (features.ts). An update to a feature's
 * current level succeeds, and an update to any other level gets INVALID_UPDATE_VERSION. One rejected update fails the
 * whole request.
 */
import { Effect } from "effect"
import { UpdateFeatures } from "#core/protocol/api/57-update-features.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { DONE, errorCodes, refusal } from "#core/protocol/error-codes.ts"
import { FEATURES } from "#core/server/api-versions.ts"
import { defineHandler, onCluster } from "../handler.ts"

type RequestedUpdate = RequestOf<typeof UpdateFeatures>["featureUpdates"][number]

const problemOf = ({ feature, maxVersionLevel }: RequestedUpdate): string | undefined => {
  const known = FEATURES.find(({ name }) => name === feature)
  if (known?.level === maxVersionLevel) return undefined
  const why =
    known === undefined
      ? "There is no such feature here."
      : `Its level is ${known.level} with this version of Meridian and cannot be changed.`
  return `Invalid update version ${maxVersionLevel} for feature ${feature}. ${why}`
}

const PERMISSION = onCluster<typeof UpdateFeatures>("Alter", (denial) => ({ ...denial, results: [] }))

export const updateFeatures = defineHandler(UpdateFeatures, PERMISSION, () =>
  Effect.fnUntraced(function* ({ featureUpdates }, { apiVersion }) {
    const [problem] = featureUpdates.flatMap((update) => problemOf(update) ?? [])
    if (problem !== undefined) return { ...refusal(errorCodes.INVALID_UPDATE_VERSION, problem), results: [] }
    return { ...DONE, results: apiVersion < 2 ? featureUpdates.map(({ feature }) => ({ feature, ...DONE })) : [] }
  })
)
