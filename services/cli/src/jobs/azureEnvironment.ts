/**
 * The container of a connector, with the account and the credentials from the variables that Azure's own command reads.
 */
import process from "node:process"
import * as Effect from "effect/Effect"
import { usage } from "../CliFailure.js"

interface AzureOptions {
  readonly endpoint: string | undefined
  readonly region: string | undefined
  readonly usesNodeIdentity: boolean
}

export const azureTargetOf = (target: string, { endpoint: given, region, usesNodeIdentity }: AzureOptions) =>
  Effect.gen(function* () {
    const { AZURE_STORAGE_ACCOUNT: account, AZURE_STORAGE_KEY: accountKey, AZURE_STORAGE_SAS_TOKEN: sasToken } = process.env
    const [, container, prefix] = /^az:\/\/([^/]+)\/?(.*)$/.exec(target) ?? []
    const endpoint = given ?? (account && `https://${account}.blob.core.windows.net`)
    if (container === undefined) return yield* usage("a target in Azure is written as az://container/prefix")
    if (region !== undefined) return yield* usage("--region needs a target in S3")
    if (!endpoint) return yield* usage("a target in Azure needs --endpoint or AZURE_STORAGE_ACCOUNT")
    if (usesNodeIdentity) return { endpoint, container, prefix, usesNodeIdentity }
    if (accountKey) return { endpoint, container, prefix, accountKey }
    if (sasToken) return { endpoint, container, prefix, sasToken }
    return yield* usage(
      "a target in Azure needs credentials: set AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN, or use --node-identity"
    )
  })
