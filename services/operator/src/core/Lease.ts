/**
 * Who may take the Lease that the operators of a namespace share. Expiry is judged by how long this operator has seen the same version, so
 * clocks need not agree.
 */
import type { KubeObject } from "./Objects.js"

export const leaseSeconds = 15

export interface Lease extends KubeObject {
  readonly spec: { readonly holderIdentity?: string; readonly leaseDurationSeconds?: number; readonly renewTime?: string }
}

export interface Sighting {
  readonly version: string | undefined
  readonly sinceMs: number
}

export const sighted = (before: Sighting | undefined, lease: Lease | undefined, nowMs: number): Sighting =>
  before !== undefined && before.version === lease?.metadata.resourceVersion
    ? before
    : { version: lease?.metadata.resourceVersion, sinceMs: nowMs }

export const mayTake = (lease: Lease | undefined, { sinceMs }: Sighting, identity: string, nowMs: number): boolean => {
  const { holderIdentity = "", leaseDurationSeconds = leaseSeconds } = lease?.spec ?? {}
  return holderIdentity === "" || holderIdentity === identity || nowMs - sinceMs >= leaseDurationSeconds * 1000
}
