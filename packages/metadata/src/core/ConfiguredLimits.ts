/**
 * The limits of the metadata that an operator can change. Only the leader checks a limit, and the other nodes apply its events, so nodes
 * with different settings cannot diverge.
 */
import { type Image, isEveryNodeAtLeast } from "./Image.js"
import { limits } from "./limits.js"

export interface ConfiguredLimits {
  readonly usersMax?: number
  readonly aclRulesPerTenantMax: number
  readonly amqpDefinitionsMax: number
  readonly tenantsMax?: number
  readonly topicsMax?: number
  readonly bansMax?: number
  readonly configsMax?: number
  /** This limit is for the whole cluster. One tenant may have half as many. */
  readonly definitionsMax?: number
  readonly granteesMax?: number
}

/** Earlier releases had these fixed limits, and were not built for more. */
const earlierLimits: Required<ConfiguredLimits> = {
  usersMax: 100_000,
  aclRulesPerTenantMax: 10_000,
  amqpDefinitionsMax: 200_000,
  tenantsMax: 10_000,
  topicsMax: 100_000,
  bansMax: 100_000,
  configsMax: 200_000,
  definitionsMax: 1_000_000,
  granteesMax: 100_000
}

export const limitInForce = (image: Image, name: keyof ConfiguredLimits, configured: ConfiguredLimits = limits): number =>
  isEveryNodeAtLeast(image, "0.7.1")
    ? (configured[name] ?? limits[name])
    : Math.min(configured[name] ?? limits[name], earlierLimits[name])
