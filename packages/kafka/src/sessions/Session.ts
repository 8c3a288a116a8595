/**
 * What a connection is to its requests: where it comes from and, once it has shown that, whose it is.
 */
import type { TenantAccount } from "@effectmq/security/accounts/core/TenantAccount"
import { waitForRate } from "@effectmq/security/rates/core/waitForRate"
import type { Coordinators } from "../groups/Coordinators.js"
import type { PublishRules } from "@effectmq/messaging/topics/core/PublishRules"
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { RateLimiter } from "@effectmq/security/rates/core/RateLimiter"
import type { LoginExchange } from "@effectmq/security/login/Login"
import type { Principal } from "@effectmq/security/Authenticator"
import type { Permissions } from "@effectmq/security/Authorizer"
import type { Connection } from "@effectmq/network/connections/Connection"
import type { ConnectionBudget } from "@effectmq/network/budgets/ConnectionBudget"
import type { FetchSet } from "./FetchSet.js"
import type { TenantTopics } from "../topics/TenantTopics.js"
import type { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { ConsumerTraces } from "./ConsumerTraces.js"
import { limits } from "../limits.js"
import type { ProducerWindow } from "./ProducerWindow.js"
import type { RefusedBatches } from "./RefusedBatches.js"
import type { TakeBytes } from "./ByteRates.js"

/** Whose connection it is, and what may be done there. */
export interface Client {
  readonly principal: Principal
  readonly permissions: Permissions
  /** Its own limits and its tenant's. */
  readonly rate?: RateLimiter | undefined
  readonly account?: TenantAccount | undefined
  /** By which its records on bound topics reach subscribers. */
  readonly recordRules: () => PublishRules
  readonly pipeline?: Pipeline | undefined
  readonly traces: ConsumerTraces
  /** Counts against its quotas. */
  readonly takeBytes: TakeBytes
  /** The topics of its tenant. */
  readonly topics: TenantTopics
  /** The consumer groups of its tenant. */
  readonly groups: Coordinators
  /** Whether this node looks after the group. */
  coordinates(groupId: string): boolean
  /** Whether it may change and delete topics and groups. */
  isManager(): boolean
  /** Whether the broker has only anonymous clients. See `AuthenticatorService.isAnonymousOnly`. */
  isAnonymousOnly(): boolean
  /** Audits a request that is refused because it is for superusers and administrators. What rules refuse, `permissions` audit. */
  readonly auditDenial?: ((api: string, target?: string) => void) | undefined
}

/** How far SASL has come. */
export interface SaslState {
  readonly mechanism: string
  /** Tokens come without a request around them, as after version 0 of SaslHandshake. */
  readonly isBare: boolean
  exchange: LoginExchange | undefined
}

/** A reason to stop reading, beside those of `KafkaConnection`. */
const pausedByRate = 4
const pausedByStorage = 8
/** How long it is before storage is looked at again. */
const storageWaitMs = 10

export class Session {
  /** undefined until the client is let in. */
  client: Client | undefined = undefined
  sasl: SaslState | undefined = undefined
  /** As the client called itself last. */
  clientId = ""
  /** The value of `KafkaOptions.requestElementsMax` when the latest request began. */
  elementsMax: number = limits.requestElementsMax

  /** The client was refused: it is told, and then the connection ends. */
  endsAfterAnswer = false
  /** The partitions that are read by incremental fetches. */
  fetches: FetchSet | undefined = undefined
  /** Each function gives back the memory of batches that the current fetch has read. */
  readonly borrowedReads: Array<() => void> = []
  /** Its share sessions; each removes itself as it closes. */
  shares: Map<string, { close(): void }> | undefined = undefined
  /** Created when a batch of an idempotent producer is first refused. */
  refusedBatches: RefusedBatches | undefined = undefined
  /** Created when an idempotent producer first writes to an object store. */
  producerWindow: ProducerWindow | undefined = undefined
  /** The node's counter of dropped requests. It is set while the latest Produce request had acks=0. */
  droppedRequests: { value: number } | undefined = undefined

  readonly sinceMs = systemTime.nowMs()

  hasProduced = false

  private waitsForStorage = false
  private restCount = 0

  readonly budget: ConnectionBudget
  /** The connection is gone; records may still wait. */
  isClosed = false

  constructor(
    readonly connection: Connection,
    /** Undefined for a client of a default listener. */
    readonly listenerName: string | undefined = undefined
  ) {
    this.budget = connection.budget
  }

  /** Takes from the memory budget. A client that has left has no account any more, and what it has sent is still stored. */
  takeMemory(bytes: number): boolean {
    return this.isClosed || this.budget.memory.take(bytes)
  }

  /** Nothing is read from the client for so long, or until the limits of `rate` change. Of several rests, the longest counts. */
  restFor(waitMs: number, rate: Pick<RateLimiter, "revision"> = { revision: 0 }): void {
    this.restCount++
    this.connection.pause(pausedByRate)
    waitForRate({ rate, time: systemTime, waitMs, isOver: () => this.isClosed }, () => {
      if (--this.restCount === 0) this.connection.resume(pausedByRate)
    })
  }

  /** Nothing is read from the client as long as storage is behind. */
  restWhile(isBehind: () => boolean): void {
    if (this.waitsForStorage) return
    this.waitsForStorage = true
    this.connection.pause(pausedByStorage)
    const look = () =>
      systemTime.after(storageWaitMs, () => {
        if (isBehind()) return void look()
        this.waitsForStorage = false
        this.connection.resume(pausedByStorage)
      })
    look()
  }

  /** To be called after an answer is written. A fetch overlaps with no other request, so the borrowed reads belong to that answer. */
  giveBackReadsWhenSent(): void {
    if (this.borrowedReads.length === 0) return
    const reads = this.borrowedReads.splice(0)
    this.budget.afterSent(this.connection, () => {
      for (const giveBack of reads) giveBack()
    })
  }

  beginFetches(set: FetchSet): void {
    this.endFetches()
    this.fetches = set
  }

  endFetches(): void {
    this.fetches?.close()
    this.fetches = undefined
  }
}
