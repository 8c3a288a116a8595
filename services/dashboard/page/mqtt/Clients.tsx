/**
 * One device among many: found by any part of its client id, seen with all that is on its way to it and all that went wrong, ended, cleared
 * or banned.
 */
import type {
  ClientError,
  InflightMessage,
  SessionSummary,
  SessionView,
  SubscriptionSummary
} from "@effectmq/schemas/admin/Sessions"
import { useState } from "preact/hooks"
import { call, isDotSegment } from "../api.js"
import { useLive } from "../live.js"
import { Act } from "../ask.js"
import { SaveCsv } from "../SaveCsv.js"
import { bytes, date, number, short } from "../text.js"
import { Ago, ItemHead, Name, NameLink, pageOf, Pages, Problem, SearchField, Table, useSearch } from "../ui.js"

interface Erring {
  readonly clientId: string
  readonly errors: ReadonlyArray<ClientError>
}

const Errors = ({ errors }: { readonly errors: ReadonlyArray<ClientError> }) => (
  <Table<ClientError>
    label="What went wrong"
    items={errors}
    id={(each) => `${each.atMs} ${each.what} ${each.detail}`}
    none="No recent errors."
    columns={[
      { head: "Last time", cell: (each) => <Ago ms={each.atMs} /> },
      { head: "What", cell: (each) => each.what },
      { head: "Detail", cell: (each) => <Name text={each.detail} /> },
      { head: "From", cell: (each) => <Name text={each.address} /> },
      { head: "Times", cell: (each) => number(each.count), right: true }
    ]}
  />
)

const stateWords = { unsent: "to be sent", sent: "sent", received: "received, to be released" } as const

const Session = ({ now, reload }: { readonly now: SessionView; readonly reload: () => void }) => {
  const { clientId, queued, inflight, subscriptions } = now
  const waiting = queued + (now.connected ? 0 : inflight)
  return (
    <>
      <dl>
        <dt>State</dt>
        <dd>
          {now.connected ? `connected from ${now.address ?? "?"}` : "away"}, since {date(now.sinceMs)}
        </dd>
        <dt>User</dt>
        <dd>
          <Name text={now.user} />
        </dd>
        <dt>MQTT</dt>
        <dd>{now.protocolVersion}</dd>
        <dt>Waiting</dt>
        <dd>{number(queued)} messages</dd>
        <dt>In flight</dt>
        <dd>{number(inflight)} messages</dd>
        <dt>Lost</dt>
        <dd>{number(now.dropped)} messages</dd>
      </dl>
      <div class="row">
        {now.connected ? (
          <Act
            label="End connection"
            question={`End the connection of ${short(clientId)}? Its session stays, and it may connect again.`}
            act={() => call(["sessions", clientId, "kick"], { method: "POST" })}
            done={reload}
          />
        ) : null}
        <Act
          label="Clear queue"
          question={`Drop what waits for ${short(clientId)}? About ${number(waiting)} messages are lost; its session and its ${number(subscriptions)} subscriptions stay.`}
          act={() => call(["sessions", clientId, "clear"], { method: "POST" })}
          done={reload}
        />
        <Act
          label="Ban"
          question={`Ban the client id ${short(clientId)}? Its connection and its session end, with ${number(subscriptions)} subscriptions and ${number(queued + inflight)} messages, and it can't connect until the ban is deleted.`}
          act={() => call(["bans", "clientId", clientId], { method: "PUT", body: { reason: "banned in the dashboard" } })}
          done={reload}
        />
        <Act
          label="Delete session"
          question={`Delete the session of ${short(clientId)}? Its ${number(subscriptions)} subscriptions and ${number(queued + inflight)} messages are lost.`}
          act={() => call(["sessions", clientId], { method: "DELETE" })}
          done={() => {
            location.hash = "#/clients"
          }}
        />
      </div>
      <h2>What went wrong</h2>
      <Errors errors={now.errors} />
      <h2>Subscriptions</h2>
      <Table<SubscriptionSummary>
        label="Subscriptions"
        items={now.subscriptionList}
        id={(each) => each.filter}
        none="It subscribes to nothing."
        columns={[
          { head: "Filter", cell: (each) => <Name text={each.filter} /> },
          { head: "QoS", cell: (each) => each.qos, right: true },
          { head: "Own messages", cell: (each) => (each.noLocal ? "no" : "yes") }
        ]}
      />
      <h2>In flight</h2>
      <Table<InflightMessage>
        label="Messages in flight"
        items={now.inflightList}
        id={(each) => each.packetId}
        none="The client has acknowledged all that it was sent."
        columns={[
          { head: "Packet", cell: (each) => each.packetId, right: true },
          { head: "QoS", cell: (each) => each.qos, right: true },
          { head: "Topic", cell: (each) => <Name text={each.topic} /> },
          { head: "Size", cell: (each) => bytes(each.payloadBytes), right: true },
          { head: "State", cell: (each) => `${stateWords[each.state]}${each.duplicate ? ", again" : ""}` },
          { head: "Published", cell: (each) => date(each.publishedAtMs) }
        ]}
      />
    </>
  )
}

