/** A model of the log's group records, by group and key. It applies changes as the `change-group` command does. */
import { decodeGroupSnapshot } from "#core/groups/rules/group-record.ts"
import { type GroupAction, type GroupSnapshot } from "#core/groups/rules/group-types.ts"

export type Persist = Extract<GroupAction, { kind: "persist" }>

export class GroupLog {
  readonly groups = new Map<string, Map<string, Uint8Array>>()

  apply({ groupId, records, ends }: Persist): void {
    const group = ends ? new Map<string, Uint8Array>() : new Map(this.groups.get(groupId))
    for (const [key, value] of records) {
      if (value === undefined) group.delete(key)
      else group.set(key, value)
    }
    if (group.size === 0) this.groups.delete(groupId)
    else this.groups.set(groupId, group)
  }

  /** Decodes the stored snapshot of a classic group. */
  snapshot(groupId: string): GroupSnapshot {
    return decodeGroupSnapshot(this.groups.get(groupId)!.get("classic")!)
  }
}

export const snapshotOf = ({ records }: Persist): GroupSnapshot => {
  const [, value] = records.find(([key]) => key === "classic")!
  return decodeGroupSnapshot(value!)
}
