import { emptyImage } from "../../src/core/image/Image.js"
import { NodeHealth } from "../../src/liveness/NodeHealth.js"

/** The health of a node that has no links or shard groups to measure. */
export const idleHealth = (): NodeHealth =>
  new NodeHealth({ nodeId: 3, image: () => emptyImage, transport: undefined, silentMsMax: 2_000, fork: () => {} })
