/**
 * A delayed message as memory holds it. A `Message` with its buffer costs twice as much, so one is made only when it is read.
 */
import type { SourceId } from "@effectmq/eventsource/deduplication/SourceId"
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import { Message, type MessageProperties, type QoS } from "../messages/Message.js"
import { keptBufferBytes, keptPayloadOf, keptPropertiesBytes, keptPropertiesOf } from "../messages/keptPayload.js"

interface Scheduling {
  readonly user: string | undefined
  readonly external?: ExternalIdentity | undefined
  readonly receivedAtMs: number
}

/** The fields that most messages do not have. */
interface Extras {
  readonly properties: MessageProperties | undefined
  readonly expiresAtMs: number
  readonly sourceId: SourceId | undefined
  readonly external: ExternalIdentity | undefined
}

const noExtras: Extras = { properties: undefined, expiresAtMs: 0, sourceId: undefined, external: undefined }

/** Checked on Node 26: this object with its times and the headers of its strings, and its places in the map and in the heap. */
const entryBytes = 320
const extrasBytes = 128

export class WaitingMessage {
  /** As `Message.sizeBytes`. */
  readonly sizeBytes: number
  /** undefined where an older release has stored the message. */
  readonly receivedAtMs: number | undefined
  private readonly topic: string
  private readonly payload: string | Buffer
  private readonly qos: QoS
  private readonly retain: boolean
  private readonly publisher: string
  private readonly user: string | undefined
  private readonly extras: Extras

  constructor(
    readonly id: string,
    readonly dueMs: number,
    message: Message,
    scheduling: Scheduling | undefined,
    sourceId: SourceId | undefined
  ) {
    const { expiresAtMs, properties } = message
    const external = scheduling?.external
    this.sizeBytes = message.sizeBytes
    this.receivedAtMs = scheduling?.receivedAtMs
    this.topic = message.topic
    this.payload = keptPayloadOf(message)
    this.qos = message.qos
    this.retain = message.retain
    this.publisher = message.publisher
    this.user = scheduling?.user
    const isPlain = expiresAtMs === 0 && (properties ?? sourceId ?? external) === undefined
    this.extras = isPlain ? noExtras : { properties: keptPropertiesOf(message), expiresAtMs, sourceId, external }
  }

  /** A new object each time. It counts as published when it is due, and its origin is its id. */
  get message(): Message {
    const { dueMs, extras, id, payload, publisher, qos, retain, topic } = this
    const bytes = typeof payload === "string" ? Buffer.from(payload, "latin1") : payload
    const message = new Message(
      topic,
      bytes,
      0,
      bytes.length,
      qos,
      retain,
      extras.properties,
      dueMs,
      extras.expiresAtMs,
      publisher,
      id
    )
    message.sourceId = extras.sourceId
    return message
  }

  get scheduling(): Scheduling | undefined {
    const { extras, receivedAtMs, user } = this
    return receivedAtMs === undefined ? undefined : { user, external: extras.external, receivedAtMs }
  }

  /** An estimate of the memory that it takes beyond `sizeBytes`. */
  get overheadBytes(): number {
    const { extras, id, payload, publisher, user = "" } = this
    const ofExtras = extras === noExtras ? 0 : extrasBytes + (extras.properties === undefined ? 0 : keptPropertiesBytes)
    return (
      entryBytes + id.length + publisher.length + user.length + (typeof payload === "string" ? 0 : keptBufferBytes) + ofExtras
    )
  }
}
