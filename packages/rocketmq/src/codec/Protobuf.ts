/**
 * The part of `apache.rocketmq.v2` that is served. Enums are declared as numbers, maps as lists of pairs and choices as plain fields, which
 * is the same on the wire.
 */
import protobuf from "protobufjs"
import { refuse } from "../core/Refusal.js"

const definitions = `
syntax = "proto3";
message Time { int64 seconds = 1; int32 nanos = 2; }
message Status { int32 code = 1; string message = 2; }
message Resource { string resourceNamespace = 1; string name = 2; }
message Filter { int32 type = 1; string expression = 2; }
message Pair { string key = 1; string value = 2; }
message Digest { int32 type = 1; string checksum = 2; }
message DeadLetter { string topic = 1; string messageId = 2; }
message Broker { string name = 1; int32 id = 2; bytes endpoints = 3; }
message Queue { Resource topic = 1; int32 id = 2; int32 permission = 3; Broker broker = 4; repeated int32 acceptMessageTypes = 5; }
message SystemProperties {
  optional string tag = 1; repeated string keys = 2; string messageId = 3; Digest bodyDigest = 4; int32 bodyEncoding = 5; int32 messageType = 6;
  Time bornTimestamp = 7; string bornHost = 8; Time storeTimestamp = 9; Time deliveryTimestamp = 11; optional string receiptHandle = 12;
  int32 queueId = 13; optional int64 queueOffset = 14; Time invisibleDuration = 15; optional int32 deliveryAttempt = 16;
  optional string messageGroup = 17; optional string traceContext = 18; DeadLetter deadLetterQueue = 20;
}
message Message { Resource topic = 1; repeated Pair userProperties = 2; SystemProperties systemProperties = 3; bytes body = 4; }
message Backoff { Time initial = 1; Time max = 2; float multiplier = 3; }
message RetryPolicy { int32 maxAttempts = 1; Backoff exponentialBackoff = 2; }
message Publishing { repeated Resource topics = 1; int32 maxBodySize = 2; }
message Subscription { Resource group = 1; optional bool fifo = 3; optional int32 receiveBatchSize = 4; Time longPollingTimeout = 5; }
message Settings { optional int32 clientType = 1; RetryPolicy backoffPolicy = 3; Publishing publishing = 5; Subscription subscription = 6; }
message Recovery { Message message = 1; string transactionId = 2; }
message Assignment { Queue messageQueue = 1; }
message SendResult { Status status = 1; string messageId = 2; string transactionId = 3; int64 offset = 4; string recallHandle = 5; }
message AckEntry { string messageId = 1; string receiptHandle = 2; Status status = 3; }

message QueryRouteRequest { Resource topic = 1; bytes endpoints = 2; }
message QueryRouteResponse { Status status = 1; repeated Queue messageQueues = 2; }
message QueryAssignmentRequest { Resource topic = 1; Resource group = 2; bytes endpoints = 3; }
message QueryAssignmentResponse { Status status = 1; repeated Assignment assignments = 2; }
message HeartbeatRequest { Resource group = 1; }
message HeartbeatResponse { Status status = 1; }
message NotifyClientTerminationRequest { Resource group = 1; }
message NotifyClientTerminationResponse { Status status = 1; }
message TelemetryRequest { Settings settings = 2; }
message TelemetryResponse { Status status = 1; Settings settings = 2; Recovery recovery = 5; }
message SendMessageRequest { repeated Message messages = 1; }
message SendMessageResponse { Status status = 1; repeated SendResult entries = 2; }
message EndTransactionRequest { Resource topic = 1; string transactionId = 3; int32 resolution = 4; }
message EndTransactionResponse { Status status = 1; }
message RecallMessageRequest { Resource topic = 1; string recallHandle = 2; }
message RecallMessageResponse { Status status = 1; string messageId = 2; }
message ReceiveMessageRequest {
  Resource group = 1; Queue messageQueue = 2; Filter filterExpression = 3; int32 batchSize = 4; Time invisibleDuration = 5; bool autoRenew = 6;
  Time longPollingTimeout = 7;
}
message ReceiveMessageResponse { Status status = 1; Message message = 2; Time deliveryTimestamp = 3; }
message AckMessageRequest { Resource group = 1; Resource topic = 2; repeated AckEntry entries = 3; }
message AckMessageResponse { Status status = 1; repeated AckEntry entries = 2; }
message ChangeInvisibleDurationRequest { Resource group = 1; Resource topic = 2; string receiptHandle = 3; Time invisibleDuration = 4; }
message ChangeInvisibleDurationResponse { Status status = 1; string receiptHandle = 2; }
message ForwardMessageToDeadLetterQueueRequest { Resource group = 1; Resource topic = 2; string receiptHandle = 3; }
message ForwardMessageToDeadLetterQueueResponse { Status status = 1; }
`

