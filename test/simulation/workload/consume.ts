/**
 * Runs a member of a consumer group, with the classic protocol or that of KIP-848. The member sometimes leaves, or
 * stops sending heartbeats for a while. It finishes when the group has committed all records.
 */
import { Effect } from "effect"
import { type GroupsTruth } from "../checkers/groups.ts"
import { type Actor } from "./actor.ts"
import { joinConsumers, leaveConsumers, workAsConsumer } from "./consumer-member.ts"
import { join, leave, type Member, type MemberOptions, partitionsOf, work } from "./member.ts"

const PAUSE_MS = 100

export const consume = Effect.fnUntraced(function* (actor: Actor, options: MemberOptions, groups: GroupsTruth) {
  const member: Member = {
    actor,
    options,
    groups,
    memberId: "",
    lives: 0,
    generation: -1,
    positions: new Map(),
    isAhead: false,
    isOut: true
  }
  const { random } = actor
  const isClassic = options.protocol === "classic"
  while (!isDone(member)) {
    if (member.isOut && !(yield* isClassic ? join(member) : joinConsumers(member))) continue
    yield* isClassic ? work(member) : workAsConsumer(member)
    // After the workload has ended, the member reads the remaining records without leaving or stalling.
    if (actor.isOver()) yield* Effect.sleep(random.between(0, PAUSE_MS))
    else if (random.chance(options.leaveChance)) yield* isClassic ? leave(member) : leaveConsumers(member)
    else if (random.chance(options.silenceChance)) {
      yield* Effect.sleep(random.between(0, 3 * options.sessionTimeoutMs))
    } else yield* Effect.sleep(random.between(0, options.heartbeatMs))
  }
  if (!member.isOut) yield* isClassic ? leave(member) : leaveConsumers(member)
})

const isDone = (member: Member): boolean =>
  member.actor.isOver() && member.groups.isCaughtUp(member.options.groupId, partitionsOf(member))
