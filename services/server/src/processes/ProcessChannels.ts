/**
 * The processes of `--processes` have no channel to each other, so the parent passes their messages and sockets on.
 */
import type { Worker } from "node:cluster"
import process from "node:process"
import { processStep } from "@effectmq/admin/ProcessLayout"
import { type IdleHandle, ProcessChannel, type ProcessChannelService } from "@effectmq/network/moves/ProcessChannel"
import * as Effect from "effect/Effect"
import type { ProcessPart } from "./ProcessPart.js"

interface Envelope {
  readonly type: "to-process"
  /** The sender's node id. */
  readonly from: number
  readonly toIndex: number
  readonly message: unknown
}

const isEnvelope = (message: unknown): message is Envelope => (message as Partial<Envelope> | null)?.type === "to-process"

/** Node also passes bare TCP handles, as `node:cluster` does, but its types name only the wrappers, which would begin to read. */
const sendWith = (sender: Worker | NodeJS.Process, envelope: Envelope, handle: IdleHandle | undefined, sent: () => void): void =>
  void Reflect.apply(sender.send ?? sent, sender, [envelope, handle, sent])

/** In the parent. The result serves one process. */
export const envelopeRelay = (workersByIndex: ReadonlyMap<number, Worker>): ((worker: Worker) => void) => {
  const unsentByWorker = new Map<Worker, Set<IdleHandle>>()
  const pass = (envelope: Envelope, handle: IdleHandle | undefined): void => {
    const target = workersByIndex.get(envelope.toIndex)
    const unsent = target && unsentByWorker.get(target)
    if (target === undefined || unsent === undefined) return handle?.close()
    if (handle !== undefined) unsent.add(handle)
    sendWith(target, envelope, handle, () => handle !== undefined && unsent.delete(handle) && handle.close())
  }
  return (worker) => {
    const unsent = new Set<IdleHandle>()
    unsentByWorker.set(worker, unsent)
    worker.on("message", (message, handle: IdleHandle | undefined) => isEnvelope(message) && pass(message, handle))
    // Node never calls back for the messages that still wait for a process that has died.
    worker.once("exit", () => {
      unsentByWorker.delete(worker)
      for (const handle of unsent) handle.close()
      unsent.clear()
    })
  }
}

const processChannel = ({ lastingCount }: ProcessPart, nodeId: number): ProcessChannelService => {
  const indexOf = (id: number): number => Math.floor(id / processStep) + 1
  let receiver: Parameters<ProcessChannelService["receive"]>[0]
  process.on("message", (envelope, handle: IdleHandle | undefined) => {
    if (!isEnvelope(envelope)) return
    if (receiver === undefined) handle?.close()
    else receiver(envelope.from, envelope.message, handle)
  })
  return {
    nodeId,
    count: lastingCount,
    reaches: (id) => id !== nodeId && id % processStep === nodeId % processStep && indexOf(id) <= lastingCount,
    send: (to, message, handle) =>
      sendWith(process, { type: "to-process", from: nodeId, toIndex: indexOf(to), message }, handle, () => handle?.close()),
    receive: (next) => {
      receiver = next as typeof receiver
    }
  }
}

/** In a process, whose node id is `nodeId`. Only Linux gets a channel, because other systems pass sockets under other rules. */
export const provideProcessChannel = (part: ProcessPart, nodeId: number) =>
  Effect.provideService(ProcessChannel, process.platform === "linux" ? processChannel(part, nodeId) : undefined)
