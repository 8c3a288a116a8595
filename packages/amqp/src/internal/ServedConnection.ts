/**
 * A connection of either version of AMQP, as its server looks after it.
 */
import type { Connection } from "@effectmq/network/Connection"
import type { AmqpConnectionDetails } from "@effectmq/schemas/admin/AmqpDetails"
import type { HostConnection } from "./HostClient.js"

export interface ServedConnection extends HostConnection {
  readonly output: Connection
  readonly sinceMs: number
  details(): AmqpConnectionDetails
  /** Called every second. */
  tick(nowMs: number): void
  followAlarm(): void
  followPacketTrace(): void
  reviewRights(): void
  resumeStalled(): void
  endByOperator(reason?: string): void
  onShutdown(): void
}
