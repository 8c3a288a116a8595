/**
 * The random seed from which TLS listeners derive the keys of their session tickets. Nodes that use the same seed resume each other's sessions.
 *
 * Invariants
 * - A seed is used only during the UTC day on which it was created, and is never stored. A stolen disk therefore reveals no ticket key.
 * - Of two seeds of the same day, every node prefers the older one. A node that restarts thus learns the seed that clients have tickets of.
 */
import { randomBytes } from "node:crypto"
import type { TicketSeed } from "@effectmq/schemas/rpc/TicketRpcs"
import * as Context from "effect/Context"

export const ticketSeedLifeMs = 24 * 60 * 60 * 1000

const dayOf = (atMs: number): number => Math.floor(atMs / ticketSeedLifeMs)

const precedes = (one: TicketSeed, other: TicketSeed): boolean =>
  one.createdAtMs === other.createdAtMs ? one.secret < other.secret : one.createdAtMs < other.createdAtMs

export class TicketSeedKeeper {
  /** A private field, so that no log line or error shows it. */
  #seed: TicketSeed | undefined

  constructor(readonly nowMs: () => number = () => Date.now()) {}

  /** The same object until the seed changes. */
  current(): TicketSeed {
    const nowMs = Math.floor(this.nowMs())
    if (this.#seed === undefined || dayOf(this.#seed.createdAtMs) !== dayOf(nowMs))
      this.#seed = { createdAtMs: nowMs, secret: randomBytes(32).toString("hex") }
    return this.#seed
  }

  /** Adopts another node's seed if it is preferred, and returns the seed that is in use. */
  offer({ createdAtMs, secret }: TicketSeed): TicketSeed {
    const [own, offered] = [this.current(), { createdAtMs, secret }]
    if (dayOf(createdAtMs) !== dayOf(own.createdAtMs) || !precedes(offered, own)) return own
    return (this.#seed = offered)
  }
}

/** By default, all listeners of the process have one seed. */
export const TicketSeeds = Context.Reference("@effectmq/network/listeners/tls/TicketSeeds", {
  defaultValue: () => new TicketSeedKeeper()
})
