/**
 * Reports logins, CONNACKs and checks of rights to rules, with EMQX's fields. No event has a password or authentication data.
 */
import type { AccessEventName, AccessEvents } from "@effectmq/messaging/pipeline/AccessEvents"
import type { Connection } from "@effectmq/network/connections/Connection"
import type { Principal } from "@effectmq/security/Authenticator"
import { type ConnectPacket, packetSizeLimit } from "../../codec/Packets.js"
import { connackReturnCode, ReasonCode } from "../../codec/ReasonCode.js"

/** What the events need of a connection. */
interface ReportedConnection {
  readonly context: { readonly accessEvents?: AccessEvents | undefined }
  readonly options: { readonly tenant: string; readonly nodeName: string }
  readonly connection: Pick<Connection, "remoteAddress" | "remotePort" | "localAddress" | "localPort">
  readonly admission: { readonly principal: Principal } | undefined
  readonly loginTenant: string | undefined
  readonly clientId: string
  readonly version: number
  readonly connect: ConnectPacket | undefined
  readonly connectExpirySeconds: number
}

/** By return code, and spelled as in EMQX's manual. */
const namesBeforeVersion5 = [
  "connection_accepted",
  "unacceptable_protocol_version",
  "client_identifier_not_valid",
  "server_unavaliable",
  "malformed_username_or_password",
  "unauthorized_client"
]

const nameOf = (reasonCode: number): string => {
  if (reasonCode === ReasonCode.badUserNameOrPassword) return "bad_username_or_password"
  const [name = "unspecifiedError"] = Object.entries(ReasonCode).find(([, code]) => code === reasonCode) ?? []
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}

const readerOf = ({ context, loginTenant, options }: ReportedConnection, event: AccessEventName, tenant: string | undefined) =>
  context.accessEvents?.readerOf(tenant ?? loginTenant ?? options.tenant, event)

/** A client that is not admitted has the name that it claims. */
const clientOf = (
  { admission, clientId, connect, connection, options }: ReportedConnection,
  principal = admission?.principal
) => ({
  clientid: clientId,
  username: principal === undefined ? connect?.username : principal.user,
  peerhost: connection.remoteAddress,
  peername: `${connection.remoteAddress}:${connection.remotePort}`,
  node: options.nodeName
})

const propertiesOf = (packet: ConnectPacket) => ({
  "Session-Expiry-Interval": packet.sessionExpirySeconds,
  "Receive-Maximum": packet.receiveMaximum === 65_535 ? undefined : packet.receiveMaximum,
  "Maximum-Packet-Size": packet.maximumPacketSize >= packetSizeLimit ? undefined : packet.maximumPacketSize,
  "Topic-Alias-Maximum": packet.topicAliasMaximum || undefined,
  "Authentication-Method": packet.authenticationMethod,
  "User-Property": Object.fromEntries(packet.userProperties ?? [])
})

/** `principal` is undefined if the client is refused. */
export const reportLogin = (
  machine: ReportedConnection,
  reasonCode: number,
  tenant: string | undefined,
  principal?: Principal
): void =>
  readerOf(
    machine,
    "client.check_authn_complete",
    tenant
  )?.({
    ...clientOf(machine, principal),
    reason_code: nameOf(reasonCode),
    is_superuser: principal?.superuser === true,
    is_anonymous: principal !== undefined && principal.user === undefined
  })

export const reportConnack = (machine: ReportedConnection, reasonCode: number, tenant?: string): void => {
  const reader = readerOf(machine, "client.connack", tenant)
  if (reader === undefined) return
  const { connect, connection, version } = machine
  const name = version === 5 ? nameOf(reasonCode) : namesBeforeVersion5[connackReturnCode(reasonCode) ?? -1]
  // The older versions have no code for this reason, so no CONNACK was sent.
  if (name === undefined) return
  reader({
    ...clientOf(machine),
    reason_code: name,
    sockname: `${connection.localAddress ?? ""}:${connection.localPort}`,
    proto_name: version === 3 ? "MQIsdp" : "MQTT",
    proto_ver: version,
    keepalive: connect?.keepAliveSeconds,
    clean_start: connect?.cleanStart,
    expiry_interval: machine.connectExpirySeconds,
    conn_props: connect && propertiesOf(connect)
  })
}

/** `isCached`: the connection has reused its verdict on the publish before. */
export const reportCheck = (
  machine: ReportedConnection,
  action: "publish" | "subscribe",
  topic: string,
  isAllowed: boolean,
  isCached = false
): void =>
  readerOf(
    machine,
    "client.check_authz_complete",
    undefined
  )?.({
    ...clientOf(machine),
    topic,
    action,
    result: isAllowed ? "allow" : "deny",
    authz_source: isCached ? "cache" : machine.admission?.principal.superuser === true ? "superuser" : "built_in_database"
  })
