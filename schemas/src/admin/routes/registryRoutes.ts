/**
 * The routes of the schema registry.
 */
import * as Schema from "effect/Schema"
import { SchemaBinding, SubjectConfig } from "../../metadata/Registry.js"
import * as Queries from "../Queries.js"
import * as Registry from "../Registry.js"
import { operator, viewer } from "../Route.js"

const query = Queries.TenantQuery

const DeleteQuery = Schema.Struct({
  ...Queries.ConsentQuery.fields,
  permanent: Schema.optional(Schema.Literals(["true", "false"]))
})

export const registryRoutes = {
  "GET /schemas": viewer("The subjects of the schema registry", { query: Queries.NamesQuery, answer: Registry.SubjectList }),
  "GET /schemas/:subject": viewer("One subject", { query, answer: Registry.SubjectSummary }),
  "GET /schemas/:subject/versions/:version": viewer("One version, or `latest`", {
    query,
    answer: Registry.SchemaVersion
  }),
  "POST /schemas/:subject/versions": operator("Registers a schema", {
    query,
    body: Registry.SchemaBody,
    answer: Registry.SchemaVersion
  }),
  "POST /schemas/:subject/find": viewer("The version that has this schema, however it is written; changes nothing", {
    query,
    body: Registry.SchemaBody,
    answer: Registry.SchemaVersion
  }),
  "POST /schemas/:subject/check": viewer("Whether a schema could be the next version; changes nothing", {
    query,
    body: Registry.SchemaBody,
    answer: Registry.SchemaProblems
  }),
  "DELETE /schemas/:subject": operator("Soft-deletes a subject, or deletes a soft-deleted one", { query: DeleteQuery }),
  "DELETE /schemas/:subject/versions/:version": operator("The same for one version", { query: DeleteQuery }),
  "PATCH /schema-config": operator("Sets the compatibility or the mode of a subject or a tenant", {
    query,
    body: Registry.SchemaConfigBody,
    answer: SubjectConfig
  }),
  "GET /schema-bindings": viewer("Where a subject is enforced", { query, answer: Registry.SchemaBindingList }),
  "PUT /schema-bindings/:target/:name": operator("Binds a subject to a topic, filter or exchange", {
    query,
    body: Registry.PutSchemaBindingBody,
    answer: SchemaBinding
  }),
  "DELETE /schema-bindings/:target/:name": operator("Unbinds it", { query }),
  "GET /schema-checks": viewer("What each node has counted for each binding", {
    query,
    answer: Registry.SchemaCheckCounts
  })
}
