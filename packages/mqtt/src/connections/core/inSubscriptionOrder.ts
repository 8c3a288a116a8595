/**
 * Sends a connection's SUBACK and UNSUBACK packets in the order of their requests, although some wait for storage or other nodes.
 */
import { WaitingOrder } from "@effectmq/messaging/scheduling/WaitingOrder"

const ordersByConnection = new WeakMap<object, WaitingOrder<() => void>>()

/** Takes the answer's place in the order. The returned function says that the answer is ready. */
export const inSubscriptionOrder = (connection: object, answer: () => void): (() => void) => {
  const order = ordersByConnection.get(connection) ?? new WaitingOrder<() => void>((send) => send())
  ordersByConnection.set(connection, order)
  const release = order.hold(answer)
  return () => {
    release(true)
    if (order.isEmpty) ordersByConnection.delete(connection)
  }
}

export const awaitsSubscriptionAnswer = (connection: object): boolean => ordersByConnection.has(connection)
