/**
 * PushTelemetry: metrics of a client. None were asked for: what comes is let go.
 */
import { plainApi } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { bool, bytes, int16, int32, int8, optional, uuid } from "../codec/Field.js"

const table = new ApiTable({
  key: 72,
  name: "PushTelemetry",
  versions: [0, 0],
  flexibleSince: 0,
  request: {
    clientInstanceId: uuid,
    subscriptionId: int32,
    terminating: bool,
    compressionType: int8,
    metrics: bytes
  },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16
  }
})

export const pushTelemetry = plainApi(table, () => ({ errorCode: ErrorCode.none }))
