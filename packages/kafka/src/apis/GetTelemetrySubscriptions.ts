/**
 * GetTelemetrySubscriptions: which metrics clients are to send: none. They ask again after a while.
 */
import { randomBytes } from "node:crypto"
import { plainApi } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, int16, int32, int8, optional, string, uuid, zeroUuid } from "../codec/Field.js"

const table = new ApiTable({
  key: 71,
  name: "GetTelemetrySubscriptions",
  versions: [0, 0],
  flexibleSince: 0,
  request: {
    clientInstanceId: uuid
  },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    clientInstanceId: uuid,
    subscriptionId: int32,
    acceptedCompressionTypes: array(int8),
    pushIntervalMs: int32,
    telemetryMaxBytes: int32,
    deltaTemporality: bool,
    requestedMetrics: array(string)
  }
})

const answer = {
  errorCode: ErrorCode.none,
  subscriptionId: 0,
  acceptedCompressionTypes: [4, 3, 1, 2],
  // Kafka's default. librdkafka counts it in 32-bit microseconds: above 35 minutes it asks again at once.
  pushIntervalMs: 5 * 60 * 1000,
  telemetryMaxBytes: 1024 * 1024,
  deltaTemporality: true,
  requestedMetrics: []
}

/** The first answer gives the client its id. */
export const getTelemetrySubscriptions = plainApi(table, ({ clientInstanceId }) => ({
  ...answer,
  clientInstanceId: clientInstanceId === zeroUuid ? randomBytes(16).toString("hex") : clientInstanceId
}))
