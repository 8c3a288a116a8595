/**
 * The credentials for Azure Blob Storage, and the node's own ones. The engine, the tier, backups and connectors all find those here.
 */
import { readVariable } from "@effectmq/runtime/readVariable"
import { isPrivateUrl } from "@effectmq/schemas/limits/isPrivateUrl"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"

export type AzureCredentials =
  | { readonly source: "key"; readonly accountKey: string }
  | { readonly source: "sas"; readonly sasToken: string }
  | WorkloadIdentity

/** Microsoft Entra ID exchanges the token of a Kubernetes service account for an access token. */
export interface WorkloadIdentity {
  readonly source: "workload-identity"
  readonly authorityUrl: string
  readonly tenantId: string
  readonly clientId: string
  /** The file is read again for each renewal. */
  readonly tokenPath: string
}

/** Returns why the endpoint cannot be used with these credentials. The text repeats no secret. */
export const azureProblem = (endpoint: string, credentials: AzureCredentials | undefined): string | undefined => {
  if (!URL.canParse(endpoint) || !/^https?:\/\/[^@?#]+$/.test(endpoint))
    return "the endpoint must be a URL such as https://ACCOUNT.blob.core.windows.net, without a login or a query"
  if (credentials?.source === "key")
    return /^[A-Za-z0-9+/]+={0,2}$/.test(credentials.accountKey) ? undefined : "the account key must be in base64"
  if (credentials !== undefined && !isPrivateUrl(endpoint)) return "a token needs an endpoint with https, or on loopback"
  if (credentials?.source === "sas")
    return /^[!-~]+$/.test(credentials.sasToken) && new URLSearchParams(credentials.sasToken).has("sig")
      ? undefined
      : "the SAS token must be a query with the parameter sig"
  return credentials === undefined || isPrivateUrl(credentials.authorityUrl)
    ? undefined
    : "AZURE_AUTHORITY_HOST must use https, or be a loopback address"
}

/** Returns undefined if there is neither a key nor a token. */
export const ownAzureCredentials = ({
  accountKey,
  sasToken
}: {
  readonly accountKey?: string | undefined
  readonly sasToken?: string | undefined
}): AzureCredentials | undefined => {
  if (accountKey !== undefined) return { source: "key", accountKey }
  return sasToken === undefined ? undefined : { source: "sas", sasToken }
}

const required = (name: string) => Effect.flatMap(readVariable(name), (value) => Effect.fromNullishOr(value || undefined))

/** The webhook of Azure's workload identity sets all four variables. */
const workloadIdentity = Effect.all({
  authorityUrl: required("AZURE_AUTHORITY_HOST"),
  tenantId: required("AZURE_TENANT_ID"),
  clientId: required("AZURE_CLIENT_ID"),
  tokenPath: required("AZURE_FEDERATED_TOKEN_FILE")
})

/** A key or a SAS token in the settings, or else a workload identity from the `ConfigProvider`. Fails with an explanation. */
export const nodeAzureCredentials = (settings: Settings): Effect.Effect<AzureCredentials, string> => {
  const own = ownAzureCredentials({
    accountKey: settings["storage.azure.accountKey"],
    sasToken: settings["storage.azure.sasToken"]
  })
  if (own !== undefined) return Effect.succeed(own)
  return Effect.mapBoth(workloadIdentity, {
    onSuccess: (identity) => ({ source: "workload-identity", ...identity }),
    onFailure: () =>
      "this node has no Azure identity: give it a workload identity, or set storage.azure.accountKey or storage.azure.sasToken"
  })
}
