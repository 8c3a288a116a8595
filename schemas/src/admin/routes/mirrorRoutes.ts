/**
 * The routes of the mirrors of other clusters.
 */
import * as Schema from "effect/Schema"
import { MirrorOptions } from "../../metadata/ClusterMirror.js"
import { Comparison } from "../Comparison.js"
import { LagHistory } from "../LagHistory.js"
import { MirrorView, PromoteMirrorBody, ResumeMirrorBody } from "../Mirrors.js"
import * as Queries from "../Queries.js"
import { administrator, viewer } from "../Route.js"

const query = Queries.TenantQuery

export const mirrorRoutes = {
  "GET /mirrors": viewer("Mirrors of other clusters, with their lag", { query, answer: Schema.Array(MirrorView) }),
  "GET /mirrors/:name": viewer("One mirror, without its secrets", { query, answer: MirrorView }),
  "GET /mirrors/:name/history": viewer("Its lag in the last half hour", { query, answer: LagHistory }),
  "PUT /mirrors/:name": administrator("Creates a mirror, or replaces its options", {
    scope: "cluster",
    query,
    body: MirrorOptions,
    answer: MirrorView
  }),
  "POST /mirrors/:name/compare": administrator("The fields that a PUT of this body would change; changes nothing", {
    scope: "cluster",
    query,
    body: MirrorOptions,
    answer: Comparison
  }),
  "POST /mirrors/:name/promote": administrator("Makes its topics writable, if the source is quiet and fully copied", {
    query,
    body: PromoteMirrorBody,
    answer: MirrorView
  }),
  "POST /mirrors/:name/failover": administrator("Makes its topics writable without the source", { query, answer: MirrorView }),
  "POST /mirrors/:name/resume": administrator("Continues after a restore, or with a topic whose history could not be checked", {
    query,
    body: ResumeMirrorBody,
    answer: MirrorView
  }),
  "DELETE /mirrors/:name": administrator("Deletes a mirror; its topics stay, and become writable", {
    query: Queries.ConsentQuery
  })
}
