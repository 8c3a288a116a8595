/**
 * Defaults that only clusters from release 0.7.1 on have. An upgrade must not reduce what an earlier cluster can hold.
 */
import type { Image } from "@effectmq/metadata/core/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import type { KeyName, Resolved, Settings } from "@effectmq/schemas/config/Settings"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { clusterOrigin, clusterOriginName } from "@effectmq/schemas/metadata/ClusterOrigin"

const newerDefaults: Partial<Settings> = {
  "mqtt.countMemoryOverhead": true,
  // With their overhead, a million small messages need this much.
  "mqtt.delayed.bytesMax": 1024 * 1024 * 1024
}

export const withClusterDefaults = (resolved: Resolved, image: Image): Resolved => {
  if (Definitions.get(image, clusterOrigin, defaultTenant, clusterOriginName) === undefined) return resolved
  const unset = Object.entries(newerDefaults).filter(([key]) => resolved.sources[key as KeyName].kind === "default")
  return { ...resolved, settings: { ...resolved.settings, ...Object.fromEntries(unset) } }
}
