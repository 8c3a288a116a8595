/**
 * A client in its virtual host, whichever version of AMQP it speaks: what the checks of rights and the way of a publish need of it.
 */
import { AmqpError } from "../codec/ReplyCode.js"
import type { ConnectionContext, OpenedHost } from "./ConnectionContext.js"
import type { NameRights } from "../access/NameRights.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"

export interface HostConnection {
  readonly context: ConnectionContext
  readonly clientId: string
  readonly username: string | undefined
  readonly opened: OpenedHost | undefined
  refused(action: "configure" | "write" | "read", what: string): AmqpError
}

export interface HostClient {
  /** Also the owner of its exclusive queues. */
  readonly connection: HostConnection
  readonly host: VirtualHost
  readonly rights: NameRights
}

export const accessRefused = ({ opened, username }: Omit<HostConnection, "refused">, action: string, what: string): AmqpError =>
  new AmqpError(
    "accessRefused",
    `${action} access to ${what} in vhost '${opened?.host.name ?? ""}' refused for user '${username ?? ""}'`
  )
