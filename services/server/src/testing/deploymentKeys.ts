/**
 * A module of parts may have settings that say where its nodes run and what they are connected to. Tests must not follow those.
 */
import type { Settings } from "@effectmq/schemas/config/Settings"

/** Where a node listens, and which cluster it belongs to. */
const addresses =
  /\.(tcp|http|rpc)\.(host|port)$|\.advertised\b|^kafka\.listeners$|^cluster\.(nodes|join|observer)$|^node\.roles$/

/** Further listeners, and the certificates, keys, stores and collectors of a deployment. */
const surroundings =
  /^(data|node|cluster|encryption|tracing)\.|\.(tls|ws|wss|quic|https|prometheus|proxy)\.|^storage\.(s3|hdfs|azure|tier)\./

const without =
  (...patterns: ReadonlyArray<RegExp>) =>
  (settings: Partial<Settings> = {}): Partial<Settings> =>
    Object.fromEntries(Object.entries(settings).filter(([key]) => !patterns.some((pattern) => pattern.test(key))))

/** For the simulator, which has a simulated bucket and network. */
export const withoutAddresses = without(addresses)

/** For the test broker, which would reach the real systems. */
export const withoutDeploymentKeys = without(addresses, surroundings)
