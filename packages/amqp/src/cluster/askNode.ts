/**
 * Sends one request from the new owner of a shard group to another node, and collects the messages of the answer.
 */
import { canServe } from "@effectmq/metadata/core/placement/Groups"
import type { NodeTransportService, NodeUnreachable } from "@effectmq/network/nodes/NodeTransport"
import { Wire } from "@effectmq/queues/links/Wire"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import * as Effect from "effect/Effect"
import type * as Schema from "effect/Schema"
import { loggedStream } from "./loggedStream.js"
import type { QueueLinksParts } from "./QueueLinks.js"

const silenceMsMax = 5000
const patienceMs = 10_000
const checkMs = 100

type Asker = Pick<QueueLinksParts, "metadata" | "run" | "time">

export interface Question<Request, Answer> {
  readonly channel: string
  readonly request: Request
  readonly schema: Schema.Codec<Answer>
  /** Takes one message of the answer, and returns true for the last. */
  take(answer: Answer): boolean
}

/** The running brokers, apart from this node. */
export const otherBrokers = ({ metadata }: Asker, { nodeId: ownId }: NodeTransportService): Array<NodeState> => {
  const image = metadata.image()
  return [...image.nodesById.values()].filter(({ nodeId }) => nodeId !== ownId && canServe(image, nodeId))
}

/**
 * A node is `absent` if it is fenced, is not running or does not serve the channel. It is `unreachable` if it cannot be connected for
 * another reason, or is silent for too long.
 */
export type Outcome = "answered" | "absent" | "unreachable"

export const askNode = <Request, Answer>(
  { metadata, run, time }: Asker,
  nodes: NodeTransportService,
  { nodeId, rpcAddress: address = "" }: NodeState,
  { channel, request, schema, take }: Question<Request, Answer>
) =>
  awaitCallback<Outcome>((resume) => {
    let wire: Wire<Request, Answer> | undefined
    let silenceMs = 0
    let isDone = false
    const finish = (outcome: Outcome = "unreachable"): void => {
      if (!isDone) resume(Effect.succeed(outcome))
      isDone = true
      wire?.close("the request has ended")
    }
    const check = (): void => {
      silenceMs += checkMs
      if (!canServe(metadata.image(), nodeId)) finish("absent")
      else if (silenceMs > silenceMsMax) finish()
      else if (!isDone) time.after(checkMs, check)
    }
    const control = (answer: Answer): void => {
      silenceMs = 0
      if (take(answer)) finish("answered")
    }
    const accept = loggedStream(run, (stream) => {
      wire = new Wire(stream, time, { control, closed: () => finish() }, schema)
      if (isDone) finish()
      else wire.control(request)
      return wire
    })
    const onFailure = ({ isRefused, lacksChannel }: NodeUnreachable) =>
      finish(isRefused === true || lacksChannel === true ? "absent" : "unreachable")
    run(Effect.match(nodes.connect({ nodeId, address }, channel, accept), { onFailure, onSuccess: () => {} }))
    check()
    return Effect.sync(() => finish())
  })

/** Repeats the question to a running node that is unreachable, for as long as a queue waits for its consumers. */
export const askPatiently = <Request, Answer>(
  isNeeded: () => boolean,
  ...[asker, ...rest]: Parameters<typeof askNode<Request, Answer>>
) =>
  Effect.gen(function* () {
    const untilMs = performance.now() + patienceMs
    while ((yield* askNode(asker, ...rest)) === "unreachable" && isNeeded() && performance.now() < untilMs)
      yield* Effect.callback<void>((resume) => Effect.sync(asker.time.after(checkMs, () => resume(Effect.void))))
  })
