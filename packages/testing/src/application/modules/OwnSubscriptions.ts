/**
 * The subscriptions of one start of an entry file to Node's diagnostics channels, through which tracing libraries observe `fetch`.
 * Like its patches, they are in place only during the tasks of that process.
 */
import { type Channel, type ChannelListener, channel } from "node:diagnostics_channel"

/** Every way to subscribe ends in the method `subscribe` of this object, which is the prototype of a channel with subscribers. */
export const activeChannelPrototype = (): object => {
  const [probe, listener] = [channel(Symbol("probe")), () => {}]
  probe.subscribe(listener)
  const prototype = Object.getPrototypeOf(probe)
  probe.unsubscribe(listener)
  return prototype
}

export class OwnSubscriptions {
  private subscriptions: Array<readonly [Channel, ChannelListener]> = []
  private isInPlace = false

  /** Notes a subscription that the process has just made. */
  add(target: Channel, listener: ChannelListener): void {
    if (this.isInPlace) this.subscriptions.push([target, listener])
  }

  /** It is called before and after each task of the process. */
  swap(): void {
    // `unsubscribe` returns false if the process has unsubscribed itself.
    if (this.isInPlace)
      this.subscriptions = this.subscriptions.filter(([target, listener]) => Boolean(target.unsubscribe(listener) as unknown))
    else for (const [target, listener] of this.subscriptions) target.subscribe(listener)
    this.isInPlace = !this.isInPlace
  }
}
