/**
 * The tokens that every node accepts, because the metadata have them: API keys and sign-ins.
 *
 * Invariants
 * - A sign-in is valid only while its definition exists. Each node checks the user's password, role and provider by itself.
 * - A node that has accepted a sign-in and then finds it ended deletes the definition, so that the sign-in cannot come back.
 * - The metadata have neither a token nor a password. Only the node that issued a sign-in can ask a directory with the user's password.
 */
import { createHmac } from "node:crypto"
import { Controller } from "@effectmq/metadata/Controller"
import { isFinalized } from "@effectmq/metadata/core/cluster/compatibility"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { repeatEvery } from "@effectmq/runtime/clock/Ticks"
import { canonicalText } from "@effectmq/schemas/admin/Comparison"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { type StoredSignIn, storedSignIns } from "@effectmq/schemas/metadata/StoredSignIn"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import { administrator } from "../AdminCaller.js"
import type { Gate } from "./AdminGuard.js"
import { loginOfApiKey } from "./apiKeyTokens.js"
import { principalCallers } from "./principalCallers.js"
import { type ClusterTokens, digestOfToken, isApiKeyToken, newSignInToken, type SignedIn } from "./SignIns.js"

/** A node without a majority must still let its operators in, so it does not wait long for the others. */
const catchUpMsMax = 500
const storeMsMax = 3_000
const removalsPerChangeMax = 200

type Stored = Definitions.Defined<StoredSignIn>

interface KnownSignIn {
  readonly login: SignedIn
  /** The revision from which this node has made `login`. It is undefined on the node that issued the sign-in. */
  readonly revision: number | undefined
  hasEnded: boolean
}

/** The sign-ins that must end so that one more fits. They are the oldest of the tenant that has the most, so no tenant can sign out the others. */
const surplusOf = (valid: ReadonlyArray<Stored>, tenant: string, countMax: number): Array<Stored> => {
  const count = Math.min(removalsPerChangeMax, valid.length + 1 - countMax)
  if (count <= 0) return []
  const byAge = valid.toSorted((left, right) => left.revision - right.revision)
  const groups = [...Map.groupBy(byAge, ({ value }) => value.tenant).values()]
  const sizeOf = (group: ReadonlyArray<Stored>) => group.length + Number(group[0]?.value.tenant === tenant)
  const largest = () => groups.reduce((found, group) => (sizeOf(group) > sizeOf(found) ? group : found))
  return Array.from({ length: count }, () => largest().shift() ?? []).flat()
}

