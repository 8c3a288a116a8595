/**
 * One device among many: found by any part of its client id, seen with all that is on its way to it and all that went wrong, ended, cleared
 * or banned.
 */
import { disconnectText } from "@effectmq/schemas/admin/disconnectText"
import type {
  ClientError,
  Disconnect,
  InflightMessage,
  SessionSummary,
  SessionView,
  Traffic
} from "@effectmq/schemas/admin/Sessions"
import { useSwitch } from "../address.js"
import { call, isDotSegment } from "../api.js"
import { useLive } from "../live.js"
import { Act } from "../ask.js"
import { SaveCsv } from "../SaveCsv.js"
import { Figures } from "../details.js"
import { RecentChart } from "../node/RecentChart.js"
import { bytes, count, date, number, rate, short, visible } from "../text.js"
import { Ago, ItemHead, Name, NameLink, pageOf, Pages, Problem, SearchField, Table, useSearch } from "../ui.js"
import { BanNotice, TimedBan } from "./ClientBan.js"
import { PublishForm } from "./PublishForm.js"
import { SubscriptionTable } from "./Subscriptions.js"
import { WaitingMessages } from "./WaitingMessages.js"

interface Erring {
  readonly clientId: string
  readonly errors: ReadonlyArray<ClientError>
}

const Errors = ({ errors }: { readonly errors: ReadonlyArray<ClientError> }) => (
  <Table<ClientError>
    label="Recent errors"
    items={errors}
    id={(each) => `${each.atMs} ${each.what} ${each.detail}`}
    none="No recent errors."
    columns={[
      { head: "Last seen", cell: (each) => <Ago ms={each.atMs} /> },
      { head: "Error", cell: (each) => each.what },
      { head: "Detail", cell: (each) => <Name text={each.detail} /> },
      { head: "From", cell: (each) => <Name text={each.address} /> },
      { head: "Count", cell: (each) => number(each.count), right: true }
    ]}
  />
)

const stateWords = { unsent: "pending", sent: "sent", received: "awaiting release" } as const

const ClientTraffic = ({ rates, totals }: { readonly totals: Traffic; readonly rates: Traffic }) => (
  <div class="charts">
    <RecentChart title="Messages per second" values={{ in: rates.messagesIn, out: rates.messagesOut }} show={rate} />
    <RecentChart
      title="Payload per second"
      values={{ in: rates.bytesIn, out: rates.bytesOut }}
      show={(value) => bytes(Math.round(value))}
    />
    <section class="card facts" aria-label="Traffic">
      <h2>Since it connected</h2>
      <dl>
        <dt>Published</dt>
        <dd>
          {count(totals.messagesIn, "message")}, {bytes(totals.bytesIn)}
        </dd>
        <dt>Received</dt>
        <dd>
          {count(totals.messagesOut, "message")}, {bytes(totals.bytesOut)}
        </dd>
      </dl>
    </section>
  </div>
)

const LastDisconnect = ({ of }: { readonly of: Disconnect | undefined }) =>
  of === undefined ? null : (
    <p>
      Last left <Ago ms={of.atMs} /> ({date(of.atMs)}){of.address === "" ? "" : ` from ${of.address}`}:{" "}
      <bdi>{visible(disconnectText(of))}</bdi>.
    </p>
  )

