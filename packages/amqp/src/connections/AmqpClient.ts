/**
 * A connected client of any version of AMQP, as the admin API lists it.
 */
import type { ConnectedClient } from "@effectmq/network/clients/ConnectedClient"
import type { AmqpConnectionDetails } from "@effectmq/schemas/admin/AmqpDetails"

export interface AmqpClient extends ConnectedClient {
  /** Its id in the process that it has come from. */
  readonly formerId?: string | undefined
  details(): AmqpConnectionDetails
  /** The same object for as long as it is connected. */
  readonly identity?: object
}
