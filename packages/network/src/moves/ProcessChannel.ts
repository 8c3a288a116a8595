/**
 * The port through which the processes of one `--processes` node exchange messages and sockets. They always run the same build, so the
 * messages have no schema and no version.
 */
import * as Context from "effect/Context"

/** A system socket from which no process is reading. */
export interface IdleHandle {
  close(): void
}

export interface ProcessChannelService {
  /** The node id of this process. */
  readonly nodeId: number
  /** The number of processes that do not retire. */
  readonly count: number
  /** Whether that node is another process of this node, and does not retire. */
  reaches(nodeId: number): boolean
  /** Messages to one process keep their order, and are lost if it has ended. The channel closes `handle` in this process. */
  send(nodeId: number, message: unknown, handle?: IdleHandle): void
  /** Sets the only receiver. Without one, messages are dropped and their sockets are closed. */
  receive<Message, Handle extends IdleHandle>(
    receiver: ((from: number, message: Message, handle: Handle | undefined) => void) | undefined
  ): void
}

export const ProcessChannel = Context.Reference("@effectmq/network/moves/ProcessChannel", {
  defaultValue: (): ProcessChannelService | undefined => undefined
})
