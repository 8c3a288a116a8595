/**
 * Says whether a client is banned: by the bans in metadata, and by those this node made itself a moment ago.
 *
 * Synchronous, from memory: it stands before anything is done for a connection, and reaches those that are there (`onChange`). A ban of this node (`banHere`) holds at once, until
 * its end or until the metadata say something of that client id: from then on they alone count, so that whoever lifts the ban there
 * lifts it here. The table of them is bounded, and the oldest makes room.
 */
import type { Ban } from "@effectmq/schemas/metadata/Ban"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Meters } from "@effectmq/metrics/Meters"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import { Audit } from "./Audit.js"
import { type BanEntry, type BanSubject, BanTable } from "./bans/core/BanTable.js"
import { Listeners } from "./core/Listeners.js"
import type { FollowRights, RightsChange } from "./core/RightsChange.js"

export interface BanQuestion extends BanSubject {
  readonly tenant: string
}

/** A temporary ban of one client id, issued by this node. */
export interface BanHere {
  readonly tenant: string
  readonly clientId: string
  readonly reason: string
  readonly untilMs: number
}

export interface BansService {
  /** Returns the ban that applies to the subject, and records the refusal in the audit. Returns undefined if there is none. */
  banned(subject: BanQuestion, nowMs: number): BanEntry | undefined
  /** Like `banned`, but records nothing. It is used for clients that are already connected. */
  readonly find?: (subject: BanQuestion, nowMs: number) => BanEntry | undefined
  /** Reports the clients that may have become banned. */
  readonly onChange?: FollowRights
  /** Bans a client id on this node immediately, until the ban is stored in the metadata. */
  banHere(ban: BanHere): void
}

export class Bans extends Context.Service<Bans, BansService>()("@effectmq/security/Bans") {}

export interface BansOptions {
  /** The maximum number of bans that this node issues itself. Default 10,000. */
  readonly bansHereMax?: number
}

const bansHereMaxDefault = 10_000
const warningIntervalMs = 60_000
const tooManyBans = "a ban that only this node holds ends early: see auth.localBansMax"

/** Bans by (tenant, client id), bounded, oldest first. */
class OwnBans {
  private readonly banByClient = new Map<string, BanHere>()

  constructor(private readonly entriesMax: number) {}

  /** Returns the ban that had to make room, if any. */
  put(ban: BanHere): BanHere | undefined {
    const key = `${ban.tenant}/${ban.clientId}`
    this.banByClient.delete(key)
    const [evicted] = this.banByClient.size >= this.entriesMax ? this.banByClient.values() : []
    if (evicted !== undefined) this.delete(evicted.tenant, evicted.clientId)
    this.banByClient.set(key, ban)
    return evicted
  }

  delete(tenant: string, clientId: string): void {
    this.banByClient.delete(`${tenant}/${clientId}`)
  }

  find(tenant: string, clientId: string, nowMs: number): BanHere | undefined {
    if (this.banByClient.size === 0) return undefined
    const key = `${tenant}/${clientId}`
    const ban = this.banByClient.get(key)
    if (ban === undefined || nowMs < ban.untilMs) return ban
    this.banByClient.delete(key)
    return undefined
  }
}

const changeBy = ({ kind, tenant, value }: Ban): RightsChange => {
  if (kind === "user") return { tenant, user: value }
  return kind === "clientId" ? { tenant, clientId: value } : { tenant }
}

const make = (options: BansOptions) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const audit = yield* Audit
    const meters = yield* Meters
    const refused = meters.counter("effectmq_banned_connections_total", "Connections refused because of a ban.")
    const tablesByTenant = new Map<string, BanTable>()
    const own = new OwnBans(options.bansHereMax ?? bansHereMaxDefault)
    const listeners = new Listeners<RightsChange>()

    const put = (ban: Ban) => {
      if (ban.kind === "clientId") own.delete(ban.tenant, ban.value)
      const table = tablesByTenant.get(ban.tenant) ?? new BanTable()
      tablesByTenant.set(ban.tenant, table)
      table.put(ban)
    }
    const remove = (ban: Ban) => {
      const table = tablesByTenant.get(ban.tenant)
      table?.delete(ban.kind, ban.value)
      if (table?.size === 0) tablesByTenant.delete(ban.tenant)
    }

    yield* Effect.acquireRelease(
      Effect.sync(() => {
        for (const ban of metadata.image().bansByKey.values()) put(ban)
        return metadata.onChange(({ after, bans, tenants }) => {
          // The table of a deleted tenant goes at once, which leaves no work for each of its bans.
          for (const tenant of tenants.removed.keys()) if (after.bansByKey.sizeOf(tenant) === 0) tablesByTenant.delete(tenant)
          for (const ban of bans.removed.values()) remove(ban)
          const now = [...bans.added.values(), ...Array.from(bans.changed.values(), (change) => change.after)]
          for (const ban of now) put(ban)
          for (const ban of now) listeners.tell(changeBy(ban))
        })
      }),
      (stopListening) => Effect.sync(stopListening)
    )

    const find = (subject: BanQuestion, nowMs: number): BanEntry | undefined => {
      const { clientId, tenant } = subject
      const ownBan = clientId === undefined ? undefined : own.find(tenant, clientId, nowMs)
      if (ownBan === undefined) return tablesByTenant.get(tenant)?.find(subject, nowMs)
      return { kind: "clientId", value: ownBan.clientId, reason: ownBan.reason, untilMs: ownBan.untilMs }
    }

    const run = yield* FiberSet.makeRuntime<never>()
    let warnedAtMs = Number.NEGATIVE_INFINITY
    const warnOfEviction = ({ untilMs }: BanHere) =>
      Effect.flatMap(Clock.currentTimeMillis, (nowMs) => {
        if (untilMs <= nowMs || Math.abs(nowMs - warnedAtMs) < warningIntervalMs) return Effect.void
        warnedAtMs = nowMs
        return Effect.logWarning(tooManyBans)
      })

    const service: BansService = {
      banned: (subject, nowMs) => {
        const ban = find(subject, nowMs)
        if (ban === undefined) return undefined
        refused.value += 1
        audit.record({
          kind: "refused-banned",
          subject: { tenant: subject.tenant, user: subject.user, clientId: subject.clientId ?? "", address: subject.address },
          ban: `${ban.kind} ${ban.value}`,
          reason: ban.reason
        })
        return ban
      },
      find,
      banHere: (ban) => {
        const evicted = own.put(ban)
        if (evicted !== undefined) run(warnOfEviction(evicted))
        listeners.tell({ tenant: ban.tenant, clientId: ban.clientId })
      },
      onChange: listeners.add
    }
    return service
  })

export const layer = (options: BansOptions = {}): Layer.Layer<Bans, never, Metadata | Audit | Meters> =>
  Layer.effect(Bans, make(options))

/** An empty list of bans, for compositions without metadata. */
export const layerNone: Layer.Layer<Bans> = Layer.succeed(Bans, { banned: () => undefined, banHere: () => {} })
