/**
 * The memory that the connections of all HTTP ports of a node share. `HttpConnection` describes the rules.
 */
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import type { MemoryConsumer } from "@effectmq/runtime/memory/ClientRelief"
import { type Budget, perBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { Newcomers, systemBufferBytes } from "./newcomers.js"

/** A sign-in is never longer, so only authenticated clients take turns. Node buffers about as much of a body that waits. */
export const shortBodyBytesMax = 128 * 1024

export interface HttpHolder extends MemoryConsumer {
  /** Closing a connection whose only request is being handled would free nothing. */
  readonly waitsForClient: boolean
  evict(): void
}

export class HttpMemory {
  /** Headers, short bodies and unsent responses. */
  readonly requests: Allowance
  readonly bodies: Allowance
  readonly newcomers: Newcomers
  /** The connections that hold more than is guaranteed, in the order of their latest activity. */
  readonly holders = new Set<HttpHolder>()
  /** Node frees the unfinished headers of a closed connection only after this turn of the event loop, in which many more can arrive. */
  closingBytes = 0
  readonly longBodies: FairQueue<undefined>
  /** The last body that was admitted, if it exceeds the limit. It is read once it fits or the others hold little, so a body of any size gets its turn. */
  nextBody: { readonly bytes: number; readonly begin: () => void } | undefined

  constructor(readonly budget: Budget) {
    const { httpBodies, httpRequests, httpWaitingBodies, newcomers } = budget.of
    this.requests = httpRequests
    this.bodies = httpBodies
    this.newcomers = new Newcomers(newcomers)
    // While memory is short, a further long body is refused before it has filled its buffers. If it displaced an older one instead, a flood
    // would leave so much garbage that the node would do little but collect it, and a probe would wait behind the flood.
    const max = () => httpWaitingBodies.countOf(shortBodyBytesMax + systemBufferBytes)
    this.longBodies = new FairQueue({
      runningMax: () => (httpBodies.isFull ? 0 : Number.POSITIVE_INFINITY),
      waiting: { max, refusal: () => undefined }
    })
    budget.clients.consumers.add(this.holders)
  }

  /** What can be held without disconnecting a client: for an answer that may be shorter than was asked for. */
  get freeBytes(): number {
    return Math.max(0, this.requests.freeBytes)
  }

  beginNextBody(): void {
    const { bodies, nextBody } = this
    if (nextBody === undefined || bodies.bytes > Math.max(bodies.bytesMax, nextBody.bytes + bodies.bytesMax / 4)) return
    this.nextBody = undefined
    nextBody.begin()
  }

  /** Closes the connections that have been silent for longest, until the rest fit. */
  makeRoom(): void {
    for (const holder of this.holders) {
      if (this.requests.freeBytes >= 0) return
      if (holder.waitsForClient) holder.evict()
    }
  }
}

export const httpMemoryOf = perBudget((budget) => new HttpMemory(budget))
