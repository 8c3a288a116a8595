/**
 * The changes that one reader has not had yet, made into one delta. It costs what has changed, not what the tables hold.
 */
import { type Delta, deltaOf, type TouchedByTable } from "../core/image/Delta.js"
import { emptyImage, type Image } from "../core/image/Image.js"
import { LazyRemovals } from "../core/image/LazyRemovals.js"

/** A reader that is further behind gets whole tables compared. */
const deltasMax = 256

export class UnreadChanges {
  private before = emptyImage
  /** undefined: they are not known. */
  private deltas: Array<Delta> | undefined

  constructor(private after: Image) {}

  add(delta: Delta): void {
    this.after = delta.after
    if (this.deltas !== undefined && this.deltas.push(delta) > deltasMax) this.deltas = undefined
  }

  take(): Delta {
    const { after, before, deltas } = this
    this.before = after
    this.deltas = []
    return deltaOf(before, after, deltas && touchedBy(deltas))
  }
}

const touchedBy = (deltas: ReadonlyArray<Delta>): TouchedByTable => {
  const deletedTenants = new Set<string>()
  const namedKeys = (removed: ReadonlyMap<string, unknown>): Iterable<string> => {
    if (!(removed instanceof LazyRemovals)) return removed.keys()
    for (const tenant of removed.tenants) deletedTenants.add(tenant)
    return removed.others.keys()
  }
  const of = (table: Exclude<keyof TouchedByTable, "deletedTenants"> | "acls") =>
    deltas.flatMap(({ [table]: { added, changed, removed } }) => [...added.keys(), ...changed.keys(), ...namedKeys(removed)])
  return {
    nodes: of("nodes"),
    tenants: of("tenants"),
    topics: of("topics"),
    users: of("users"),
    aclRules: of("acls"),
    bans: of("bans"),
    amqp: of("amqp"),
    definitions: of("definitions"),
    config: of("config"),
    deletedTenants
  }
}
