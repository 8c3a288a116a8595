/**
 * Both sides of `echoChannel`. A handshake proves only that small packets pass, which they also do through a tunnel with a wrong MTU.
 */
import { Buffer } from "node:buffer"
import { echoBytes } from "@effectmq/schemas/rpc/Echo"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import type { NodeLink, NodeLinkAcceptor } from "../NodeTransport.js"

export const acceptEcho: NodeLinkAcceptor = (link) => {
  let isAnswered = false
  return {
    onFrame: (frame) => {
      if (isAnswered) return link.close("an echo has only one frame")
      isAnswered = true
      link.send(frame)
    },
    onClose: () => {}
  }
}

/** Succeeds when a large frame has come back. It fails if the link ends first, and has no time limit of its own. */
export const echo = (connect: (acceptor: NodeLinkAcceptor) => Effect.Effect<unknown, unknown>): Effect.Effect<void, unknown> =>
  Effect.suspend(() => {
    const answer = Deferred.makeUnsafe<void, string>()
    let opened: NodeLink | undefined
    const connected = connect((link) => {
      opened = link
      return {
        onFrame: () => void Deferred.doneUnsafe(answer, Effect.void),
        onClose: (reason) => void Deferred.doneUnsafe(answer, Effect.fail(reason))
      }
    })
    return connected.pipe(
      Effect.map(() => opened?.send(Buffer.alloc(echoBytes))),
      Effect.andThen(Deferred.await(answer)),
      Effect.ensuring(Effect.sync(() => opened?.close("the probe is over")))
    )
  })
