/** access.request: of an older version; clients that still ask get ticket 1. */
import type { Handler } from "../Handler.js"

export const accessRequest: Handler<"access.request"> = (channel) => channel.send("access.request-ok", { ticket: 1 })
