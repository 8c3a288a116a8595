/**
 * Subscribes a function of this process to a filter, without a session.
 */
import type { Message } from "@effectmq/messaging/messages/Message"
import type { Subscriber } from "@effectmq/messaging/subscribers/Subscriber"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"

/** `deliver` is called in the middle of routing, so it must neither throw nor publish. Returns the function that unsubscribes. */
export const listenTo = (space: TenantSpace, filter: string, deliver: (message: Message) => void): (() => void) => {
  const subscriber: Subscriber = {
    clientId: "",
    durable: false,
    online: true,
    capacity: Number.MAX_SAFE_INTEGER,
    deliver,
    deliverLogged: ({ message }) => deliver(message)
  }
  space.subscribe(subscriber, {
    filter,
    group: undefined,
    qos: 0,
    noLocal: false,
    retainAsPublished: true,
    subscriptionId: undefined,
    since: undefined
  })
  return () => void space.unsubscribe(subscriber, filter, undefined)
}
