/**
 * Reads the records of `NodeAdmission`. A cluster counts as encrypted as soon as one of its nodes is.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { DefinitionKind } from "@effectmq/schemas/metadata/Definition"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import {
  damagedNodes,
  encryptedNodes,
  type KeyDemand,
  lostNodes,
  replacedParts,
  replacedStores,
  stoppedNodes
} from "@effectmq/schemas/metadata/NodeAdmission"
import type { Image } from "../image/Image.js"

/** Nodes may have different master keys: during a change of the key, or because an earlier release has allowed it. */
const wrappedKeysMax = 16

/** By node id. */
export const recordsOf = <A>(image: Image, { kind }: DefinitionKind<A>): ReadonlyMap<number, A> =>
  new Map(
    Array.from(image.definitions.setOf(kind, defaultTenant).byName.inOrder(), ([name, { value }]) => [
      Number(name),
      JSON.parse(value)
    ])
  )

/** undefined if no node of the cluster encrypts. */
export const keyDemandOf = (image: Image, nodeId: number): KeyDemand | undefined => {
  const records = [...recordsOf(image, encryptedNodes)].filter(([id]) => image.nodesById.has(String(id)))
  if (records.length === 0) return undefined
  const own = records.filter(([id]) => id === nodeId)
  const wrappedKeys = [...new Set([...own, ...records].map(([, { wrapped }]) => wrapped))].slice(0, wrappedKeysMax)
  return { wrappedKeys, standing: own.length > 0 ? "encrypted" : image.nodesById.has(String(nodeId)) ? "plain" : "new" }
}

const deleted = (kind: string, nodeId: number): MetadataEvent => ({
  _tag: "DefinitionDeleted",
  tenant: defaultTenant,
  kind,
  name: String(nodeId)
})

/** The events that go with the removal of a node. */
export const forgetEncryption = (image: Image, nodeId: number): ReadonlyArray<MetadataEvent> =>
  recordsOf(image, encryptedNodes).has(nodeId) ? [deleted(encryptedNodes.kind, nodeId)] : []

export const forgetParts = (image: Image, nodeId: number): ReadonlyArray<MetadataEvent> =>
  recordsOf(image, replacedParts).has(nodeId) ? [deleted(replacedParts.kind, nodeId)] : []

/** The events by which a new member takes over the id of a lost one, and those of its processes. */
export const forgetLoss = (image: Image, nodeId: number): ReadonlyArray<MetadataEvent> =>
  [...recordsOf(image, lostNodes)].flatMap(([id, { disk }]) => (disk === nodeId ? [deleted(lostNodes.kind, id)] : []))

const replacedStoresMax = 8

export const replacedStoresOf = (image: Image, nodeId: number): ReadonlyArray<string> =>
  recordsOf(image, replacedStores).get(nodeId)?.storeIds ?? []

export const recordReplacedStore = (image: Image, nodeId: number, storeId: string): MetadataEvent => ({
  _tag: "DefinitionPut",
  tenant: defaultTenant,
  kind: replacedStores.kind,
  name: String(nodeId),
  revision: image.version + 1,
  value: JSON.stringify({ storeIds: [...replacedStoresOf(image, nodeId), storeId].slice(-replacedStoresMax) })
})

/** A node that was removed may be added again with any of its stores. */
export const forgetDamage = (image: Image, nodeId: number): ReadonlyArray<MetadataEvent> =>
  [replacedStores.kind, damagedNodes.kind].flatMap((kind) =>
    image.definitions.setOf(kind, defaultTenant).byName.get(String(nodeId)) === undefined ? [] : [deleted(kind, nodeId)]
  )

/** A node that was stopped or removed on purpose causes no warning or alarm for so long. */
export const plannedAbsenceMsMax = 300_000

/** The time of the stop is that of the stopped node's clock, which may be ahead. */
export const isAbsencePlanned = (image: Image, nodeId: number, nowMs: number): boolean => {
  const record = image.definitions.setOf(stoppedNodes.kind, defaultTenant).byName.get(String(nodeId))
  return record !== undefined && Math.abs(nowMs - JSON.parse(record.value).atMs) < plannedAbsenceMsMax
}

export const forgetStop = (image: Image, nodeId: number): ReadonlyArray<MetadataEvent> =>
  recordsOf(image, stoppedNodes).has(nodeId) ? [deleted(stoppedNodes.kind, nodeId)] : []
