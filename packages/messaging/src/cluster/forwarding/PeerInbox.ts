/**
 * The numbers of the messages that another group has forwarded to this one. They reveal duplicates, and tell the other group what it need not
 * keep. The inbox outlives the links.
 */
import { batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import type { CarriedInbox } from "@effectmq/schemas/rpc/Handover"
import type { StorageError } from "@effectmq/storage/StorageError"
import { Watermark } from "../core/Watermark.js"
import type { Message } from "../../messages/Message.js"
import { readMessages } from "../../messages/MessageRecord.js"
import type { Acknowledger } from "../../routing/Publish.js"
import type { TenantSpace } from "../../space/TenantSpace.js"
import { readForwardFrame } from "./ForwardFrame.js"
import type { Place } from "../PeerStore.js"
import type { NamedTenant } from "../links/PeerMessages.js"

/** One run of numbers. */
class Numbers extends Watermark implements Acknowledger {
  hasFailed = false
  /** Messages of QoS 2 that are here, behind the first that is missing. */
  readonly known = new Set<number>()
  /** The numbers of the QoS 2 messages that are being stored. A rewind does not cancel their writes. */
  readonly storing = new Set<number>()
  /** The highest number before a rewind. Clean sessions have had the messages up to it. */
  deliveredUpTo = -1
  /** For messages of QoS 2. */
  readonly once: Acknowledger = {
    acknowledged: (number, error) => {
      this.storing.delete(number)
      this.acknowledged(number, error)
      if (error === undefined && number > this.value) this.known.add(number)
    }
  }

  constructor(
    last: number,
    private readonly mark: () => void
  ) {
    super(last)
  }

  /** The highest number that would be taken for a duplicate. */
  get highest(): number {
    let highest = this.newest
    for (const number of this.known) highest = Math.max(highest, number)
    return highest
  }

  acknowledged(number: number, error: StorageError | undefined): void {
    if (error !== undefined) this.hasFailed = true
    else this.end(number)
    this.mark()
  }
}

/**
 * For messages that are in no log of the other group. A message that cannot be stored counts as done, since an open number would hold up all
 * later ones. The other group learns of the failure first, and sends the message again from its log.
 */
class LiveNumbers extends Numbers {
  /** The other group sends again only QoS 1 messages for subscriptions that it knew to be stored. A member can get those twice. */
  readonly mayLackRetry = true
  lastFailed = 0

  override acknowledged(number: number, error: StorageError | undefined): void {
    if (error !== undefined) this.lastFailed = Math.max(this.lastFailed, number)
    super.acknowledged(number, undefined)
  }
}

interface ReadLog {
  readonly log: string
  /** By source, offsets. */
  readonly sources: Array<Numbers>
}

/** What the log of this group says of a message that stood in another's. It cannot be taken for an origin of a client. */
const originOf = (groupId: number, log: string, source: number, offset: number): string =>
  `n:${groupId.toString(36)}:${log}:${source.toString(36)}:${offset.toString(36)}`

/** An origin means something only where it was given: here the id of a delayed message would pass for one of this group's. */
const unnamed = (message: Message): Message => (message.origin === undefined ? message : message.withoutOrigin())

/** The place in another group's log that an origin names. */
export interface PeerOrigin {
  readonly groupId: number
  readonly log: string
  readonly source: number
  readonly offset: number
}

export const readPeerOrigin = (origin: string): PeerOrigin | undefined => {
  const [, groupId, log, source, offset] = /^n:(\w+):(\w+):(\w+):(\w+)$/.exec(origin) ?? []
  if (groupId === undefined || log === undefined || source === undefined || offset === undefined) return undefined
  return { groupId: Number.parseInt(groupId, 36), log, source: Number.parseInt(source, 36), offset: Number.parseInt(offset, 36) }
}

export class PeerInbox {
  private start = ""
  private live: LiveNumbers
  /** Rises whenever `positions` or `hasFailed` may have changed. */
  logChanges = 0
  private readonly markLog = () => {
    this.logChanges++
    this.mark()
  }
  private readonly logsByTenant = new Map<string, ReadLog>()
  /** Where the tenant's log ended when the other group first called this activation. */
  private readonly firstEndsByTenant = new Map<string, { readonly log: string; readonly ends: ReadonlyArray<number> }>()

  constructor(
    private readonly groupId: number,
    private readonly mark: () => void
  ) {
    this.live = new LiveNumbers(0, mark)
  }

  /** After a restart: what the log of this group has of the other's. */
  recall(tenant: string, log: string, positions: ReadonlyArray<number>, known: ReadonlyArray<Place>): void {
    if (this.logsByTenant.has(tenant)) return
    const sources = positions.map((position) => new Numbers(position - 1, this.markLog))
    this.logsByTenant.set(tenant, { log, sources })
    for (const [source, offset] of known) {
      const numbers = this.numbersOf(tenant, log, source)
      if (offset > numbers.newest) numbers.known.add(offset)
    }
  }

  /** Whether every message that was taken is stored, or has failed. */
  get isSettled(): boolean {
    const all = [this.live, ...[...this.logsByTenant.values()].flatMap(({ sources }) => sources)]
    return all.every(({ hasFailed, newest, value }) => hasFailed || value === newest)
  }

  carried(): CarriedInbox {
    const { groupId, lastFailed, liveValue, start } = this
    return { groupId, start, live: liveValue, failed: lastFailed, firstEnds: [...this.firstEndsByTenant] }
  }

  /** Continues where the previous activation has stopped. */
  continueFrom({ failed, firstEnds, live, start }: CarriedInbox): void {
    this.start = start
    this.live = new LiveNumbers(live, this.mark)
    this.live.lastFailed = failed
    for (const [tenant, first] of firstEnds) this.firstEndsByTenant.set(tenant, first)
  }

  /** The other's process calls; another start begins its numbers anew. */
  begin(start: string): void {
    if (start === this.start) return
    this.start = start
    this.live = new LiveNumbers(0, this.mark)
  }

  /**
   * The other group names a tenant. Messages that its log held at the first call are older than every subscription of a clean session here,
   * and a former session of the same client may have had them. They are for persistent sessions only.
   */
  named({ ends = [], log, name }: NamedTenant): void {
    const known = this.firstEndsByTenant.get(name)
    const first = known?.log === log ? known.ends : undefined
    // A log that is not synced can be shorter after a crash.
    this.firstEndsByTenant.set(name, { log, ends: first?.map((end, source) => Math.min(end, ends[source] ?? end)) ?? ends })
  }

  tenants(): ReadonlySet<string> {
    return new Set([...this.logsByTenant.keys(), ...this.firstEndsByTenant.keys()])
  }

  forget(tenant: string): void {
    this.logsByTenant.delete(tenant)
    this.firstEndsByTenant.delete(tenant)
  }

  /** Everything up to this number is here. */
  get liveValue(): number {
    return this.live.value
  }

  /** The highest number of a message that could not be stored, or 0. */
  get lastFailed(): number {
    return this.live.lastFailed
  }

  /** Where this group stands in the other's logs, by tenant. */
  *positions(): Generator<readonly [tenant: string, log: string, positions: ReadonlyArray<number>]> {
    for (const [tenant, { log, sources }] of this.logsByTenant) {
      yield [tenant, log, Array.from(sources, (numbers) => (numbers === undefined ? 0 : numbers.value + 1))]
    }
  }

  /** One past the highest offsets that have arrived, for the logs in which that is beyond `positions`. */
  *reached(): Generator<readonly [tenant: string, log: string, ends: ReadonlyArray<number>]> {
    for (const [tenant, { log, sources }] of this.logsByTenant) {
      const ends = Array.from(sources, (numbers) => (numbers === undefined ? 0 : numbers.highest + 1))
      if (sources.some(({ value }, source) => ends[source] !== value + 1)) yield [tenant, log, ends]
    }
  }

  /** The messages of QoS 2 that are here although `positions` has not passed them. Forgets those that it has. */
  ahead(tenant: string): ReadonlyArray<Place> {
    return (this.logsByTenant.get(tenant)?.sources ?? []).flatMap(({ known, value }, source) => {
      for (const offset of known) if (offset <= value) known.delete(offset)
      return Array.from(known, (offset) => [source, offset] as const)
    })
  }

  /** What could not be stored is to come again. */
  get hasFailed(): boolean {
    for (const { sources } of this.logsByTenant.values()) if (sources.some((numbers) => numbers?.hasFailed)) return true
    return false
  }

  /** What was not stored comes again, behind what was. */
  rewind(): void {
    for (const { sources } of this.logsByTenant.values()) {
      for (const numbers of sources) {
        if (numbers?.hasFailed !== true) continue
        numbers.hasFailed = false
        numbers.deliveredUpTo = Math.max(numbers.deliveredUpTo, numbers.newest)
        numbers.rewind()
      }
    }
  }

  /** Takes messages that are in no log of the other group, and returns their count. */
  receive(space: TenantSpace, frame: Buffer): number {
    const { live } = this
    let count = 0
    const take = (message: Message, number: number) => {
      if (number <= live.newest) return
      count++
      if (message.qos === 0) {
        live.pass(number)
        space.receive(message)
      } else {
        live.begin(number)
        space.receive(unnamed(message), live, number)
      }
    }
    readForwardFrame(frame, take)
    this.mark()
    return count
  }

  /** The same for messages of the other group's log. `offsets` is given if they have gaps. */
  receiveStored(
    space: TenantSpace,
    log: string,
    source: number,
    batch: Buffer,
    offsets: ReadonlyArray<number> | undefined
  ): number {
    const numbers = this.numbersOf(space.tenant, log, source)
    const { known, storing } = numbers
    const firstEnd = this.firstEndsByTenant.get(space.tenant)?.ends[source] ?? 0
    let index = 0
    readMessages(batch, undefined, (message, number) => {
      const offset = offsets === undefined ? number : (offsets[index++] as number)
      // After a failure, later messages come again behind the failed one, and must not overtake it.
      if (offset <= numbers.newest || numbers.hasFailed) return
      if (known.size > 0 && known.has(offset)) {
        numbers.pass(offset)
        return
      }
      numbers.begin(offset)
      if (storing.has(offset)) return
      if (message.qos === 2) storing.add(offset)
      const isStoredOnly = offset < firstEnd || offset <= numbers.deliveredUpTo
      const taken = message.qos === 2 ? message.with({ origin: originOf(this.groupId, log, source, offset) }) : unnamed(message)
      space.receive(taken, message.qos === 2 ? numbers.once : numbers, offset, isStoredOnly)
    })
    this.markLog()
    return batchRecordCount(batch)
  }

  private numbersOf(tenant: string, log: string, source: number): Numbers {
    let read = this.logsByTenant.get(tenant)
    if (read?.log !== log) {
      read = { log, sources: [] }
      this.logsByTenant.set(tenant, read)
    }
    return (read.sources[source] ??= new Numbers(-1, this.markLog))
  }
}
