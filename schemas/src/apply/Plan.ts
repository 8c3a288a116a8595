/**
 * Makes a cluster match a file: `planFile` reads the cluster and lists the steps, and `runPlan` takes them.
 *
 * A run is not a transaction. It stops at the first refusal, and the next run continues from there.
 */
import * as Effect from "effect/Effect"
import { consentAdvice, consentRequired } from "../admin/AdminError.js"
import { defaultTenant } from "../Ids.js"
import { type AdminPort, ApplyError, about, unlessMissing } from "./AdminPort.js"
import { type ClusterFile, decodeClusterFile } from "./ClusterFile.js"
import { checkName, type PlanScope, type Step } from "./Kind.js"
import { kindsInOrder } from "./kinds/kindsInOrder.js"
import { planTenantSettings } from "./kinds/tenantSettings.js"

export interface PlanOptions {
  /** Removes the objects that the file does not have from the tenants that it names. */
  readonly prune?: boolean
  /** Removes the tenants that the file does not name, except `default`, with all their objects. */
  readonly pruneTenants?: boolean
  /** The variables to which passwords refer as `${env:NAME}`. */
  readonly environment?: PlanScope["environment"]
}

export interface Plan {
  readonly steps: ReadonlyArray<Step>
  /** The removals that were not asked for, in the sections that the file has. */
  readonly kept: ReadonlyArray<Step>
}

const isRemoval = ({ action }: Step): boolean => action === "remove"

const isPruning = (step: Step): boolean => isRemoval(step) && step.completesChange !== true

const withTurn = (steps: ReadonlyArray<Step>, turn: Step["turn"]) => steps.filter((step) => step.turn === turn)

/** The steps of each kind of object. A broker without AMQP, a registry or rules has no routes for them, and nothing to remove. */
const planKinds = (scope: PlanScope) =>
  Effect.forEach(kindsInOrder, ({ plan, section }) => {
    if (scope.entry[section] !== undefined) return plan(scope)
    return scope.prune ? Effect.map(unlessMissing(plan(scope)), (steps) => steps ?? []) : Effect.succeed([])
  })

export const planFile = Effect.fnUntraced(function* (admin: AdminPort, file: ClusterFile, options: PlanOptions = {}) {
  const { environment = {}, prune = false, pruneTenants = false } = options
  const tenantsByName = new Map((yield* admin("GET /tenants", {})).map((tenant) => [tenant.name, tenant]))
  const [changes, removals, kept]: Array<Array<ReadonlyArray<Step>>> = [[], [], []]
  for (const [tenant, entry] of Object.entries(file.tenants)) {
    const present = tenantsByName.get(tenant)
    const scope = { admin, query: { tenant }, entry, environment, prune, isNew: present === undefined }
    const ofKinds = yield* Effect.andThen(checkName(tenant), planKinds(scope)).pipe(about(`tenant ${tenant}`))
    const ofTenant = planTenantSettings(scope, entry, present)
    const writes = [ofTenant, ...ofKinds].flat().filter((step) => !isRemoval(step))
    const deletions = [...ofKinds.toReversed(), ofTenant].flat().filter((step) => isRemoval(step) && (prune || !isPruning(step)))
    changes.push(withTurn([...writes, ...deletions], "first"), withTurn(writes, undefined))
    removals.push(withTurn(deletions, undefined), withTurn([...deletions, ...writes], "last"))
    if (!prune) kept.push(ofKinds.flat().filter(isPruning))
  }
  for (const tenant of pruneTenants ? tenantsByName.keys() : []) {
    if (tenant === defaultTenant || Object.hasOwn(file.tenants, tenant)) continue
    const params = { name: tenant }
    const { loss } = yield* admin("GET /tenants/:name/contents", { params }).pipe(about(`tenant ${tenant}`))
    // `runPlan` has asked for consent to the step's loss before it runs any step.
    const run = () => admin("DELETE /tenants/:name", { params, query: { loss: "accept" } })
    removals.push([{ action: "remove", tenant, kind: "tenant", name: tenant, details: "with all that it has", loss, run }])
  }
  const plan: Plan = { steps: [...changes, ...removals].flat(), kept: kept.flat() }
  return plan
})

/** One line of the preview. */
export const stepText = ({ action, details, kind, name, tenant }: Step): string =>
  `${tenant}: ${action} ${kind} ${name}${details === undefined ? "" : ` (${details})`}`

const lossOf = (steps: ReadonlyArray<Step>): string | undefined => {
  const countsByKind = [...Map.groupBy(steps.filter(isPruning), ({ kind }) => kind)].map(
    ([kind, all]) => `${kind}: ${all.length}`
  )
  const ofRemovals = countsByKind.length === 0 ? [] : [`This removes objects with all their data (${countsByKind.join(", ")}).`]
  const sentences = [...steps.flatMap(({ loss }) => loss ?? []), ...ofRemovals]
  return sentences.length === 0 ? undefined : sentences.join("\n")
}

/** Succeeds if the user accepts the loss that the text describes. */
export type AskConsent = (loss: string) => Effect.Effect<void, ApplyError>

const refuseLoss: AskConsent = (message) => Effect.fail(new ApplyError({ message, error: consentRequired }))

/** Consent is asked before the first step for the losses that the plan shows, and again for each loss that only the broker knows of. */
export const runPlan = Effect.fnUntraced(function* ({ steps }: Plan, askConsent: AskConsent = refuseLoss) {
  const loss = lossOf(steps)
  if (loss !== undefined) yield* askConsent(loss)
  for (const [count, step] of steps.entries()) {
    const { action, kind, name, tenant } = step
    yield* step.run({}).pipe(
      Effect.catch((failure) =>
        failure.error === consentRequired
          ? Effect.andThen(askConsent(failure.message.replace(consentAdvice, "")), step.run({ loss: "accept" }))
          : Effect.fail(failure)
      ),
      // An earlier removal may have taken the object with it, as that of a user takes its ACL rules.
      (run) => (isRemoval(step) ? unlessMissing(run) : run),
      about(`stopped after ${count} of ${steps.length} changes, at "${action} ${kind} ${name}" in tenant ${tenant}`)
    )
  }
})

/** Validates, plans and runs the parsed YAML or JSON of a file, without a preview. */
export const applyDocument = (
  admin: AdminPort,
  document: unknown,
  options: PlanOptions & { readonly askConsent?: AskConsent } = {}
): Effect.Effect<Plan, ApplyError> =>
  decodeClusterFile(document).pipe(
    Effect.flatMap((file) => planFile(admin, file, options)),
    Effect.tap((plan) => runPlan(plan, options.askConsent))
  )
