/**
 * A connection of either version of AMQP, as its server looks after it.
 */
import type { Connection } from "@effectmq/network/connections/Connection"
import type { AmqpConnectionDetails } from "@effectmq/schemas/admin/AmqpDetails"
import type { HostConnection } from "./HostClient.js"
import type { Intake } from "./Intake.js"

export interface ServedConnection extends HostConnection {
  readonly output: Connection
  readonly sinceMs: number
  /** Its id in the process that it has come from. */
  readonly formerId?: string | undefined
  readonly intake: Intake
  readonly hasOpenConfirms: boolean
  details(): AmqpConnectionDetails
  /** Called every second. */
  tick(nowMs: number): void
  followAlarm(): void
  followPacketTrace(): void
  reviewRights(): void
  resumeStalled(): void
  endByOperator(reason?: string): void
  onShutdown(): void
  /** As `onShutdown`, but it still stores the messages without confirms that the client sends before it has seen the close. */
  closeForStop(): void
  /** Ends its consumers and exclusive queues. */
  end(failed: boolean): void
}
