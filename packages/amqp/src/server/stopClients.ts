/**
 * Closes a server's connections in an orderly stop, without dropping a message that it has read.
 */
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import { waitsFor } from "../connections/Intake.js"
import type { ServedConnection } from "../connections/ServedConnection.js"
import { waitUntil } from "../waitUntil.js"

const answeredMsMax = 3000
const closedMsMax = 2000

export const stopClients = (connections: ReadonlySet<ServedConnection>): Effect.Effect<void> =>
  Effect.gen(function* () {
    yield* visitInSteps("amqp.stop-clients", connections, ({ intake, output }) => {
      intake.isStopping = true
      output.handleWaitingInput()
      output.pause(waitsFor.stop)
    })
    const busy = new Set(connections)
    const areAnswered = (): boolean => {
      for (const connection of busy) {
        if (connections.has(connection) && (connection.intake.isBusy || connection.hasOpenConfirms)) return false
        busy.delete(connection)
      }
      return true
    }
    yield* waitUntil(areAnswered, answeredMsMax)
    yield* visitInSteps("amqp.stop-clients", connections, (connection) => {
      connection.closeForStop()
      connection.output.resume(waitsFor.stop)
    })
    // A client that only publishes may never read the close.
    yield* waitUntil(() => connections.size === 0, closedMsMax)
    yield* visitInSteps("amqp.stop-clients", connections, (connection) => {
      connection.end(false)
      connection.intake.discard()
      connection.output.close("drain")
    })
  })
