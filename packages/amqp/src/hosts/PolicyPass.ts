/**
 * Applies changed policies to the queues and exchanges of a virtual host. With many of them this takes several turns of the event loop.
 */
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { Policy } from "../topology/Definition.js"
import type { Exchange } from "../exchanges/Exchange.js"
import type { HostPorts } from "./HostPorts.js"
import { policyFor } from "../topology/Policies.js"
import type { Topology } from "../topology/Topology.js"
import type { ConditionalDeletions } from "./ConditionalDeletions.js"

export const followPolicy = (exchange: Exchange, policies: ReadonlyArray<Policy>): void => {
  const alternate = policyFor(policies, exchange.declaration)?.definition.get("alternate-exchange")
  exchange.policyAlternate = alternate?.type === "S" ? alternate.value : undefined
}

export function* followPolicies(
  { policies, topology }: { readonly policies: ReadonlyArray<Policy>; readonly topology: Topology },
  ports: Pick<HostPorts, "settingsOf">,
  deletions: Pick<ConditionalDeletions, "configure">
): Generator<void> {
  for (const exchange of topology.exchangesByName.values()) yield followPolicy(exchange, policies)
  topology.epoch++
  for (const hosted of topology.queuesByName.values()) {
    const settings = ports.settingsOf(hosted.definition, policyFor(policies, hosted.definition))
    yield settings === hosted.queue.settings ? undefined : deletions.configure(hosted, settings)
  }
}

export class PolicyPass {
  /** Defined while a pass runs. */
  private waiting: Array<() => void> | undefined
  private isOutdated = false

  /** `pass` yields after each object, and gives it the policies that are in force at that moment. */
  constructor(private readonly pass: () => Iterable<unknown>) {}

  /** Calls back when all objects follow the current policies, perhaps at once. */
  run(done: () => void): void {
    this.isOutdated = true
    if (this.waiting !== undefined) return void this.waiting.push(done)
    this.waiting = [done]
    runInSteps("amqp.policy-pass", this.passes())
  }

  /** A pass is never cut short, so that frequent changes cannot keep the last objects from getting any. */
  private *passes(): Generator<unknown> {
    const waiting = this.waiting ?? []
    try {
      while (this.isOutdated) {
        this.isOutdated = false
        const count = waiting.length
        yield* this.pass()
        for (const done of waiting.splice(0, count)) done()
      }
    } finally {
      this.waiting = undefined
    }
  }
}
