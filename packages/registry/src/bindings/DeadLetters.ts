/**
 * Stores invalid messages in their binding's dead-letter topic, with the reason in headers.
 */
import type { BrokerPublisherService } from "@effectmq/messaging/publisher/BrokerPublisher"
import type { MessageSource, MessageView } from "@effectmq/messaging/Interceptor"
import { derivedSourceId } from "@effectmq/messaging/messages/sourceIdOfMessage"
import type { SchemaBinding } from "@effectmq/schemas/metadata/Registry"

const tooMany = "too many dead letters wait for storage: see registry.deadLetterBytesMax"
const letterBytes = 512

export const deadLetterClientId = "$schemas"

/** Several destinations may divert the same message, and each has a dead letter of its own. */
const deadLetterIdOf = ({ destination }: MessageSource, { sourceId }: MessageView, { name, target }: SchemaBinding) =>
  sourceId && derivedSourceId(sourceId, "schema", destination, target, name)

export class DeadLetters {
  /** Set while the node can publish. */
  publisher: BrokerPublisherService | undefined
  /** At this size of the waiting messages, further ones are refused with an error. */
  waitingBytesMax = (): number => 64 * 1024 * 1024
  private waitingBytes = 0

  /** Copies the message now, and answers how to store it. */
  prepare(source: MessageSource, message: MessageView, binding: SchemaBinding, reason: string): () => Promise<void> {
    const added = {
      "dead-letter-reason": reason,
      "dead-letter-subject": binding.subject,
      "dead-letter-protocol": source.clientProtocol ?? source.protocol,
      "dead-letter-destination": source.destination,
      "dead-letter-client": source.clientId
    }
    const headers = [
      ...message.headers
        .filter(({ name }) => !Object.hasOwn(added, name))
        .map(({ name, value }) => ({ name, value: value instanceof Uint8Array ? Buffer.from(value) : value })),
      ...Object.entries(added).map(([name, value]) => ({ name, value }))
    ]
    const [key, payload] = [message.key, message.payload].map((bytes) => bytes && Buffer.from(bytes))
    const size = headers.reduce(
      (sum, { name, value }) => sum + name.length + (value?.length ?? 0),
      letterBytes + (key?.length ?? 0) + (payload?.length ?? 0)
    )
    const sender = { tenant: source.tenant, clientId: deadLetterClientId, cause: "dead-letter" } as const
    const destination = { to: "topic", topic: binding.deadLetterTopic ?? "", key } as const
    const sourceId = deadLetterIdOf(source, message, binding)
    return () =>
      new Promise((resolve, reject) => {
        if (this.publisher === undefined) return reject(new Error("the node is starting or stopping"))
        if (this.waitingBytes + size > this.waitingBytesMax()) return reject(new Error(tooMany))
        this.waitingBytes += size
        this.publisher.publish(sender, destination, { payload, headers, isDurable: true, sourceId }, (failure) => {
          this.waitingBytes -= size
          if (failure === undefined) resolve()
          else reject(new Error(failure.reason))
        })
      })
  }
}
