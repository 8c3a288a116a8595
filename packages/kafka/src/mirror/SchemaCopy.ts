/**
 * Gives the registry's copier the source's registry, with the mirror's login and rights. That is the registry at the mirror's URL, or else
 * the one of an EffectMQ source. The background rounds and a promotion share what has been compared.
 */
import * as Definitions from "@effectmq/metadata/Definitions"
import type { MirrorOptions } from "@effectmq/schemas/metadata/ClusterMirror"
import { schemaCounter } from "@effectmq/schemas/metadata/Registry"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { type MirrorContext, resolveSecret } from "./MirrorContext.js"
import { messageOf } from "./MirrorHost.js"
import { askSite, SiteRegistry } from "./site/askSite.js"
import { basicLogin, requestJson } from "../client/http.js"
import { PacedReads } from "./source/PacedReads.js"
import type { Findings } from "./syncTopics.js"

/** A registry that has not changed is compared again after this time, because rights and local subjects may have changed. */
const unchangedMsMax = 30_000

const differing = (texts: ReadonlyArray<string>): Findings => ({
  problems: [],
  warnings: [],
  differences: texts.map((text) => ({ area: "schemas", text }))
})

/** Keeps the tenant's registry from giving out the ids up to the result of `lastIdOf`. */
export const reserveSchemaIds = ({ host, identity: { tenant } }: MirrorContext, lastIdOf: (current: number) => number) =>
  host.run(
    Definitions.update(tenant, (image) => {
      const { revision = 0, value = 0 } = Definitions.get(image, schemaCounter, tenant, "last") ?? {}
      const steps = lastIdOf(value) > value ? [Definitions.put(schemaCounter, "last", lastIdOf(value), revision)] : []
      return Effect.succeed({ steps, result: undefined })
    })
  )

/** An import chooses ids, which is more than the right to register a schema allows. */
const mayImport = (context: MirrorContext, target: string): boolean =>
  context.refusalTo("import schemas", (permissions) => permissions.operation?.("alter", target) === true) === undefined

export class SchemaCopy {
  private readonly compared = new Set<string>()
  private readonly reads = new PacedReads()
  private last: { readonly revision: number; readonly atMs: number; readonly findings: Findings } | undefined

  /** Only the round of a promotion has a deadline. */
  round(context: MirrorContext, deadlineMs = Number.POSITIVE_INFINITY): Promise<Findings> {
    const isUrgent = Number.isFinite(deadlineMs)
    const { schemaRegistry } = context.options
    return schemaRegistry === undefined ? this.fromSite(context, isUrgent) : this.fromUrl(context, schemaRegistry, deadlineMs)
  }

  private async fromUrl(
    context: MirrorContext,
    { password, url, username }: NonNullable<MirrorOptions["schemaRegistry"]>,
    deadlineMs: number
  ): Promise<Findings> {
    const isUrgent = Number.isFinite(deadlineMs)
    const secret = password && (await resolveSecret(context.host, password))
    const authorization = secret && (username === undefined ? `Bearer ${secret}` : basicLogin(username, secret))
    const get = (path: string) =>
      this.reads.run(() => requestJson(url.replace(/\/+$/, "") + path, authorization), {
        isUrgent,
        isWanted: () => context.isCopying && performance.now() < deadlineMs
      })
    const problems = await this.copy(context, get, isUrgent).catch((error) => [`schemas: ${messageOf(error)}`])
    const isLate = problems.length > 0 && performance.now() >= deadlineMs
    return {
      problems: isLate ? ["the schema registry was not read in time: try again with a longer --timeout"] : problems,
      warnings: []
    }
  }

  /** The operator has not asked for these schemas, so a subject that cannot be copied does not prevent a promotion. */
  private async fromSite(context: MirrorContext, isUrgent: boolean): Promise<Findings> {
    const registry = await askSite(context, "/registry", SiteRegistry)
    if (registry === undefined)
      return differing(["no schemas are copied: if the applications use a registry, add --schema-registry"])
    const { lastId, revision, subjectCount } = registry
    const { siteSchemas } = context.definitionIn()?.value ?? {}
    if (siteSchemas === undefined)
      return differing(
        subjectCount === 0
          ? []
          : [`the source's ${subjectCount} subjects are not copied: run mirror create --replace without --no-schemas`]
      )
    if (!isUrgent && this.last?.revision === revision && performance.now() - this.last.atMs < unchangedMsMax)
      return this.last.findings
    if (siteSchemas === "wanted")
      await context.changeMirror((mirror) => mirror.siteSchemas && { ...mirror, siteSchemas: "followed" })
    if (lastId > 0 && mayImport(context, "$schemas")) await reserveSchemaIds(context, () => lastId)
    let hiddenCount = 0
    const get = async (path: string) => {
      const json = await askSite(context, `/registry${path}`, Schema.Unknown)
      // This must not count as a missing version, which would be deleted here.
      if (json === undefined || (json === null && path.endsWith("/versions"))) throw new Error("the source no longer shows it")
      if (path.startsWith("/subjects?") && Array.isArray(json)) hiddenCount = subjectCount - json.length
      return json ?? undefined
    }
    const failures = subjectCount === 0 ? [] : await this.copy(context, get, false)
    const hidden = hiddenCount > 0 ? [`the mirror's login may not read ${hiddenCount} of the source's subjects`] : []
    this.last = { revision, atMs: performance.now(), findings: differing([...hidden, ...failures]) }
    return this.last.findings
  }

  private copy(context: MirrorContext, get: (path: string) => Promise<unknown>, isUrgent: boolean) {
    const { host, identity } = context
    const mayWrite = (subject: string) => mayImport(context, `$schemas/${subject}`)
    return host.run(host.copySchemas({ tenant: identity.tenant, get, mayWrite, compared: this.compared, isUrgent }))
  }
}
