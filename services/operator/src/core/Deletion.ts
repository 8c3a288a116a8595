/**
 * What becomes of a cluster's data when its resource is deleted.
 *
 * Volumes, roster and Secret have no owner, so Kubernetes never collects them. Under `deletionPolicy: Delete` a finalizer holds the
 * resource, and the operator deletes them by the policy that the resource has then, not by one that it saw earlier.
 */
import { nodesName, secretName } from "./Names.js"
import { apiGroup, isDeleted, type KubeObject } from "./Objects.js"
import type { Observed } from "./Observed.js"
import type { ClusterResource } from "./Resources.js"
import { labelNames } from "./Roster.js"
import { remove, type Step } from "./Step.js"

const finalizer = `${apiGroup}/delete-data`

const isHeld = ({ metadata }: ClusterResource): boolean => metadata.finalizers?.includes(finalizer) === true

const holding = (cluster: ClusterResource, holds: boolean): ReadonlyArray<Step> => {
  const others = (cluster.metadata.finalizers ?? []).filter((name) => name !== finalizer)
  return holds === isHeld(cluster) ? [] : [{ _tag: "Finalizers", finalizers: holds ? [...others, finalizer] : others }]
}

/** `hasAdopted`: the volumes that were found are in use by this resource. One that is refused from the start deletes nothing. */
export const finalizerSteps = (cluster: ClusterResource, hasAdopted: boolean): ReadonlyArray<Step> =>
  holding(cluster, cluster.spec.deletionPolicy === "Delete" && (hasAdopted || isHeld(cluster)))

/** For a resource that is being deleted. The finalizer goes last, so an operator that is killed midway finds its work again. */
export const deletionSteps = ({ cluster, objects }: Pick<Observed, "cluster" | "objects">): ReadonlyArray<Step> => {
  const { finalizers = [], name } = cluster.metadata
  // `--cascade=orphan` leaves the nodes running. Its finalizer is gone once their StatefulSets have no owner.
  const isOrphaning =
    finalizers.includes("orphan") ||
    objects.some(({ kind, metadata }) => kind === "StatefulSet" && (metadata.ownerReferences ?? []).length === 0)
  const holdsData = ({ kind, metadata }: KubeObject) =>
    kind === "PersistentVolumeClaim"
      ? metadata.name === `${name}-${metadata.labels?.[labelNames.node]}`
      : (kind === "ConfigMap" && metadata.name === nodesName(cluster)) ||
        (kind === "Secret" && metadata.name === secretName(cluster))
  const deletes = isHeld(cluster) && cluster.spec.deletionPolicy === "Delete" && !isOrphaning
  const doomed = deletes ? objects.filter((object) => holdsData(object) && !isDeleted(object)) : []
  return [...doomed.map(remove), ...holding(cluster, false)]
}