const Session = ({ now, reload }: { readonly now: SessionView; readonly reload: () => void }) => {
  const { clientId, queued, inflight, subscriptions } = now
  const confirmed = queued + inflight
  const waiting = queued + (now.connected ? 0 : inflight)
  return (
    <>
      <Figures
        of={[
          [now.connected ? `Connected from ${now.address ?? "?"}` : "Offline", <Ago key="since" ms={now.sinceMs} />],
          ["User", <Name key="user" text={now.user} />],
          ["MQTT version", now.protocolVersion],
          ["Queued", number(queued)],
          ["In flight", number(inflight)],
          ["Dropped", number(now.dropped)],
          ["Refused publishes", number(now.refused)]
        ]}
      />
      {now.traffic && now.rates && <ClientTraffic totals={now.traffic} rates={now.rates} />}
      <div class="row">
        {now.connected ? (
          <Act
            label="Disconnect"
            question={`Disconnect ${short(clientId)}? Its session is kept, and it can reconnect.`}
            act={() => call(["sessions", clientId, "kick"], { method: "POST" })}
            done={reload}
          />
        ) : null}
        <Act
          label="Clear queue"
          question={`Clear the queue of ${short(clientId)}? This deletes about ${count(waiting, "message")}. The session and its subscriptions are kept.`}
          act={(consent) => call(["sessions", clientId, "clear"], { method: "POST", query: { confirmed, ...consent } })}
          done={reload}
        />
        <Act
          label="Ban"
          question={`Ban the client id ${short(clientId)}? This deletes its session with all its subscriptions and messages. It cannot connect until the ban is removed.`}
          act={() => call(["bans", "clientId", clientId], { method: "PUT", body: { reason: "banned in the dashboard" } })}
          done={reload}
        />
        <Act
          label="Delete session"
          question={`Delete the session of ${short(clientId)}? This deletes ${count(subscriptions, "subscription")} and ${count(queued + inflight, "message")}.`}
          act={(consent) => call(["sessions", clientId], { method: "DELETE", query: { confirmed, ...consent } })}
          done={() => {
            location.hash = "#/clients"
          }}
        />
      </div>
      <TimedBan clientId={clientId} />
      <PublishForm topic={now.subscriptionList.find(({ filter }) => !/^\$|[+#]/.test(filter))?.filter} />
      {now.connected ? null : <WaitingMessages clientId={clientId} waitingCount={waiting} />}
      <h2>Subscriptions</h2>
      <SubscriptionTable of={now.subscriptionList} />
      <h2>Recent errors</h2>
      <Errors errors={now.errors} />
      <h2>In flight</h2>
      <Table<InflightMessage>
        label="Messages in flight"
        items={now.inflightList}
        id={(each) => each.packetId}
        none="No messages in flight."
        columns={[
          { head: "Packet", cell: (each) => each.packetId, right: true },
          { head: "QoS", cell: (each) => each.qos, right: true },
          { head: "Topic", cell: (each) => <Name text={each.topic} /> },
          { head: "Size", cell: (each) => bytes(each.payloadBytes), right: true },
          { head: "State", cell: (each) => `${stateWords[each.state]}${each.duplicate ? ", duplicate" : ""}` },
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
  const left = useLive<{ readonly disconnects: ReadonlyArray<Disconnect> }>(["disconnects"], { clientId }).data?.disconnects[0]
  const address = session.data?.address ?? left?.address ?? errors?.[0]?.address
  return (
    <>
      <ItemHead place="clients" all="All clients" name={clientId} />
      <BanNotice clientId={clientId} user={session.data?.user ?? undefined} address={address} />
      {session.isMissing && (errors ?? left) !== undefined && !isDotSegment(clientId) ? (
        <p class="quiet">No MQTT session: the client was refused, its session has ended, or it uses another protocol.</p>
      ) : (
        <Problem of={session} />
      )}
      <LastDisconnect of={left} />
      {session.data === undefined ? <Errors errors={errors ?? []} /> : <Session now={session.data} reload={session.reload} />}
    </>
  )
}

const nameOf = (session: SessionSummary) => session.clientId

const List = () => {
  const search = useSearch()
  const [isConnected, setConnected] = useSwitch("connected")
  const [isByTraffic, setByTraffic] = useSwitch("traffic")
  const sessions = useLive<{ readonly sessions: ReadonlyArray<SessionSummary> }>(["sessions"], {
    ...search.query,
    connected: isConnected ? "true" : undefined,
    order: isByTraffic ? "traffic" : undefined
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
          Connected only
        </label>
        <label class="check">
          <input type="checkbox" checked={isByTraffic} onChange={(event) => setByTraffic(event.currentTarget.checked)} />
          Most traffic first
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
        none="No clients found."
        columns={[
          { head: "Client id", cell: (each) => <NameLink place="clients" name={each.clientId} /> },
          { head: "User", cell: (each) => <Name text={each.user} /> },
          { head: "State", cell: (each) => (each.connected ? "connected" : "offline") },
          { head: "Address", cell: (each) => each.address ?? "–" },
          { head: "Subscriptions", cell: (each) => number(each.subscriptions), right: true },
          { head: "Queued", cell: (each) => number(each.queued + each.inflight), right: true },
          { head: "In/s", cell: (each) => each.rates && rate(each.rates.messagesIn), right: true },
          { head: "Out/s", cell: (each) => each.rates && rate(each.rates.messagesOut), right: true },
          { head: "Since", cell: (each) => <Ago ms={each.sinceMs} /> }
        ]}
      />
      {isByTraffic ? null : <Pages search={search} items={sessions.data?.sessions} nameOf={nameOf} />}
      {(erring.data?.clients.length ?? 0) === 0 ? null : (
        <>
          <h2>Recent errors and refusals</h2>
          <Table<Erring>
            label="Client errors"
            items={erring.data?.clients}
            id={(each) => each.clientId}
            none=""
            columns={[
              { head: "Client id", cell: (each) => <NameLink place="clients" name={each.clientId} /> },
              { head: "Error", cell: (each) => each.errors[0]?.what },
              { head: "Detail", cell: (each) => <Name text={each.errors[0]?.detail} /> },
              { head: "Last seen", cell: (each) => <Ago ms={each.errors[0]?.atMs} /> }
            ]}
          />
        </>
      )}
    </>
  )
}

export const Clients = ({ item }: { readonly item: string }) => (item === "" ? <List /> : <Client clientId={item} />)
