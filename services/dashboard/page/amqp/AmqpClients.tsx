/**
 * Clients of AMQP that are connected.
 */
import { ConnectedClients } from "../ConnectedClients.js"

export const AmqpClients = ({ item }: { readonly item: string }) => (
  <ConnectedClients protocol="amqp" sought={item} details="amqp-connection" />
)
