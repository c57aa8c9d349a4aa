/** Mutations of what lets regions go and come. */
import { type Mutation } from "./mutation.ts"

export const OPERATOR_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "given-up-unchecked",
    doc: "a leaving bucket is given up as soon as no copy is known to be missing",
    edits: [
      {
        file: "replication/buckets/evacuation.ts",
        find: "  unchecked.length === 0 && copiesMissing === 0\n",
        replace: "  unchecked.length >= 0 && copiesMissing === 0\n"
      },
      // A segment whose author died with one copy to make is rare: so are those that a bucket has missed here.
      {
        file: "replication/quorum/missing-copies.ts",
        find: "    if (Queue.offerUnsafe(queue, copy)) counters.missingQueued++\n",
        replace: "    if (copy.isDamaged === true && Queue.offerUnsafe(queue, copy)) counters.missingQueued++\n"
      }
    ],
    scenario: "operators",
    caughtBy: ["evacuated", "healed"]
  },
  {
    name: "evacuated-below-quorum",
    doc: "a region is evacuated however few are left",
    edits: [{ file: "regions/bucket-members.ts", find: "if (left < set.writes) {", replace: "if (left < 1) {" }],
    scenario: "operators",
    caughtBy: ["evacuated"]
  },
  {
    name: "overlapping-changes",
    doc: "a command decides by what it saw before another came first",
    edits: [
      {
        file: "replication/buckets/region-command.ts",
        find: "changedMembers(bucketMembersIn(current), cluster",
        replace: "changedMembers(before, cluster"
      }
    ],
    scenario: "operators",
    caughtBy: ["evacuated", "durable-before-log"]
  },
  {
    name: "evacuated-with-clients",
    doc: "a region is evacuated without being drained",
    edits: [
      {
        file: "replication/buckets/region-command.ts",
        find: "withBucketMembers(drained, members)",
        replace: "withBucketMembers(current, members)"
      }
    ],
    scenario: "operators",
    caughtBy: ["evacuated"]
  },
  {
    name: "quorum-of-the-file",
    doc: "agents write to the buckets of their file, whatever the log says of them",
    edits: [
      {
        file: "regions/active-bucket-sets.ts",
        find: "    this.#sets = deriveAllSets(this.#declared, bucketMembersIn(configs))\n",
        replace: "    void bucketMembersIn\n"
      }
    ],
    scenario: "operators",
    caughtBy: ["durable-before-log"]
  }
]
