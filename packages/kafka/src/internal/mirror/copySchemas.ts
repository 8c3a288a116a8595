/**
 * Gives the registry's copier the source's registry, with the mirror's login and rights.
 */
import type { MirrorOptions } from "@effectmq/schemas/metadata/ClusterMirror"
import { type MirrorContext, resolveSecret } from "./MirrorContext.js"
import { basicLogin, requestJson } from "./source/http.js"
import type { Findings } from "./syncTopics.js"

export const copySchemas = async (
  context: MirrorContext,
  { password, url, username }: NonNullable<MirrorOptions["schemaRegistry"]>,
  compared: Set<string>
): Promise<Findings> => {
  const { host, identity } = context
  const secret = password && (await resolveSecret(host, password))
  const authorization = secret && (username === undefined ? `Bearer ${secret}` : basicLogin(username, secret))
  const get = (path: string) =>
    context.isCopying
      ? requestJson(url.replace(/\/+$/, "") + path, authorization)
      : Promise.reject(new Error("the mirror has stopped"))
  // An import chooses ids, which is more than the right to register a schema allows.
  const mayWrite = (subject: string) =>
    context.refusalTo("import schemas", (permissions) => permissions.operation?.("alter", `$schemas/${subject}`) === true) ===
    undefined
  return { problems: await host.run(host.copySchemas({ tenant: identity.tenant, get, mayWrite, compared })), warnings: [] }
}
