/**
 * Chooses what carries plain TCP connections. `auto` uses Node's TCP handle where that is tested, and `socket` always uses `net.Socket`.
 * TLS, WebSocket and listeners with the PROXY protocol use `net.Socket` in either case.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { testedHandles } from "./testedHandles.js"

export const TcpCarrier = Context.Reference("@effectmq/network/sockets/TcpCarrier", {
  defaultValue: (): "auto" | "socket" => "auto"
})

/** The carrier that the choice results in for this process. */
export const inUse: Effect.Effect<"handle" | "socket"> = Effect.gen(function* () {
  return (yield* TcpCarrier) === "auto" && (yield* Effect.promise(testedHandles)) !== undefined ? "handle" : "socket"
})
