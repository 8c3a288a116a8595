/**
 * The leaders of a remote topic's partitions, as far as a connector knows them.
 *
 * Invariant: once leaders are known, a failed or slow request for metadata does not stop the partitions whose leaders still work.
 */
import type { Leader, RemoteTopic } from "@effectmq/kafka/client/RemoteTopic"
import { Outage, outageOf } from "../../Connector.js"

/** By partition. Undefined stands for a partition that has no leader. */
export type Leaders = ReadonlyArray<Leader | undefined>

/** New partitions are noticed after this. */
export const leadersMsMax = 10_000
/** A refresh is awaited for this long, and then continues in the background. */
const patienceMs = 1000

export const noLeader = (remoteTopic: string, partition: number): Outage =>
  new Outage(`partition ${partition} of ${remoteTopic} has no leader`)

export class PartitionLeaders {
  private known: Leaders | undefined
  private failure: Outage | undefined
  private refreshedAtMs = Number.NEGATIVE_INFINITY
  private refreshing: { readonly done: Promise<void>; readonly doneOrSlow: Promise<void> } | undefined

  constructor(private readonly cluster: Pick<RemoteTopic, "leaders" | "askAnotherBroker">) {}

  /** Refreshes the leaders if they are old. It fails only if the cluster has never named any. */
  async get(): Promise<Leaders> {
    if (this.known === undefined) await this.refresh().done
    else if (performance.now() - this.refreshedAtMs >= leadersMsMax) await this.refresh().doneOrSlow
    if (this.known === undefined) throw this.failure
    return this.known
  }

  /** A request to a leader has failed. Asks another broker for the leaders, and never rejects. */
  doubt(): Promise<void> {
    if (this.refreshing === undefined) this.cluster.askAnotherBroker()
    return this.refresh().doneOrSlow
  }

  private refresh() {
    if (this.refreshing !== undefined) return this.refreshing
    const { promise: doneOrSlow, resolve } = Promise.withResolvers<void>()
    const timer = setTimeout(resolve, patienceMs)
    const done = this.cluster
      .leaders()
      .then(
        (leaders) => void (this.known = leaders),
        (error) => void (this.failure = outageOf(error))
      )
      .then(() => {
        this.refreshedAtMs = performance.now()
        this.refreshing = undefined
        clearTimeout(timer)
        resolve()
      })
    this.refreshing = { done, doneOrSlow }
    return this.refreshing
  }
}
