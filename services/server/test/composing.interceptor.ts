import * as Interceptor from "@effectmq/messaging/Interceptor"

const isJson = (payload: Buffer | undefined): boolean => {
  try {
    JSON.parse(String(payload))
    return true
  } catch {
    return false
  }
}

/** Orders must be JSON, whatever protocol brings them, and say who sent them. */
export const checkedOrders = Interceptor.layer({
  name: "checked-orders",
  intercept: ({ cause, messages, user }) => {
    for (const message of messages) {
      if (message.topic.split("/")[0] !== "orders") continue
      if (!isJson(message.payload)) message.refuse("invalid", "an order must be JSON")
      else if (cause !== "dead-letter") message.change({ headers: { "sent-by": user ?? "anonymous" } })
    }
  }
})
