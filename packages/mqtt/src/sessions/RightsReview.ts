/**
 * Has rights that changed reach the sessions of this node: connected clients by the protocol's own means (`connections/core/ClientRights`), and sessions
 * that are away.
 *
 * A session that nobody can come back to ends: its user was deleted, or it is banned for good. One whose ban has an end waits for it. What
 * the rules allow a client that is away is judged as it returns: it gets nothing before.
 *
 * What changed while this node was down is found as it starts: then every session is looked at.
 *
 * Changes gather until the next look, a few a second. Sessions are gone through in small steps, and where a change names a client id
 * only that one.
 */
import type { Slices } from "@effectmq/messaging/scheduling/Slices"
import { makeSlicesOf } from "@effectmq/messaging/scheduling/makeSlices"
import type { RightsChange } from "@effectmq/security/core/RightsChange"
import type { Rights } from "@effectmq/security/login/Rights"
import type { Session } from "./core/Session.js"
import type { SessionOwner } from "./SessionTable.js"
import type { SessionRegistry } from "./SessionRegistry.js"

/** A dormant session is judged by its owner alone. */
type Reviewed = SessionOwner & Partial<Pick<Session, "client" | "ended">>

/** Names that are remembered until the next look, above which everybody is looked at. */
const namesMax = 100_000

/** Sessions that are passed over at once. */
const passedPerStep = 50

class Changed {
  everybody = false
  /** Each user may have been deleted. */
  everyUser = false
  readonly users = new Set<string>()
  readonly clientIds = new Set<string>()

  add({ clientId, user }: RightsChange): void {
    if (clientId !== undefined && this.clientIds.size < namesMax) this.clientIds.add(clientId)
    else if (clientId === undefined && user !== undefined && this.users.size < namesMax) this.users.add(user)
    else this.everybody = true
  }
}

export interface ReviewedTenant {
  readonly tenant: string
  readonly registry: SessionRegistry
}

export interface RightsReviewParts {
  readonly rights: Rights
  readonly tenants: { values(): Iterable<ReviewedTenant> }
  readonly afterTick: (task: () => void) => void
  readonly nowMs: () => number
  readonly log: (message: string, fields: Readonly<Record<string, unknown>>) => void
}

export class RightsReview {
  /** By tenant; undefined: of all. */
  private changedByTenant = new Map<string | undefined, Changed>()
  private readonly slices: Slices
  private work: Generator<void> | undefined
  /** In the tenant that is being looked at. */
  private ended = { clients: 0, sessions: 0 }

  constructor(private readonly parts: RightsReviewParts) {
    this.slices = makeSlicesOf("mqtt.rights-review", parts)
  }

  changed(change: RightsChange): void {
    let changed = this.changedByTenant.get(change.tenant)
    if (changed === undefined) {
      changed = new Changed()
      this.changedByTenant.set(change.tenant, changed)
    }
    changed.add(change)
  }

  /** Sessions are there from before a restart. */
  restarted(): void {
    for (const { tenant } of this.parts.tenants.values()) {
      const changed = new Changed()
      changed.everyUser = true
      this.changedByTenant.set(tenant, changed)
    }
  }

  /** Looks at whom the changes until now are about. Called a few times a second. */
  advance(): void {
    if (this.work !== undefined || this.changedByTenant.size === 0) return
    const changedByTenant = this.changedByTenant
    this.changedByTenant = new Map()
    this.work = this.review(changedByTenant)
    this.slices.run({
      step: () => {
        const isDone = this.work?.next().done !== false
        if (isDone) this.work = undefined
        return !isDone
      }
    })
  }

  private *review(changedByTenant: ReadonlyMap<string | undefined, Changed>): Generator<void> {
    const ofAll = changedByTenant.get(undefined)
    for (const { registry, tenant } of this.parts.tenants.values()) {
      const changed = [ofAll, changedByTenant.get(tenant)].filter((each) => each !== undefined)
      if (changed.length === 0) continue
      this.ended = { clients: 0, sessions: 0 }
      for (const each of changed) yield* this.reviewTenant(tenant, registry, each)
      const { clients, sessions } = this.ended
      if (clients + sessions > 0)
        this.parts.log("rights changed: disconnected clients and ended sessions", { tenant, clients, sessions })
    }
  }

  private *reviewTenant(tenant: string, registry: SessionRegistry, changed: Changed): Generator<void> {
    const { clientIds, everybody, everyUser, users } = changed
    if (!everybody && !everyUser && users.size === 0) {
      for (const clientId of clientIds) {
        const session = registry.get(clientId)
        if (session !== undefined) yield* this.reviewSession(tenant, registry, session, false)
        yield
      }
      return
    }
    let passed = 0
    for (const session of registry.sessionsByClientId.owners()) {
      const isNamed = session.user !== undefined && (everyUser || users.has(session.user))
      if (everybody || isNamed || clientIds.has(session.clientId)) {
        yield* this.reviewSession(tenant, registry, session, isNamed)
        yield
      } else if (++passed % passedPerStep === 0) yield
    }
  }

  private *reviewSession(tenant: string, registry: SessionRegistry, session: Reviewed, isNamed: boolean): Generator<void> {
    const { client, clientId, external, user } = session
    if (client !== undefined) {
      yield* client.reviewRights?.() ?? []
      if (session.client === client) return
      this.ended.clients++
    }
    if (session.ended || session.client !== undefined) return
    const { nowMs, rights } = this.parts
    const loss = rights.lossOf(
      { principal: { tenant, user, external, superuser: false }, clientId, address: "", isAway: true },
      nowMs()
    )
    // Users may be made after the broker has begun to run: only of one that is named is it certain that it was deleted.
    const isOver =
      loss?.reason === "tenant-deleted" ||
      (loss?.reason === "banned" && loss.untilMs === undefined) ||
      (loss?.reason === "login-ended" && isNamed)
    if (!isOver) return
    registry.delete(clientId)
    this.ended.sessions++
  }
}
