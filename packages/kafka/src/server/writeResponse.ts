/**
 * Encodes a response and writes it to its connection. It counts in the memory budget until it is sent, and its batches are not copied.
 */
import { giveBack } from "@effectmq/storage/batches/LentBatch"
import type { ApiTable } from "../codec/ApiTable.js"
import type { Call } from "../requests/Api.js"
import type { ServerContext } from "./ServerContext.js"
import { tracePacket } from "./tracePacket.js"

export interface Responder extends Pick<Call, "log" | "session"> {
  readonly context: Pick<ServerContext, "packets" | "writer">
}

export const writeResponse = (
  responder: Responder,
  table: ApiTable,
  version: number,
  correlationId: number,
  answer: unknown
): void => {
  const { context, session } = responder
  const { budget, connection } = session
  const { writer } = context
  writer.reset(64 * 1024)
  writer.uint32(0)
  table.writeResponseHeader(writer, version, correlationId)
  table.writeResponse(writer, version, answer as never)
  const sizeBytes = writer.position + writer.sharedBytes
  tracePacket(responder, "out", table, version, correlationId, answer, sizeBytes)
  budget.charge(writer.position >> 6)
  if (!budget.memory.take(sizeBytes)) {
    responder.log("warn", "connection memory budget exhausted: no room for a response", { api: table.name, sizeBytes })
    connection.close("closed-by-broker")
    return
  }
  writer.setUint32(0, sizeBytes - 4)
  let from = 0
  for (const { at, bytes, isLent } of writer.shared) {
    connection.write(writer.buffer.subarray(from, at))
    connection.writeShared(bytes as Buffer)
    if (isLent) session.borrowedReads.push(() => giveBack(bytes))
    from = at
  }
  connection.write(writer.buffer.subarray(from, writer.position))
  budget.giveWhenSent(sizeBytes)
  session.giveBackReadsWhenSent()
  if (session.endsAfterAnswer) connection.close("closed-by-broker")
}
