/**
 * Follows the rules, roles and grants that have a validity, and tells whose rights change as time passes or roles are edited.
 *
 * All permissions are judged by `clock`, which is replaced when an answer, a validity or a role has changed: a message never reads the wall clock. The timer
 * runs only while something has a validity. It polls, so that a jump of the wall clock is noticed as fast as an end.
 */
import type { Delta } from "@effectmq/metadata/core/image/Delta"
import { aclOf, aclsOf, type Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import type { Definition } from "@effectmq/schemas/metadata/Definition"
import { granteeOf, type Role, roleGrants, roles } from "@effectmq/schemas/metadata/Role"
import type { Validity } from "@effectmq/schemas/metadata/Validity"
import { changeOfRule, narrowMax } from "./core/aclChanges.js"
import { Listeners } from "../core/Listeners.js"
import { ValidityClock } from "./core/ValidityClock.js"
import type { RightsChange } from "../core/RightsChange.js"

const pollMs = 100

/** A rule, a role or a grant. */
interface Restricted {
  readonly validity?: Validity | undefined
}

/** The entries are not copied, because a tenant's whole list of timed rules is set again whenever one of them changes. */
interface Timed {
  readonly entries: ReadonlyArray<Restricted>
  /** The last answer for each entry. */
  readonly holds: Array<boolean>
  readonly changeAt: (index: number) => RightsChange
}

const changeOfGrantee = (tenant: string, stored: string): RightsChange => {
  const { kind, name } = granteeOf(stored)
  return kind === "user" ? { tenant, user: name } : { tenant }
}

/** Tells without decoding whether stored grants may have a validity. Most have none. */
const mayBeTimed = (stored: Definition | undefined): boolean => stored?.value.includes('"validity"') === true

const isGone = ({ tenants }: Delta, tenant: string): boolean => tenants.removed.has(tenant) && !tenants.added.has(tenant)

/** Returns the stored grants that were added, changed or removed, without decoding them. It leaves out those of deleted tenants. */
const changedGrants = (delta: Delta): ReadonlyArray<Definition> => {
  const { after, before, definitions } = delta
  if (before.definitions.ofKind(roleGrants.kind) === after.definitions.ofKind(roleGrants.kind)) return []
  const changed = Array.from(definitions.changed.values(), (change) => change.after)
  const removed = Definitions.removedOf(delta, roleGrants, (tenant) => !isGone(delta, tenant))
  return [...removed, ...changed, ...definitions.added.values()].filter(({ kind }) => kind === roleGrants.kind)
}

export class Timetable {
  clock: ValidityClock
  readonly listeners = new Listeners<RightsChange>()
  /** By what they are part of. */
  private readonly timedByKey = new Map<string, Timed>()
  private checked: ValidityClock
  private timer: NodeJS.Timeout | undefined

  constructor(
    private readonly metadata: MetadataService,
    private readonly nowMs: () => number
  ) {
    this.clock = this.checked = new ValidityClock(nowMs())
  }

  /** Follows the changes from now on, and returns how to stop. */
  start(): () => void {
    const stop = this.metadata.onChange((delta) => this.follow(delta))
    return () => {
      stop()
      clearInterval(this.timer)
    }
  }

  /**
   * Reads the validities that existed before `start`, and yields where the caller may pause. No permission may be judged until it has ended.
   * Each entry is read from the latest image, because it may have changed during a pause.
   */
  *load(): Generator<undefined> {
    const image = this.metadata.image()
    for (const tenant of aclsOf(image).keys()) yield void this.setRules(tenant, aclOf(this.metadata.image(), tenant).timed)
    for (const { byName } of image.definitions.ofKind(roles.kind).values()) {
      for (const { name, tenant } of byName.values())
        yield void this.setRole(tenant, name, Definitions.get(this.metadata.image(), roles, tenant, name)?.value)
    }
    for (const { byName } of image.definitions.ofKind(roleGrants.kind).values()) {
      for (const stored of byName.values()) {
        if (mayBeTimed(stored)) this.setGrants(this.metadata.image(), stored.tenant, stored.name)
        yield undefined
      }
    }
    this.check()
  }

  private follow(delta: Delta): void {
    const { added, changed, removed } = delta.acls
    const [ofRoles, ofGrants] = [Definitions.changesOf(delta, roles), changedGrants(delta)]
    const emptied = [...delta.tenants.removed.keys()].filter(
      (tenant) => isGone(delta, tenant) && Definitions.count(delta.before, roleGrants, tenant) > 0
    )
    const roleChangeCount = ofRoles.length + ofGrants.length + emptied.length
    if (added.size + changed.size + removed.size + roleChangeCount === 0) return
    this.check()
    const retimed = [...changed].filter(([, { after, before }]) => after.timed !== before.timed)
    const acls = [...added, ...retimed.map(([tenant, { after }]) => [tenant, after] as const)]
    // What is new may have begun or ended since the clock was set. A new clock makes every client forget its decisions.
    if (roleChangeCount > 0 || acls.some(([, { timed }]) => timed.length > 0)) {
      this.clock = new ValidityClock(this.nowMs())
    }
    for (const tenant of removed.keys()) this.setRules(tenant, [])
    for (const [tenant, { timed }] of acls) this.setRules(tenant, timed)
    for (const { after, name, tenant } of ofRoles) this.setRole(tenant, name, after?.value)
    for (const { name, tenant } of ofGrants) this.setGrants(delta.after, tenant, name)
    for (const tenant of emptied) this.forgetGrants(tenant)
    const ofGrantees = ofGrants.map(({ name, tenant }) => changeOfGrantee(tenant, name))
    this.tell([...ofRoles.map(({ tenant }) => ({ tenant })), ...emptied.map((tenant) => ({ tenant })), ...ofGrantees])
  }

  private setRules(tenant: string, rules: ReadonlyArray<AclRule>): void {
    this.set(`rules/${tenant}`, rules, (index) => changeOfRule(rules[index] as AclRule))
  }

  private setRole(tenant: string, name: string, role: Role | undefined): void {
    this.set(`role/${tenant}/${name}`, role === undefined ? [] : [role], () => ({ tenant }))
  }

  private setGrants(image: Image, tenant: string, name: string): void {
    const stored = image.definitions.setOf(roleGrants.kind, tenant).byName.get(name)
    const grants = mayBeTimed(stored) ? (Definitions.get(image, roleGrants, tenant, name)?.value ?? []) : []
    this.set(`grants/${tenant}/${name}`, grants, () => changeOfGrantee(tenant, name))
  }

  /** A deleted tenant can have very many grants, and only those with a validity are in the timetable. */
  private forgetGrants(tenant: string): void {
    const prefix = `grants/${tenant}/`
    for (const [key, { changeAt }] of this.timedByKey) if (key.startsWith(prefix)) this.set(key, [], changeAt)
  }

  private set(key: string, entries: ReadonlyArray<Restricted>, changeAt: Timed["changeAt"]): void {
    if (entries.every(({ validity }) => validity === undefined)) this.timedByKey.delete(key)
    else this.timedByKey.set(key, { entries, holds: entries.map(({ validity }) => this.clock.holds(validity)), changeAt })
    this.checked.nextChangeMs = Math.min(this.checked.nextChangeMs, this.clock.nextChangeMs)
    if (this.timedByKey.size > 0) {
      this.timer ??= setInterval(() => this.check(), pollMs).unref()
    } else {
      clearInterval(this.timer)
      this.timer = undefined
    }
  }

  private check(): void {
    const nowMs = this.nowMs()
    if (nowMs < this.checked.nextChangeMs && nowMs >= Math.max(this.checked.nowMs, this.clock.nowMs)) return
    this.checked = new ValidityClock(nowMs)
    const changes: Array<RightsChange> = []
    for (const { changeAt, entries, holds } of this.timedByKey.values()) {
      for (let index = 0; index < entries.length; index++) {
        const holdsNow = this.checked.holds(entries[index]?.validity)
        if (holdsNow !== holds[index]) changes.push(changeAt(index))
        holds[index] = holdsNow
      }
    }
    if (changes.length === 0 && nowMs >= this.clock.nowMs) return
    this.clock = this.checked
    this.tell(changes)
  }

  /** Protocols look through their clients for each change, so many are told as one. */
  private tell(changes: ReadonlyArray<RightsChange>): void {
    const wide = changes.length > narrowMax ? changes : changes.filter(({ clientId, user }) => (user ?? clientId) === undefined)
    const tenants = new Set(wide.map(({ tenant }) => tenant))
    for (const tenant of tenants) this.listeners.tell({ tenant })
    for (const change of changes) if (!tenants.has(change.tenant)) this.listeners.tell(change)
  }
}
