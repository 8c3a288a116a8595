/**
 * What `apply` and `export` need to know of one kind of object, and the comparison that most kinds share.
 */
import * as Effect from "effect/Effect"
import { canonicalText, differingFields } from "../admin/Comparison.js"
import type { Consent } from "../admin/Queries.js"
import { type AdminPort, ApplyError, about } from "./AdminPort.js"
import type { TenantEntry } from "./ClusterFile.js"

export interface Step {
  readonly action: "create" | "change" | "remove"
  readonly tenant: string
  /** Such as `topic`. */
  readonly kind: string
  readonly name: string
  /** What changes, without secrets. */
  readonly details?: string | undefined
  /** A sentence about the stored data that a change deletes. */
  readonly loss?: string | undefined
  /** A removal that belongs to a change. It needs neither `prune` nor consent. */
  readonly completesChange?: boolean
  /** The step comes before, or after, all ordinary changes and removals of its tenant. */
  readonly turn?: "first" | "last" | undefined
  readonly run: (consent: Consent) => Effect.Effect<unknown, ApplyError>
}

export interface TenantScope {
  readonly admin: AdminPort
  /** Selects the tenant in a call. */
  readonly query: { readonly tenant: string }
}

export interface PlanScope extends TenantScope {
  readonly entry: TenantEntry
  /** The tenant does not exist yet, so none of its objects can be read. */
  readonly isNew: boolean
  /** Whether the objects that the entry does not have will be removed. */
  readonly prune: boolean
  /** The variables to which passwords may refer. */
  readonly environment: Readonly<Record<string, string | undefined>>
}

export interface Kind {
  /** The part of a tenant's entry that has these objects. */
  readonly section: keyof TenantEntry
  /** Reads the objects in the form of the file. */
  readonly export: (scope: TenantScope) => Effect.Effect<TenantEntry, ApplyError>
  /** Changes nothing. The steps include the removal of each object that the entry does not have. */
  readonly plan: (scope: PlanScope) => Effect.Effect<ReadonlyArray<Step>, ApplyError>
}

export type Work = Pick<Step, "details" | "loss" | "turn" | "run">

/** A plan, or the reason why there can be none. */
type Planned<A> = A | Effect.Effect<A, ApplyError>

interface Objects<Wanted, Present> {
  readonly kind: string
  readonly wanted: Iterable<readonly [name: string, Wanted]>
  readonly stored: Effect.Effect<Iterable<readonly [name: string, Present]>, ApplyError>
  readonly create: (name: string, wanted: Wanted) => Planned<Work>
  /** Gives undefined if the object is as the file wants it. */
  readonly change: (name: string, wanted: Wanted, present: Present) => Planned<Work | undefined>
  /** Gives undefined for an object that belongs to a client or to another object, and is therefore not the file's to remove. */
  readonly remove: (name: string, present: Present) => Step["run"] | undefined
  readonly turnOfRemoval?: (present: Present) => Step["turn"]
}

/** Comparing a password takes the broker as long as a login. */
const comparedAtOnceMax = 4

export const planObjects = Effect.fnUntraced(function* <Wanted, Present>(scope: PlanScope, objects: Objects<Wanted, Present>) {
  const { kind } = objects
  const { tenant } = scope.query
  const wantedByName = new Map<string, Wanted>()
  for (const [name, wanted] of objects.wanted) {
    if (wantedByName.has(name)) return yield* new ApplyError({ message: `the file has the ${kind} ${name} twice` })
    wantedByName.set(name, wanted)
  }
  const presentByName = new Map(scope.isNew ? [] : yield* objects.stored)
  const stepsOf = ([name, wanted]: readonly [string, Wanted]) =>
    Effect.gen(function* () {
      yield* checkName(name)
      const present = presentByName.get(name)
      const planned = present === undefined ? objects.create(name, wanted) : objects.change(name, wanted, present)
      const work = Effect.isEffect(planned) ? yield* planned : planned
      const steps: Array<Step> = work
        ? [{ action: present === undefined ? "create" : "change", tenant, kind, name, ...work }]
        : []
      return steps
    }).pipe(about(`${kind} ${name}`))
  const steps = (yield* Effect.forEach(wantedByName, stepsOf, { concurrency: comparedAtOnceMax })).flat()
  for (const [name, present] of presentByName) {
    const run = wantedByName.has(name) ? undefined : objects.remove(name, present)
    if (run !== undefined) steps.push({ action: "remove", tenant, kind, name, turn: objects.turnOfRemoval?.(present), run })
  }
  return steps
})

/** A URL resolves these names even if they are encoded, so a request would reach another route. */
export const checkName = (name: string) =>
  ["", ".", ".."].includes(name) ? Effect.fail(new ApplyError({ message: 'a name must not be empty, "." or ".."' })) : Effect.void

export const named = <A extends { readonly name: string }>(objects: ReadonlyArray<A>) =>
  objects.map((one) => [one.name, one] as const)

/** Such as `partitions: 1 -> 3`. It is undefined if nothing differs. The objects must have no secrets. */
export const differenceText = (present: object, wanted: object): string | undefined => {
  const shown = (object: object, name: string) => canonicalText(Reflect.get(object, name)).replace(/^null$/, "none")
  const texts = differingFields(present, wanted).map((name) => `${name}: ${shown(present, name)} -> ${shown(wanted, name)}`)
  return texts.length === 0 ? undefined : texts.join(", ")
}

/** The work that replaces an object without secrets, if it differs. */
export const ifDifferent = (present: object, wanted: object, run: Step["run"]): Work | undefined => {
  const details = differenceText(present, wanted)
  return details === undefined ? undefined : { details, run }
}
