/**
 * A client for each node, made when it is first asked for, and made anew when its node moves.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import type { NodeTarget } from "../NodeTransport.js"

export interface NodeClients<Client> {
  /** The client of a node; calls under way to where it was before fail. */
  readonly at: (target: NodeTarget) => Client
  /** Ends the clients of all other nodes, with the calls under way. */
  readonly retain: (nodeIds: Iterable<number>) => void
}

interface Peer<Client> {
  readonly address: string
  readonly scope: Scope.Closeable
  readonly client: Client
}

/** Until the scope closes. `make` must not wait. */
export const clientsByNode = <Client, R>(
  make: (target: NodeTarget) => Effect.Effect<Client, never, R>
): Effect.Effect<NodeClients<Client>, never, Scope.Scope | Exclude<R, Scope.Scope>> =>
  Effect.gen(function* () {
    const whole = yield* Effect.scope
    const runtime = yield* Effect.context<Exclude<R, Scope.Scope>>()
    const runSync = Effect.runSyncWith(runtime)
    const runFork = Effect.runForkWith(runtime)
    const peersByNode = new Map<number, Peer<Client>>()

    const end = (nodeId: number, { scope }: Peer<Client>): void => {
      peersByNode.delete(nodeId)
      runFork(Scope.close(scope, Exit.void))
    }

    return {
      at: (target) => {
        const known = peersByNode.get(target.nodeId)
        if (known?.address === target.address) return known.client
        if (known !== undefined) end(target.nodeId, known)
        const scope = runSync(Scope.fork(whole, "sequential"))
        const made = runSync(Scope.provide(make(target), scope))
        peersByNode.set(target.nodeId, { address: target.address, scope, client: made })
        return made
      },
      retain: (nodeIds) => {
        const kept = new Set(nodeIds)
        for (const [nodeId, peer] of [...peersByNode]) if (!kept.has(nodeId)) end(nodeId, peer)
      }
    }
  })
