/**
 * Records the requests and responses of a client whose packets are traced.
 */
import { masked } from "@effectmq/network/clients/PacketTraces"
import type { ApiTable } from "../codec/ApiTable.js"
import type { Session } from "../sessions/Session.js"
import type { ServerContext } from "./ServerContext.js"

export interface TracedConnection {
  readonly context: Pick<ServerContext, "packets">
  readonly session: Session
}

/** The body is masked at once, because its fields hold batches, and memory that is used again. */
export const tracePacket = (
  { context: { packets }, session: { clientId, connection } }: TracedConnection,
  direction: "in" | "out",
  { name }: ApiTable,
  version: number,
  correlationId: number,
  body: unknown,
  sizeBytes: number
): void => {
  if (packets?.isWatched(clientId) !== true) return
  const decoded = { type: name, fields: masked({ version, correlationId, ...(body as object) }) }
  packets.record(clientId, { protocol: "kafka", direction, sizeBytes, connection, decode: () => decoded })
}
