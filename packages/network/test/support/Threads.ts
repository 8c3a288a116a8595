/** Forces sockets into threads. */
import process from "node:process"
import * as SocketThreads from "@effectmq/network/threads/SocketThreads"
import * as Layer from "effect/Layer"

/** Only Linux has the handles that can move. */
export const hasThreads = process.platform === "linux"

export const forcedThreads = Layer.succeed(SocketThreads.SocketThreadOptions, { countMax: 1, isForced: () => true })

/** With `EFFECTMQ_TEST_BROKER=threads`, the listeners of a test give all their sockets to a thread. */
export const threadsIfAsked = Layer.provide(
  SocketThreads.layer,
  process.env["EFFECTMQ_TEST_BROKER"] === "threads" ? forcedThreads : Layer.empty
)
