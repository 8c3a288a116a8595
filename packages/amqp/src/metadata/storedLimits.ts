/**
 * Reads the limits of virtual hosts and users, and the cluster's name, from the metadata.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { type AmqpLimits, amqpLimits, amqpParameters, clusterNameParameter } from "@effectmq/schemas/metadata/AmqpLimits"

export const hostLimitsOf = (image: Image, tenant: string): AmqpLimits | undefined =>
  Definitions.get(image, amqpLimits, tenant, "host")?.value

export const userLimitsOf = (image: Image, name: string): AmqpLimits | undefined =>
  Definitions.get(image, amqpLimits, defaultTenant, `user/${name}`)?.value

/** The cluster's id, until an administrator sets a name. */
export const clusterNameOf = (image: Image): string => {
  const stored = Definitions.get(image, amqpParameters, defaultTenant, clusterNameParameter)
  return stored === undefined ? (image.cluster?.clusterId ?? "") : JSON.parse(stored.value)
}
