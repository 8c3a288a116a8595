/**
 * Applies the file of `effectmq apply` to a simulated cluster. Each node has the admin API without a listener, because a node passes some
 * requests on to others.
 */
import process from "node:process"
import * as AdminApi from "@effectmq/admin/AdminApi"
import { AdminCaller, administrator } from "@effectmq/admin/AdminCaller"
import { AdminServer, type ApiApp, withErrors } from "@effectmq/admin/AdminServer"
import { bodyOf, requestOf } from "@effectmq/admin/forwarding/forwardedHttp"
import { wholeResponseOf } from "@effectmq/admin/http/Portion"
import { simulatedGate, withInlineInspector } from "@effectmq/registry/SimulatedRegistry"
import { loadAllRoutes } from "@effectmq/schemas/admin/AdminRoutes"
import { ApplyError, adminPortOverHttp } from "@effectmq/schemas/apply/AdminPort"
import type { ClusterFile } from "@effectmq/schemas/apply/ClusterFile"
import { planFile, runPlan } from "@effectmq/schemas/apply/Plan"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { HttpServerRequest } from "effect/http/HttpServerRequest"
import * as Layer from "effect/Layer"
import * as Record from "effect/Record"
import * as SchemaAdmin from "../protocols/SchemaAdmin.js"
import { readApplyFile } from "./readApplyFile.js"

const notServing: ApiApp = Effect.die(new Error("the node has no admin API"))

/** The simulator knows only its own services of a node, so this one has a default. */
class MountedApi extends Context.Reference("@effectmq/server/MountedApi", { defaultValue: () => ({ app: notServing }) }) {}

const withoutListener = Layer.effectContext(
  Effect.map(simulatedGate, (gate) => {
    const mounted = { app: notServing }
    return Context.make(AdminServer, {
      host: "",
      port: 0,
      gate,
      guarded: notServing,
      listen: () => Effect.void,
      mount: (app) => Effect.sync(() => void (mounted.app = app))
    }).pipe(Context.add(MountedApi, mounted))
  })
)

export const adminLayer = AdminApi.withoutHistory.pipe(Layer.provide(SchemaAdmin.layer), Layer.provideMerge(withoutListener))

const admin = adminPortOverHttp(({ body, headers, method, path }) =>
  Effect.gen(function* () {
    const { app } = yield* MountedApi
    const response = yield* withErrors(Effect.flatMap(app, wholeResponseOf)).pipe(
      Effect.provideService(HttpServerRequest, requestOf(method, path, body, { headers, socket: {} })),
      Effect.provideService(AdminCaller, administrator),
      withInlineInspector,
      Effect.scoped
    )
    return { status: response.status, text: Buffer.from(yield* Effect.promise(() => bodyOf(response))).toString() }
  })
)

/** A connector would reach a real system, so it is paused and its messages wait in its topic. */
const withPausedConnectors = ({ tenants }: ClusterFile): ClusterFile => ({
  tenants: Record.map(tenants, (entry) =>
    entry.connectors === undefined
      ? entry
      : { ...entry, connectors: Record.map(entry.connectors, (connector) => ({ ...connector, isPaused: true })) }
  )
})

const refuseThreads = ({ tenants }: ClusterFile) => {
  const rules = Object.values(tenants).flatMap((entry) => Object.entries(entry.rules ?? {}))
  const name = rules.find(([, { sql }]) => /\bjq\s*\(/i.test(sql))?.[0]
  return name === undefined
    ? Effect.void
    : Effect.fail(new ApplyError({ message: `the rule ${name} calls jq, which runs in a thread and cannot be simulated` }))
}

/** Reads the file before a run. The result runs on one broker of the simulated cluster. */
export const prepare = async (given: string | object): Promise<Effect.Effect<void, ApplyError>> => {
  // A run cannot wait for the modules that are loaded on first use.
  await Promise.all([loadAllRoutes(), import("@effectmq/rules/engine/Engine")])
  const file = withPausedConnectors(await Effect.runPromise(Effect.tap(readApplyFile(given), refuseThreads)))
  return Effect.flatMap(planFile(admin, file, { environment: process.env }), (plan) => runPlan(plan))
}