/** Lets the guard accept the cluster's tokens, until the scope ends. */
export const acceptClusterTokens = Effect.fnUntraced(function* (gate: Gate) {
  const [metadata, controller] = [yield* Metadata, yield* Controller]
  const { authenticator, signedIn } = yield* principalCallers
  const fork = yield* FiberSet.makeRuntime()
  const knownByDigest = new Map<string, KnownSignIn>()

  const storedOf = (digest: string) => Definitions.get(metadata.image(), storedSignIns, defaultTenant, digest)
  const createdAtMsOf = (tenant: string) => metadata.image().tenantsById.get(tenant)?.createdAtMs
  const change = (steps: ReadonlyArray<Definitions.Step>) =>
    Effect.provideService(Definitions.change(defaultTenant, steps), Controller, controller)
  const remove = (digest: string) => change([Definitions.remove(storedSignIns, digest)])
  const proofOfAdminToken = (token: string) => gate.token && createHmac("sha256", token).update(gate.token).digest("base64")

  const loginOf = (token: string, { endsAtMs, external, proof, tenant, user }: StoredSignIn): SignedIn | undefined => {
    if (user === undefined)
      return proof !== undefined && proof === proofOfAdminToken(token) ? { caller: () => administrator, endsAtMs } : undefined
    const given = { tenant, user, superuser: false, expiresAtMs: endsAtMs, ...(external && { external }) }
    const principal = authenticator.adopt?.(given, proof) ?? given
    return signedIn(principal, authenticator.follow?.(principal, new Uint8Array(0)))
  }

  const knownOf = (token: string): KnownSignIn | undefined => {
    const digest = digestOfToken(token)
    const stored = storedOf(digest)
    if (stored === undefined || stored.value.tenantCreatedAtMs !== createdAtMsOf(stored.value.tenant)) return undefined
    const known = knownByDigest.get(digest)
    if (known !== undefined && (known.hasEnded || (known.revision ?? stored.revision) === stored.revision)) return known
    const login = loginOf(token, stored.value)
    // This node may lack the provider, or have another admin token. The sign-in then stays valid on the other nodes.
    if (login?.caller() === undefined) return undefined
    const adopted = { login, revision: stored.revision, hasEnded: false }
    knownByDigest.set(digest, adopted)
    return adopted
  }

  /** Asks the identity provider again. The node that issued the sign-in tells the others of changed groups. */
  const refresh = Effect.fnUntraced(function* (digest: string, { login, revision }: KnownSignIn) {
    if (login.refresh === undefined) return
    yield* login.refresh
    const [stored, external] = [storedOf(digest), login.principal?.()?.external]
    if (revision !== undefined || stored === undefined || external === undefined) return
    if (canonicalText(external) !== canonicalText(stored.value.external))
      fork(Effect.ignore(change([Definitions.put(storedSignIns, digest, { ...stored.value, external }, stored.revision)])))
  })

  const sweep = Effect.gen(function* () {
    for (const [digest, known] of knownByDigest) {
      if (storedOf(digest) === undefined) knownByDigest.delete(digest)
      else if (!metadata.isStale()) {
        const { login, revision } = known
        if (revision === undefined && !known.hasEnded) yield* refresh(digest, known)
        // A later refresh may still restore the role of a user whom the provider knows.
        const isValid = login.refresh === undefined ? login.caller() : login.principal?.()
        known.hasEnded ||= isValid === undefined || Date.now() >= login.endsAtMs
        if (known.hasEnded) yield* Effect.ignore(remove(digest))
      }
    }
  })

  const tokens: ClusterTokens = {
    open: Effect.fnUntraced(function* (login, { countMax = 1000, onEvicted }) {
      if (!isFinalized(metadata.image()) || metadata.isStale()) return undefined
      const [token, principal] = [newSignInToken(), login.principal?.()]
      if (login.principal !== undefined && principal?.user === undefined) return undefined
      const { external, tenant = defaultTenant, user } = principal ?? {}
      const proof = principal === undefined ? proofOfAdminToken(token) : authenticator.proofOf?.(principal)
      const value = { tenant, tenantCreatedAtMs: createdAtMsOf(tenant), user, external, proof, endsAtMs: login.endsAtMs }
      const all = Definitions.list(metadata.image(), storedSignIns, defaultTenant)
      const { expired = [], valid = [] } = Object.groupBy(all, (one) => (one.value.endsAtMs > Date.now() ? "valid" : "expired"))
      const evicted = surplusOf(valid, tenant, countMax)
      const removals = [...evicted, ...expired.slice(0, removalsPerChangeMax)].map(({ name }) =>
        Definitions.remove(storedSignIns, name)
      )
      const digest = digestOfToken(token)
      return yield* change([...removals, Definitions.put(storedSignIns, digest, value)]).pipe(
        Effect.interruptible,
        Effect.timeout(storeMsMax),
        Effect.map(() => {
          knownByDigest.set(digest, { login, revision: undefined, hasEnded: false })
          for (const one of evicted) onEvicted?.(one.value)
          return token
        }),
        Effect.catch((error) => Effect.as(Effect.logWarning("a sign-in is valid on this node alone", error), undefined))
      )
    }),
    refresh: Effect.fnUntraced(function* (token) {
      // The token may have been issued or ended through another node a moment ago.
      if (!metadata.isStale()) yield* Effect.ignore(Effect.timeout(Effect.interruptible(metadata.sync), catchUpMsMax))
      const known = isApiKeyToken(token) ? undefined : knownOf(token)
      if (known?.hasEnded === false) yield* refresh(digestOfToken(token), known)
    }),
    find: (token) => {
      if (isApiKeyToken(token)) return loginOfApiKey(metadata.image(), token)
      const known = knownOf(token)
      if (known === undefined || known.hasEnded) return undefined
      if (known.login.caller() !== undefined) return known.login
      known.hasEnded = true
      fork(Effect.ignore(remove(digestOfToken(token))))
      return undefined
    },
    close: (token) =>
      Effect.suspend(() => {
        const known = knownOf(token)
        if (known === undefined) return Effect.void
        known.hasEnded = true
        return Effect.asVoid(remove(digestOfToken(token)))
      })
  }

  yield* sweep.pipe(repeatEvery(60_000), Effect.interruptible, Effect.forkScoped)
  gate.signIns.cluster = tokens
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      gate.signIns.cluster = undefined
    })
  )
})
