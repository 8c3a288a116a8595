/**
 * The tokens of API keys. A token holds a random secret and the key's tenant and name, so a node finds the key with one look-up.
 */
import { randomBytes } from "node:crypto"
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { apiKeys, userOfApiKey } from "@effectmq/schemas/metadata/ApiKey"
import { apiKeyPrefix, digestOfToken, type SignedIn } from "./SignIns.js"

const secretBytes = 32

export const newApiKeyToken = (tenant: string, name: string): string =>
  apiKeyPrefix + Buffer.concat([randomBytes(secretBytes), Buffer.from(`${tenant}:${name}`)]).toString("base64url")

export const loginOfApiKey = (image: Image, token: string): SignedIn | undefined => {
  const [tenant = "", name = ""] = Buffer.from(token.slice(apiKeyPrefix.length), "base64url")
    .toString("latin1", secretBytes)
    .split(":")
  const key = Definitions.get(image, apiKeys, tenant, name)?.value
  if (key?.digest !== digestOfToken(token)) return undefined
  const caller = { role: key.role, user: userOfApiKey(name), ...(tenant !== defaultTenant && { tenant }) }
  return { caller: () => caller, endsAtMs: key.expiresAtMs }
}
