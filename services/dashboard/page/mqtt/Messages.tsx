/**
 * Messages that the broker keeps for later: retained ones, and those that are published at a set time.
 */
import type { DelayedSummary, DelayedView, RetainedSummary, RetainedView } from "@effectmq/schemas/admin/Messages"
import { useState } from "preact/hooks"
import { useLive } from "../live.js"
import { Delete } from "../ask.js"
import { Content } from "../content/Content.js"
import { bytesOf } from "../content/formats.js"
import { bytes, date, short } from "../text.js"
import { actionsColumn, Name, pageOf, Pages, Problem, SearchField, Table, useSearch } from "../ui.js"

interface Listed<A> {
  readonly messages: ReadonlyArray<A>
  readonly more: boolean
}

const limit = 100

/** All of one message: what is in it, and what its publisher said besides. */
const Opened = ({ path }: { readonly path: ReadonlyArray<string> }) => {
  const message = useLive<RetainedView | DelayedView>(path)
  if (message.data === undefined) return <Problem of={message} />
  const { contentType, headers = [], payloadBase64, publisher, responseTopic } = message.data
  const said = [
    { name: "published by", value: publisher },
    ...(contentType === undefined ? [] : [{ name: "content type", value: contentType }]),
    ...(responseTopic === undefined ? [] : [{ name: "response topic", value: responseTopic }]),
    ...headers
  ]
  return (
    <>
      {payloadBase64 === null ? null : <Content key={payloadBase64} bytes={bytesOf(payloadBase64)} fileName="message" />}
      {said.map(({ name, value }, at) => (
        <div class="quiet" key={at}>
          <Name text={`${name}: ${value}`} />
        </div>
      ))}
    </>
  )
}

/** Opens when it is asked for: payloads may be large. */
export const Message = ({ path, size }: { readonly path: ReadonlyArray<string>; readonly size: number }) => {
  const [isOpen, setOpen] = useState(false)
  return isOpen ? (
    <Opened path={path} />
  ) : (
    <button type="button" class="small" onClick={() => setOpen(true)}>
      Show {bytes(size)}
    </button>
  )
}

export const Messages = () => {
  const search = useSearch("filter", "#")
  const { after, contains, limit: delayedLimit } = search.query
  const filter = contains || "#"
  const retained = useLive<Listed<RetainedSummary>>(["retained"], { filter, limit })
  // `#` does not match the messages of delayed exchanges, whose topic begins with `$`.
  const delayed = useLive<Listed<DelayedSummary>>(["delayed"], {
    filter: filter === "#" ? undefined : filter,
    after,
    limit: delayedLimit
  })
  return (
    <>
      <div class="row">
        <SearchField label="Topic filter" search={search} />
      </div>
      <Problem of={retained} />
      <Table<RetainedSummary>
        label="Retained messages"
        items={retained.data?.messages}
        id={(each) => each.topic}
        none="No retained messages found."
        columns={[
          { head: "Topic", cell: (each) => <Name text={each.topic} /> },
          { head: "Message", cell: (each) => <Message path={["retained", each.topic]} size={each.payloadBytes} /> },
          { head: "Published", cell: (each) => date(each.publishedAtMs) },
          { head: "Expires", cell: (each) => date(each.expiresAtMs) },
          actionsColumn((each) => (
            <Delete
              path={["retained", each.topic]}
              question={`Delete the retained message of ${short(each.topic)}? New subscribers will not get it.`}
              done={retained.reload}
            />
          ))
        ]}
      />
      {retained.data?.more === true ? <p class="quiet">Showing the first {limit}. Narrow the filter to see others.</p> : null}
      <h2>Delayed messages</h2>
      <Problem of={delayed} />
      <Table<DelayedSummary>
        label="Delayed messages"
        items={pageOf(delayed.data?.messages)}
        id={(each) => each.id}
        none="No delayed messages."
        columns={[
          { head: "Due", cell: (each) => date(each.dueMs) },
          { head: "Topic", cell: (each) => <Name text={each.topic} /> },
          { head: "Message", cell: (each) => <Message path={["delayed", each.id]} size={each.payloadBytes} /> },
          actionsColumn((each) => (
            <Delete
              path={["delayed", each.id]}
              question={`Delete this delayed message to ${short(each.topic)}? It will not be published.`}
              done={delayed.reload}
            />
          ))
        ]}
      />
      <Pages search={search} items={delayed.data?.messages} nameOf={({ dueMs, id }) => `${dueMs},${id}`} />
    </>
  )
}
