/**
 * Sends the records of one topic. One request is in flight at a time, and the calls that arrive meanwhile share the next.
 */
import type { Message } from "kafkajs"
import { classifyKafka, type KafkaConnections, requestTimeoutMs } from "./KafkaConnections.js"

/** Half of the default `max.message.bytes`. */
export const requestBytesMax = 512 * 1024

interface Write {
  readonly messages: ReadonlyArray<Message>
  readonly sizeBytes: number
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

export class TopicWriter {
  private readonly waiting: Array<Write> = []
  private isSending = false

  constructor(
    private readonly kafka: KafkaConnections,
    private readonly topic: string
  ) {}

  /** One attempt. */
  write(messages: ReadonlyArray<Message>, sizeBytes: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.waiting.push({ messages, sizeBytes, resolve, reject })
      if (this.isSending) return
      this.isSending = true
      setImmediate(() => this.drain())
    })
  }

  private async drain(): Promise<void> {
    while (this.waiting.length > 0) {
      let count = 1
      for (let bytes = this.waiting[0].sizeBytes; count < this.waiting.length; count++) {
        bytes += this.waiting[count].sizeBytes
        if (bytes > requestBytesMax) break
      }
      await this.send(this.waiting.splice(0, count))
    }
    this.isSending = false
  }

  private async send(writes: ReadonlyArray<Write>): Promise<void> {
    const messages = writes.flatMap((write) => write.messages)
    try {
      await this.kafka.withProducer((producer) => producer.send({ topic: this.topic, messages, timeout: requestTimeoutMs }))
      for (const { resolve } of writes) resolve()
    } catch (error) {
      const { _tag } = classifyKafka(error)
      if (_tag !== "Refused" || writes.length === 1) {
        // Waiting calls fail too, so that none stays here beyond its timeout during an outage.
        for (const { reject } of _tag === "Unavailable" ? [...writes, ...this.waiting.splice(0)] : writes) reject(error)
        return
      }
      // The broker refuses a whole batch for one record. Halving finds the calls that are at fault.
      await this.send(writes.slice(0, writes.length >> 1))
      await this.send(writes.slice(writes.length >> 1))
    }
  }
}
