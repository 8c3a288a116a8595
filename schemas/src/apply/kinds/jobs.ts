/**
 * SQL rules and connectors. An existing one keeps its position, so `start` is sent only for a new one. It also stays paused or running
 * unless the file has `isPaused`.
 */
import * as Effect from "effect/Effect"
import { canonicalText, differingFields } from "../../admin/Comparison.js"
import type { PutRuleBody, RuleView } from "../../admin/Rules.js"
import { type ConnectorOptions, maskedSecret } from "../../metadata/Connector.js"
import { ApplyError, unlessMissing } from "../AdminPort.js"
import { ifDifferent, type Kind, named, planObjects, type TenantScope } from "../Kind.js"

type Job = Pick<PutRuleBody, "isPaused" | "start">

/** The job as it is compared, and as it replaces one that is paused or running. */
const settled = <A extends Job>(job: A, present: Job): A => ({
  ...job,
  start: undefined,
  isPaused: job.isPaused ?? present.isPaused ?? false
})

/** An operator may pause a job after it was read, so the broker is asked to keep the state that it has. */
const preferenceOf = ({ isPaused }: Job) => (isPaused === undefined ? "keep-paused" : undefined)

/** A file that says `isPaused: false` would resume the job at every run. */
const exported = <A extends Job>(job: A): A => ({ ...job, isPaused: job.isPaused || undefined })

const definitionOf = ({ name: _name, status: _status, ...rule }: RuleView): PutRuleBody => rule

export const rules: Kind = {
  section: "rules",
  export: ({ admin, query }) =>
    Effect.map(admin("GET /rules", { query }), (all) => ({
      rules: Object.fromEntries(all.map((view) => [view.name, exported(definitionOf(view))]))
    })),
  plan: (scope) => {
    const { admin, entry, query } = scope
    const stored = Effect.map(admin("GET /rules", { query }), named)
    return planObjects(scope, {
      kind: "rule",
      wanted: Object.entries(entry.rules ?? {}),
      stored,
      create: (name, body) => ({ run: () => admin("PUT /rules/:name", { params: { name }, query, body }) }),
      change: (name, wanted, present) => {
        const body = settled(wanted, present)
        return ifDifferent(settled(definitionOf(present), present), body, () =>
          admin("PUT /rules/:name", { params: { name }, query, body, prefer: preferenceOf(wanted) })
        )
      },
      remove: (name) => () => admin("DELETE /rules/:name", { params: { name }, query })
    })
  }
}

const isMasked = (options: ConnectorOptions): boolean => canonicalText(options).includes(maskedSecret)

const refuseMasked = (occasion: string) =>
  Effect.fail(
    new ApplyError({
      message: `${occasion}, so it needs its secrets: replace each ${maskedSecret} with the secret, or with a reference such as \${env:NAME}`
    })
  )

/** A file with masked secrets, as `export` writes it, matches the connector that is shown in the same way. */
const differencesOf = ({ admin, query }: TenantScope, name: string, body: ConnectorOptions, shown: ConnectorOptions) =>
  isMasked(body) || !isMasked(shown)
    ? Effect.succeed(differingFields(shown, body))
    : Effect.map(
        // A node of the previous release cannot compare secrets, so the connector is replaced.
        unlessMissing(admin("POST /connectors/:name/compare", { params: { name }, query, body })),
        (comparison) => comparison?.differences ?? ["secrets"]
      )

export const connectors: Kind = {
  section: "connectors",
  export: ({ admin, query }) =>
    Effect.map(admin("GET /connectors", { query }), (all) => ({
      connectors: Object.fromEntries(all.map(({ name, options }) => [name, exported(options)]))
    })),
  plan: (scope) => {
    const { admin, entry, query } = scope
    const stored = Effect.map(admin("GET /connectors", { query }), named)
    return planObjects(scope, {
      kind: "connector",
      wanted: Object.entries(entry.connectors ?? {}),
      stored,
      create: (name, body) =>
        isMasked(body)
          ? refuseMasked("it is new")
          : { run: () => admin("PUT /connectors/:name", { params: { name }, query, body }) },
      change: Effect.fnUntraced(function* (name, wanted, { options }) {
        const body = settled(wanted, options)
        const details = (yield* differencesOf(scope, name, body, settled(options, options))).join(", ")
        if (details === "") return undefined
        if (details === "isPaused") {
          const route = body.isPaused ? "POST /connectors/:name/pause" : "POST /connectors/:name/resume"
          return { details, run: () => admin(route, { params: { name }, query }) }
        }
        if (isMasked(body)) return yield* refuseMasked(`it changes (${details})`)
        const prefer = preferenceOf(wanted)
        return { details, run: () => admin("PUT /connectors/:name", { params: { name }, query, body, prefer }) }
      }),
      remove: (name) => (consent) => admin("DELETE /connectors/:name", { params: { name }, query: { ...query, ...consent } })
    })
  }
}
