/**
 * A node tells the cluster where it runs, and turns its implicit group into one that can move. Its data stay where they are.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { changed, implicitGroup, nextEpoch, reducedTo, storageNodesOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { NodeLocation, ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { stableJson } from "@effectmq/schemas/json/StableJson"
import * as Effect from "effect/Effect"
import { Layout } from "../placement/core/Layout.js"

export interface Joining {
  /** Without `isDraining`, the node keeps what an operator has set. */
  readonly location: Omit<NodeLocation, "isDraining"> & { readonly isDraining?: boolean }
  readonly incarnation: string
  /** Its group has shards, or is in use. */
  readonly hasData: boolean
}

const ownGroup = (image: Image, { hasData, incarnation, location }: Joining): ReadonlyArray<ShardGroup> => {
  const { groups, nodeId, replicas = 1 } = location
  const layout = new Layout(image)
  const known = image.groupsById.get(String(nodeId))
  const copies = layout.copies ?? (hasData ? 1 : replicas)
  const fresh = { ...implicitGroup(nodeId, image.nodesById.get(String(nodeId))?.storeId), copies, incarnation, isNew: !hasData }
  // A node that replaces another takes over existing groups: else their number would only grow.
  const areGroupsMissing = layout.generalGroups.length < layout.groupsWanted + groups
  // The leader adds no groups to a single machine, so a process that is new there must bring its own.
  const isOnSingleMachine = location.processOf !== undefined && storageNodesOf(image).length === 1
  const isWanted = hasData || (layout.isBroker(nodeId) && location.isDraining !== true && (areGroupsMissing || isOnSingleMachine))
  if (layout.isStoreless(nodeId)) return []
  if (known === undefined) return [isWanted ? changed(fresh, {}) : reducedTo(fresh, () => false)]
  const isAddedAgain = known.replicas.length === 0 && layout.locationOf(nodeId) === undefined
  return isAddedAgain && isWanted ? [changed(known, { ...fresh, ...nextEpoch(known, nodeId) })] : []
}

export const joinGroups = (joining: Joining) =>
  Effect.gen(function* () {
    const image = (yield* Metadata).image()
    const known = image.locationsByNode.get(String(joining.location.nodeId))
    const location = { ...joining.location, isDraining: joining.location.isDraining ?? known?.isDraining ?? false }
    const groups = ownGroup(image, joining)
    if (groups.length === 0 && known !== undefined && stableJson(known) === stableJson(location)) return
    yield* (yield* Controller).submit({ _tag: "ChangeGroups", ...(yield* stamp), groups, locations: [location] })
  })
