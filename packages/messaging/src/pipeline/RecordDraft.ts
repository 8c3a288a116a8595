/**
 * A record on its way into a stored topic, as the pipeline sees it.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { compacts } from "@effectmq/storage/Shard"
import { payloadBytesMax } from "../limits/payloadBytesMax.js"
import { streamTopicOf } from "../topics/core/StreamTopic.js"
import { headerText } from "../messages/MessageHeaders.js"
import { Draft, type Refusal } from "./Draft.js"
import type { LogRecord } from "@effectmq/topics/LogRecord"

export class RecordDraft extends Draft {
  constructor(
    private readonly stored: Topic,
    private readonly given: LogRecord,
    /** Asked for a bound topic. */
    private readonly mayPublish: (mqttTopic: string) => boolean,
    readonly sourceId?: string | undefined
  ) {
    super()
  }

  protected readKey(): Buffer | undefined {
    return this.given.key
  }

  protected readPayload(): Buffer | undefined {
    return this.given.value
  }

  protected readHeaders(): ReadonlyArray<RecordHeader> {
    return this.given.headers
  }

  get topic(): string {
    const { mqttFilter, name } = this.stored
    return mqttFilter === undefined ? name : streamTopicOf(mqttFilter, name, headerText(this.key) || undefined)
  }

  check(): Refusal | undefined {
    const { cleanup, mqttFilter, name } = this.stored
    if ((this.payload?.length ?? 0) > payloadBytesMax) return { code: "too-large", reason: "the record is too large" }
    if (compacts(cleanup) && this.key === undefined) return { code: "invalid", reason: `the compacted topic ${name} needs a key` }
    if (mqttFilter === undefined || this.mayPublish(this.topic)) return undefined
    return { code: "denied", reason: `not authorized to publish to ${this.topic}` }
  }

  result(): LogRecord {
    return this.isChanged ? { ...this.given, key: this.key, value: this.payload, headers: this.headers } : this.given
  }
}