/** A timestamp or a duration. */
export interface Time {
  readonly seconds?: number
  readonly nanos?: number
}

interface Resource {
  readonly name?: string
}

export interface GrpcMessage {
  readonly topic?: Resource
  readonly userProperties: ReadonlyArray<{ readonly key?: string; readonly value?: string }>
  readonly systemProperties?: {
    readonly tag?: string
    readonly keys: ReadonlyArray<string>
    readonly messageId?: string
    readonly bodyEncoding?: number
    readonly messageType?: number
    readonly bornTimestamp?: Time
    readonly bornHost?: string
    readonly deliveryTimestamp?: Time
    readonly messageGroup?: string
    readonly traceContext?: string
  }
  readonly body?: Buffer
}

/** The fields of all requests. Those that were not sent are absent. */
export interface GrpcRequest {
  readonly topic?: Resource
  readonly group?: Resource
  readonly endpoints?: Buffer
  readonly settings?: {
    readonly clientType?: number
    readonly publishing?: { readonly topics: ReadonlyArray<Resource> }
    readonly subscription?: { readonly group?: Resource }
  }
  readonly messages?: ReadonlyArray<GrpcMessage>
  readonly transactionId?: string
  readonly resolution?: number
  readonly recallHandle?: string
  readonly messageQueue?: { readonly topic?: Resource }
  readonly filterExpression?: { readonly type?: number; readonly expression?: string }
  readonly batchSize?: number
  readonly invisibleDuration?: Time
  readonly autoRenew?: boolean
  readonly longPollingTimeout?: Time
  readonly entries?: ReadonlyArray<{ readonly messageId?: string; readonly receiptHandle?: string }>
  readonly receiptHandle?: string
}

export interface MethodCodec {
  decode(bytes: Buffer): GrpcRequest
  encode(response: object): Uint8Array
}

const { root } = protobuf.parse(definitions, { keepCase: true })

/** Of one request, nested ones included. Two bytes can stand for an object, so its size alone does not bound its memory. */
const fieldsMax = 250_000

const boundedReader = (bytes: Buffer): protobuf.Reader => {
  const reader = protobuf.Reader.create(bytes)
  const read = reader.tag
  let left = fieldsMax
  reader.tag = () => {
    if (--left < 0) throw new RangeError("it has too many fields")
    return read.call(reader)
  }
  return reader
}

export const codecOf = (method: string): MethodCodec => {
  const [request, response] = [root.lookupType(`${method}Request`), root.lookupType(`${method}Response`)]
  return {
    decode: (bytes) => {
      try {
        return request.toObject(request.decode(boundedReader(bytes)), { longs: Number, arrays: true })
      } catch (error) {
        return refuse("invalid", `malformed ${method} request: ${(error as Error).message}`)
      }
    },
    encode: (fields) => response.encode(fields).finish()
  }
}

export const msOf = ({ nanos = 0, seconds = 0 }: Time = {}): number => seconds * 1000 + Math.floor(nanos / 1e6)

export const timeOf = (ms: number): Time => ({ seconds: Math.floor(ms / 1000), nanos: (ms % 1000) * 1e6 })
