/**
 * The payload and headers of a request's body, as a message has them.
 */
import type { ProduceBody } from "@effectmq/schemas/admin/Records"
import { settableHeaders, userHeaderToStored } from "@effectmq/schemas/record/Headers"
import * as Effect from "effect/Effect"
import { badRequest } from "../http/AdminRequest.js"

export const typedContent = ({ headers = {}, payload, payloadBase64 }: Omit<typeof ProduceBody.Type, "key" | "subject">) => {
  if (payload !== undefined && payloadBase64 !== undefined) return Effect.fail(badRequest("give either payload or payloadBase64"))
  const text = payload ?? payloadBase64
  return Effect.succeed({
    payload: text === undefined ? undefined : Buffer.from(text, payload === undefined ? "base64" : "utf8"),
    headers: Object.entries(headers).map(([name, value]) => ({
      name: settableHeaders.has(name) ? name : userHeaderToStored(name),
      value
    }))
  })
}
