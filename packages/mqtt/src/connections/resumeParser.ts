/**
 * Handles the packets that a connection has held back.
 */
import type { Connection } from "@effectmq/network/connections/Connection"
import { containFault } from "@effectmq/network/clients/containFault"

interface Reader {
  readonly connection: Connection
  readonly parser: { resume(): void }
  readonly context: { log(level: "warn", message: string, fields: Readonly<Record<string, unknown>>): void }
}

export const resumeParser = ({ connection, context, parser }: Reader): void =>
  containFault(
    connection,
    () => parser.resume(),
    (error) => context.log("warn", "a request of an MQTT client failed", { address: connection.remoteAddress, error })
  )
