/**
 * `/publish`: publishes an MQTT message, within the limits that the settings give MQTT clients.
 */
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { callerPermissions } from "../callers/CallerRights.js"
import { AdminError, auditedPublish, badRequest, done, publishBytesMax, tenant } from "../http/AdminRequest.js"
import { handle } from "../http/handle.js"
import { ServerSettings } from "../ServerSettings.js"
import { publishAsCaller } from "./publishAsCaller.js"
import { typedContent } from "./typedContent.js"

export const handlers = [
  handle(coreRoutes, "POST /publish", function* (request) {
    const tenantId = yield* tenant
    const permissions = yield* callerPermissions(tenantId)
    const { expirySeconds, qos = 0, retain = false, topic, ...typed } = yield* request.body({ bytesMax: publishBytesMax })
    const settings = (yield* ServerSettings).live.current
    if (!topic.isWellFormed()) return yield* badRequest("the topic is not valid Unicode")
    if (qos > settings["mqtt.maximumQos"]) return yield* badRequest(`QoS ${qos} is above mqtt.maximumQos`)
    if (retain && !settings["mqtt.retainAvailable"])
      return yield* badRequest("retained messages are off: see mqtt.retainAvailable")
    const content = { ...(yield* typedContent(typed)), isDurable: qos > 0 }
    const sizeBytes = content.headers.reduce(
      (sum, { name, value }) => sum + Buffer.byteLength(name) + Buffer.byteLength(value),
      Buffer.byteLength(topic) + (content.payload?.length ?? 0)
    )
    if (sizeBytes > settings["mqtt.maxPacketSizeBytes"]) {
      const message = `the message has ${sizeBytes} bytes: see mqtt.maxPacketSizeBytes`
      return yield* new AdminError({ status: 413, error: "BodyTooLarge", message })
    }
    yield* publishAsCaller(tenantId, permissions, { to: "mqtt", topic, qos, retain, expirySeconds }, content)
    yield* auditedPublish(tenantId, "mqtt-publish", topic)
    return done
  })
]
