/**
 * Separates a connection from its session before a move, and joins the two again afterwards.
 */
import type { Connection } from "@effectmq/network/connections/Connection"
import type { Message } from "@effectmq/messaging/messages/Message"
import { ReasonCode } from "../codec/ReasonCode.js"
import { ClientConnection } from "../connections/core/ClientConnection.js"
import type { Admission, ConnectionContext, RelayedLogin, TenantSessions } from "../connections/core/ConnectionContext.js"
import { drop } from "../sessions/core/outbound/Outcomes.js"
import type { Session } from "../sessions/core/Session.js"
import { openHistory } from "../connections/openHistory.js"
import { type MovedConnection, toldOf } from "../connections/MovedConnection.js"
import { ParkedClient, type Parking } from "./ParkedClient.js"

/** The topic aliases and the positions of `$replay/` subscriptions must fit into one frame of the relay. */
const charactersMax = 512 * 1024

export const canMove = ({ inboundAliases, session }: ClientConnection): boolean => {
  const histories = session?.outbound.histories
  let characters = histories === undefined ? 0 : JSON.stringify(histories.snapshot()).length
  for (const topic of inboundAliases?.topicsByAlias.values() ?? []) characters += topic.length
  return characters <= charactersMax
}

/** The client must be connected, and must have been sent all its messages in flight. Returns the login with which its connection follows the session. */
export const park = (client: ClientConnection, parking: Parking, groupId: number, epoch: number): RelayedLogin => {
  const session = client.session as Session
  const { principal, tenant } = client.admission as Admission
  session.client = session.outbound.output = new ParkedClient(session, client.receiveMaximum, tenant.registry, parking)
  client.session = undefined
  const moved: MovedConnection = {
    epoch,
    clientId: client.clientId,
    connection: session.connection,
    proof: client.context.login.proofOf(principal),
    version: client.version,
    isBridge: client.parser.isBridge,
    authenticationMethod: client.authenticationMethod,
    keepAliveSeconds: client.keepAliveSeconds,
    connectExpirySeconds: client.connectExpirySeconds,
    packetSizeMax: client.packetSizeMax,
    problemInformation: client.problemInformation,
    told: toldOf(client.options),
    inboundAliases: [...(client.inboundAliases?.topicsByAlias ?? [])],
    outboundAliasMaximum: client.outboundAliases?.maximum ?? 0,
    histories: session.outbound.histories?.snapshot(),
    counts: [client.messagesIn, client.bytesIn, client.messagesOut, client.bytesOut]
  }
  session.outbound.histories?.stop()
  return { principal, groupId, moved }
}

const connectedAs = (client: ClientConnection, moved: MovedConnection): void => {
  client.state = "connected"
  client.accepted = true
  client.clientId = moved.clientId
  client.version = client.parser.version = moved.version
  client.parser.isBridge = moved.isBridge
  client.authenticationMethod = moved.authenticationMethod
  client.keepAliveSeconds = moved.keepAliveSeconds
  client.connectExpirySeconds = moved.connectExpirySeconds
  client.packetSizeMax = moved.packetSizeMax
  client.problemInformation = moved.problemInformation
  ;[client.messagesIn, client.bytesIn, client.messagesOut, client.bytesOut] = moved.counts
  for (const [alias, topic] of moved.inboundAliases) client.resolveAlias(alias, topic)
  client.setOutboundAliases(moved.outboundAliasMaximum)
  client.connection.setIdleTimeout(moved.keepAliveSeconds * 1500)
  client.followRate()
}

/** Returns the connection's next handler. It has already ended the connection if the session is gone or the client has lost its rights. */
export const resume = (
  connection: Connection,
  context: ConnectionContext,
  login: RelayedLogin,
  tenant: TenantSessions | undefined
): ClientConnection => {
  const moved = login.moved as MovedConnection
  const client = new ClientConnection(connection, context, login)
  connectedAs(client, moved)
  const parked = tenant?.registry.get(moved.clientId)?.client
  if (tenant === undefined || !(parked instanceof ParkedClient) || parked.session.connection !== moved.connection) {
    client.end(ReasonCode.serverShuttingDown, "the session could not be moved to another node", "drain")
    return client
  }
  const subject = { principal: login.principal, clientId: moved.clientId, address: connection.remoteAddress }
  const admitted = context.login.readmit(subject, moved.proof)
  if (admitted === undefined) {
    parked.end(ReasonCode.notAuthorized)
    client.end(ReasonCode.notAuthorized, "the login is no longer valid")
    return client
  }
  const { session } = parked
  const waiting = parked.leave()
  client.receiveMaximum = parked.receiveMaximum
  client.loginTenant = login.principal.tenant
  client.session = client.owner = session
  session.client = client
  client.admitAs({ ...admitted, tenant })
  // Rights may have changed during the move, so they are checked before anything is delivered.
  Array.from(client.reviewRights())
  if (client.state !== "connected") return client
  session.outbound.output = client
  for (const packetId of parked.releases) client.pubrel(packetId)
  for (const { message, retain, subscriptionIds } of waiting) {
    if (session.outbound.checksEachMessage && message !== undefined && !client.mayReceive(message.topic)) continue
    const isSent = client.publish(message as Message, 0, 0, false, retain, subscriptionIds)
    if (!isSent) drop(session.context, session, message, 0, "frame_too_large")
  }
  for (const subscription of moved.histories ?? []) {
    const start = openHistory(client, session, subscription)
    if (typeof start !== "function") {
      client.end(start[0], `the subscription to ${subscription.text} cannot continue: ${start[1]}`)
      return client
    }
    start()
  }
  session.roomAgain()
  return client
}
