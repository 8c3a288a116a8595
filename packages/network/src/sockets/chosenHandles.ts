/**
 * The TCP handles for a listener or a dialer, or undefined if it has to use `net.Socket`.
 */
import * as Effect from "effect/Effect"
import { TcpCarrier } from "./TcpCarrier.js"
import type { TcpHandles } from "./TcpHandles.js"
import { testedHandles } from "./testedHandles.js"

export const chosenHandles: Effect.Effect<TcpHandles | undefined> = Effect.flatMap(TcpCarrier, (choice) =>
  choice === "auto" ? Effect.promise(testedHandles) : Effect.succeed(undefined)
)
