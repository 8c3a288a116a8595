/**
 * The other nodes, as `DetourTransport` asks for them. The transport exists before the node's metadata do, so the configured contacts stand in
 * until the image names a third node.
 */
import type { Member } from "@effectmq/schemas/raft/Membership"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { isFinalized } from "../core/cluster/compatibility.js"
import { emptyImage, type Image } from "../core/image/Image.js"
import { Metadata } from "../Metadata.js"

export class KnownNodes {
  private image: () => Image = () => emptyImage

  constructor(private readonly contacts: ReadonlyArray<Member>) {}

  /** Only registered nodes count: a node without metadata could otherwise connect the nodes of two clusters. */
  readonly addressOf = (nodeId: number): string | undefined => this.image().nodesById.get(String(nodeId))?.rpcAddress

  readonly candidates = (): ReadonlyArray<Member> => {
    const registered = [...this.image().nodesById.values()].flatMap(({ nodeId, rpcAddress: address }) =>
      address === undefined ? [] : [{ nodeId, address }]
    )
    if (registered.length >= 3) return registered
    return [...registered, ...this.contacts.filter(({ nodeId }) => this.addressOf(nodeId) === undefined)]
  }

  readonly mayEcho = (): boolean => this.image().cluster !== undefined && isFinalized(this.image())

  readonly layer: Layer.Layer<never, never, Metadata> = Layer.effectDiscard(
    Effect.map(Metadata, (metadata) => {
      this.image = () => metadata.image()
    })
  )
}
