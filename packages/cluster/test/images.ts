/**
 * Metadata images of clusters, for tests of placement.
 */
import { apply } from "@effectmq/metadata/core/image/apply"
import { changed, implicitGroup, preferredOwnerOf } from "@effectmq/metadata/core/placement/Groups"
import { emptyImage, type Image } from "@effectmq/metadata/core/image/Image"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { NodeLocation } from "@effectmq/schemas/metadata/ShardGroup"
import { reconcile } from "../src/placement/core/reconcile.js"

export const after = (image: Image, ...events: ReadonlyArray<MetadataEvent>) =>
  events.reduce((now, event) => apply(now, event, now.version + 1), image)
export const fenced = (image: Image, nodeId: number) => after(image, { _tag: "NodeFenced", nodeId, fencedAtMs: 1 })
export const node = (nodeId: number, version = "0.6.0") =>
  ({ nodeId, name: "n", version, addresses: [], roles: ["broker"] }) as const
export const stamp = { commandId: "c", atMs: 1 }

/** After the moves that the leader asks for. */
export const settled = (image: Image, givenUp: ReadonlyArray<number> = []): Image =>
  after(
    image,
    ...reconcile(image, new Set(givenUp)).map((one): MetadataEvent => {
      const { target } = one
      const moved = { owner: preferredOwnerOf(one), primary: target[0] as number, replicas: target, inSync: target }
      return { _tag: "GroupPut", ...one, ...moved, isNew: false }
    })
  )

/** Nodes from 1 on, with every group at its target. */
export const clusterOf = (copies: number, ...locations: ReadonlyArray<Partial<NodeLocation>>): Image => {
  const joined = after(
    emptyImage,
    ...locations.flatMap(
      (location, at): Array<MetadataEvent> => [
        { _tag: "NodeRegistered", ...node(at + 1), registeredAtMs: 0 },
        { _tag: "NodeLocated", nodeId: at + 1, host: `host-${at}`, groups: 2, isDraining: false, ...location },
        { _tag: "GroupPut", ...changed(implicitGroup(at + 1), { copies }) }
      ]
    )
  )
  return settled(joined)
}

export const withTenant = (image: Image) => after(image, { _tag: "TenantCreated", tenant: "default", quota: {}, createdAtMs: 0 })
