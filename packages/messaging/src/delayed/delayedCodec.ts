/**
 * The records of `__delayed`. The key is the id, the timestamp is the due time, and headers say who scheduled the message, and when.
 */
import type { StateCodec } from "@effectmq/eventsource/tables/StateCodec"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import { headerName } from "@effectmq/schemas/record/Headers"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import type { Message } from "../messages/Message.js"
import { appendMessage, messageAt } from "../messages/MessageRecord.js"
import { WaitingMessage } from "./WaitingMessage.js"

const headersOf = ({ scheduling }: WaitingMessage): ReadonlyArray<RecordHeader> =>
  scheduling === undefined
    ? []
    : [
        { name: headerName.user, value: scheduling.user ?? "" },
        { name: headerName.received, value: String(scheduling.receivedAtMs) },
        ...(scheduling.external === undefined ? [] : [{ name: headerName.external, value: JSON.stringify(scheduling.external) }])
      ]

const schedulingOf = (headers: ReturnType<RecordCursor["headers"]>): WaitingMessage["scheduling"] => {
  let user: string | undefined
  let external: ExternalIdentity | undefined
  let receivedAtMs: number | undefined
  for (const { name, value } of headers) {
    if (name === headerName.user) user = value?.toString("utf8") || undefined
    else if (name === headerName.external && value) external = parseChecked(ExternalIdentity, value)
    else if (name === headerName.received) receivedAtMs = Number(value?.toString("latin1"))
  }
  return receivedAtMs === undefined ? undefined : { user, external, receivedAtMs }
}

export const delayedCodec = (check: ((message: Message) => unknown) | undefined): StateCodec<WaitingMessage> => ({
  append: (builder, id, entry) => appendMessage(builder, entry.message, id, entry.dueMs, headersOf(entry)),
  read: (record, id) => {
    const headers = record.headers()
    const message = messageAt(record, id, headers)
    check?.(message)
    return new WaitingMessage(id, record.timestampMs, message, schedulingOf(headers), message.sourceId)
  }
})
