/**
 * What the space of a tenant, and the protocols on it, know of other nodes.
 */
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import type { PeerMatches } from "./core/RouteTable.js"
import type { Message } from "./Message.js"
import type { Acknowledger } from "./Publish.js"
import type { OpenPublish } from "./Subscriber.js"

/** The will of a client, as another node publishes it. */
export interface KeptWill {
  /** Its times are of when it was given. */
  readonly message: Message
  readonly delaySeconds: number
  /** Whose it is. */
  readonly user?: string | undefined
  readonly external?: ExternalIdentity | undefined
}

/** The tenant's subscribers on other nodes. */
export interface SpacePeers {
  /** Of this node. */
  readonly nodeId: number
  /** Whether the message waits: it is not certain whom it is for. */
  isHolding(message: Message, isWill: boolean): boolean
  hold(message: Message, acknowledger: Acknowledger | undefined, token: number): number
  /** Calls back when every node that is there goes by the subscriptions of now. */
  whenTold(callback: () => void): void
  /** Gives a retained message to the nodes where nobody is subscribed to it. */
  spread(publish: OpenPublish, known: PeerMatches | undefined): void
  /** Whether a client of another node has the filter to itself. */
  isExclusive(filter: string): boolean
  /** A client of this node has it, or has it no more. */
  setExclusive(filter: string, isHeld: boolean): void
  /** What is published for a client should this node be lost; undefined: nothing any more. */
  setWill(clientId: string, will: KeptWill | undefined): void
  /** A client has come to this node or another. */
  clientCame(clientId: string, startsNew: boolean): void
  /**
   * Called when the cluster went on without this node: clients that were connected before have missed messages. `areWillsPublished`: another
   * node has published what was to be published for them. May be called again for the same time.
   */
  onFenced: (beforeMs: number, areWillsPublished: boolean) => void
  /** Another client, of another node, has the filter to itself, which one of this node has too. */
  onExclusiveLost: (filter: string) => void
  /** Writes where the others stand. */
  save(): void
  flush(): void
}
