/**
 * The messages that wait for an offline client, a page at a time, each of which can be opened or cancelled.
 */
import type { WaitingList, WaitingSummary } from "@effectmq/schemas/admin/Messages"
import { useEffect, useState } from "preact/hooks"
import { messageOf } from "../action.js"
import { call, changeCount } from "../api.js"
import { Act } from "../ask.js"
import { date, short } from "../text.js"
import { actionsColumn, Name, pageSize, Problem, Table } from "../ui.js"
import { Message } from "./Messages.js"

interface Page {
  readonly after: string | undefined
  readonly list?: WaitingList
  readonly error?: string
}

/** A page is a search of the broker's log, so it is not watched. It is read again when `waitingCount` changes. */
export const WaitingMessages = ({ clientId, waitingCount }: { readonly clientId: string; readonly waitingCount: number }) => {
  const [starts, setStarts] = useState<ReadonlyArray<string>>([])
  const [loaded, setLoaded] = useState<Page>()
  const after = starts.at(-1)
  const path = ["sessions", clientId, "messages"]
  useEffect(() => {
    let isCurrent = true
    const show = (page: Omit<Page, "after">) => isCurrent && setLoaded({ after, ...page })
    call<WaitingList>(path, { query: { limit: pageSize, after } }).then(
      (list) => show({ list }),
      (error) => show({ error: messageOf(error) })
    )
    return () => {
      isCurrent = false
    }
  }, [clientId, after, waitingCount, changeCount.value])
  const { error, list } = loaded !== undefined && loaded.after === after ? loaded : { error: undefined, list: undefined }
  const next = list?.next
  const cancel = ({ id, publishedAtMs, topic, wasSent }: WaitingSummary) => (
    <Act
      label="Cancel message"
      question={`Cancel the message of ${date(publishedAtMs)} to ${short(topic)} for ${short(clientId)}? Other subscribers still get it.${wasSent ? " It was sent before, so the client may have it already." : ""}`}
      act={() => call([...path, id], { method: "DELETE" })}
    />
  )
  return (
    <>
      <h2>Waiting messages</h2>
      {error === undefined ? (
        <Table<WaitingSummary>
          label="Waiting messages"
          items={list?.messages}
          id={(each) => each.id}
          none={after === undefined ? "No messages wait." : "No further messages wait."}
          columns={[
            { head: "Published", cell: (each) => `${date(each.publishedAtMs)}${each.wasSent ? ", sent before" : ""}` },
            { head: "Topic", cell: (each) => <Name text={each.topic} /> },
            { head: "QoS", cell: (each) => each.qos, right: true },
            { head: "Publisher", cell: (each) => <Name text={each.publisher} /> },
            { head: "Expires", cell: (each) => date(each.expiresAtMs) },
            { head: "Message", cell: (each) => <Message path={[...path, each.id]} size={each.payloadBytes} /> },
            actionsColumn(cancel)
          ]}
        />
      ) : (
        <Problem of={error} />
      )}
      {after === undefined && next === undefined ? null : (
        <nav class="row pages" aria-label="Pages">
          <button type="button" disabled={after === undefined} onClick={() => setStarts(starts.slice(0, -1))}>
            Previous
          </button>
          <span role="status">Page {starts.length + 1}</span>
          <button type="button" disabled={next === undefined} onClick={() => next !== undefined && setStarts([...starts, next])}>
            Next
          </button>
        </nav>
      )}
    </>
  )
}