/** Also of a client that has no session: it may never have been let in. */
const Client = ({ clientId }: { readonly clientId: string }) => {
  const session = useLive<SessionView>(["sessions", clientId])
  const erring = useLive<{ readonly clients: ReadonlyArray<Erring> }>(
    session.data === undefined ? ["client-errors"] : undefined,
    { contains: clientId }
  )
  const errors = erring.data?.clients.find((each) => each.clientId === clientId)?.errors
  return (
    <>
      <ItemHead place="clients" all="All clients" name={clientId} />
      {errors === undefined || isDotSegment(clientId) ? (
        <Problem of={session} />
      ) : (
        <p class="quiet">It has no MQTT session: it was not let in, its session is over, or it speaks another protocol.</p>
      )}
      {session.data === undefined ? <Errors errors={errors ?? []} /> : <Session now={session.data} reload={session.reload} />}
    </>
  )
}

const nameOf = (session: SessionSummary) => session.clientId

const List = () => {
  const search = useSearch()
  const [isConnected, setConnected] = useState(false)
  const sessions = useLive<{ readonly sessions: ReadonlyArray<SessionSummary> }>(["sessions"], {
    ...search.query,
    connected: isConnected ? "true" : undefined
  })
  const erring = useLive<{ readonly clients: ReadonlyArray<Erring> }>(["client-errors"], {
    contains: search.query.contains,
    limit: 10
  })
  const shown = pageOf(sessions.data?.sessions)
  return (
    <>
      <div class="row">
        <SearchField label="Client id contains" search={search} />
        <label class="check">
          <input type="checkbox" checked={isConnected} onChange={(event) => setConnected(event.currentTarget.checked)} />
          connected only
        </label>
        <SaveCsv
          name="clients.csv"
          heads={["client id", "user", "connected", "address", "subscriptions", "waiting"]}
          rows={shown?.map((each) => [
            each.clientId,
            each.user,
            each.connected,
            each.address,
            each.subscriptions,
            each.queued + each.inflight
          ])}
        />
      </div>
      <Problem of={sessions} />
      <Table<SessionSummary>
        label="Clients"
        items={shown}
        id={nameOf}
        none="No client matches."
        columns={[
          { head: "Client id", cell: (each) => <NameLink place="clients" name={each.clientId} /> },
          { head: "User", cell: (each) => <Name text={each.user} /> },
          { head: "State", cell: (each) => (each.connected ? "connected" : "away") },
          { head: "Address", cell: (each) => each.address ?? "–" },
          { head: "Subscriptions", cell: (each) => number(each.subscriptions), right: true },
          { head: "Waiting", cell: (each) => number(each.queued + each.inflight), right: true },
          { head: "Since", cell: (each) => <Ago ms={each.sinceMs} /> }
        ]}
      />
      <Pages search={search} items={sessions.data?.sessions} nameOf={nameOf} />
      {(erring.data?.clients.length ?? 0) === 0 ? null : (
        <>
          <h2>Recent errors and refusals</h2>
          <Table<Erring>
            label="Clients in trouble"
            items={erring.data?.clients}
            id={(each) => each.clientId}
            none=""
            columns={[
              { head: "Client id", cell: (each) => <NameLink place="clients" name={each.clientId} /> },
              { head: "What", cell: (each) => each.errors[0]?.what },
              { head: "Detail", cell: (each) => <Name text={each.errors[0]?.detail} /> },
              { head: "Last time", cell: (each) => <Ago ms={each.errors[0]?.atMs} /> }
            ]}
          />
        </>
      )}
    </>
  )
}

export const Clients = ({ item }: { readonly item: string }) => (item === "" ? <List /> : <Client clientId={item} />)
