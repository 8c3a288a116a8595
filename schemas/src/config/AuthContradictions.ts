/**
 * Settings of identity providers that do not fit together.
 */
import { isPrivateUrl } from "../limits/isPrivateUrl.js"
import { keys } from "./Keys.js"
import type { KeyName, Resolved, Settings } from "./Resolved.js"

/** The authenticators that these settings turn on. */
export const configuredAuthenticators = (settings: Settings): ReadonlyArray<string> => [
  ...(settings["auth.token.issuer"] === undefined ? [] : ["token"]),
  "users",
  ...(settings["auth.ldap.urls"].length === 0 ? [] : ["ldap"]),
  ...(settings["auth.http.userUrl"] === undefined ? [] : ["http"])
]

const isJsonObject = (text: string): boolean => {
  try {
    return text.trimStart().startsWith("{") && typeof JSON.parse(text) === "object"
  } catch {
    return false
  }
}

const needs: ReadonlyArray<readonly [KeyName, KeyName]> = [
  ["auth.token.issuer", "auth.token.audience"],
  ["auth.token.introspection.clientId", "auth.token.introspection.clientSecret"],
  ["auth.token.introspection.clientSecret", "auth.token.introspection.clientId"],
  ["auth.token.introspection.url", "auth.token.introspection.clientId"],
  ["auth.token.dashboard.clientSecret", "auth.token.dashboard.clientId"],
  ["auth.ldap.urls", "auth.ldap.userBase"],
  ["auth.ldap.bindDn", "auth.ldap.bindPassword"],
  ["auth.ldap.bindPassword", "auth.ldap.bindDn"],
  ["auth.http.topicBody", "auth.http.topicUrl"]
]

export const authContradictions = ({ settings }: Resolved, refuse: (key: KeyName, expected: string) => void): void => {
  const isSet = (key: KeyName) => settings[key] !== undefined && String(settings[key]) !== ""
  for (const [key, other] of needs) if (isSet(key) && !isSet(other)) refuse(key, `${other} to be set as well`)
  const isChanged = (key: KeyName) => isSet(key) && String(settings[key]) !== String(keys[key].fallback)
  const given = (Object.keys(settings) as Array<KeyName>).filter((key) => key.startsWith("auth.") && isChanged(key))
  for (const [prefix, main] of [
    ["auth.token.", "auth.token.issuer"],
    ["auth.ldap.", "auth.ldap.urls"],
    ["auth.http.", "auth.http.userUrl"]
  ] as const) {
    const first = given.find((key) => key.startsWith(prefix))
    if (first !== undefined && !isSet(main)) refuse(first, `${main} to be set as well`)
  }

  const hasOwnKeys = isSet("auth.token.jwksUrl") || isSet("auth.token.jwksFile")
  const discovers =
    !hasOwnKeys ||
    isSet("auth.token.dashboard.clientId") ||
    (isSet("auth.token.introspection.clientId") && !isSet("auth.token.introspection.url"))
  for (const key of ["auth.token.issuer", "auth.token.jwksUrl", "auth.token.introspection.url"] as const) {
    const url = settings[key]
    if (url === undefined || isPrivateUrl(url) || (key === "auth.token.issuer" && !discovers)) continue
    refuse(key, "an https address, or an http address on this machine")
  }
  if (isSet("auth.token.jwksUrl") && isSet("auth.token.jwksFile"))
    refuse("auth.token.jwksFile", "this or auth.token.jwksUrl, not both")
  // The dashboard's ID tokens would pass as access tokens.
  if (settings["auth.token.audience"].some((audience) => audience === settings["auth.token.dashboard.clientId"]))
    refuse("auth.token.dashboard.clientId", "a client id that is not in auth.token.audience")
  if (!settings["auth.token.dashboard.scope"].split(" ").includes("openid"))
    refuse("auth.token.dashboard.scope", "openid among the scopes")
  if (settings["auth.ldap.urls"].some((url) => !/^ldaps?:\/\/[^/@\s]+\/?$/.test(url) || !URL.canParse(url))) {
    refuse("auth.ldap.urls", "addresses such as ldaps://ldap.example.com")
  }

  const isForRabbit = settings["auth.http.format"] === "rabbitmq"
  const foreign: ReadonlyArray<KeyName> = isForRabbit
    ? ["auth.http.userBody", "auth.http.topicBody"]
    : ["auth.http.vhostUrl", "auth.http.resourceUrl"]
  for (const key of foreign) if (isSet(key)) refuse(key, `auth.http.format to be ${isForRabbit ? "emqx" : "rabbitmq"}`)
  if (!settings["auth.http.exempt"].every((name) => ["users", "token", "ldap"].includes(name)))
    refuse("auth.http.exempt", "some of users, token and ldap")
  if (isSet("auth.http.vhostUrl") && isChanged("auth.http.tenant"))
    refuse("auth.http.tenant", "this or auth.http.vhostUrl, not both")
  for (const key of ["auth.http.headers", "auth.http.userBody", "auth.http.topicBody"] as const)
    if (isSet(key) && !isJsonObject(settings[key] ?? "")) refuse(key, "a string with a JSON object")

  const configured = configuredAuthenticators(settings)
  const isEmpty = (chain: ReadonlyArray<string>) => !chain.some((name) => configured.includes(name))
  if (isEmpty(settings["auth.chain"])) refuse("auth.chain", "at least one authenticator that is configured")
  const listeners = settings["auth.listeners"]
  if (isSet("auth.http.userUrl") && ![settings["auth.chain"], ...listeners.map(({ chain }) => chain)].flat().includes("http"))
    refuse("auth.http.userUrl", "http to be in auth.chain or auth.listeners as well")
  if (listeners.some(({ chain }) => isEmpty(chain))) refuse("auth.listeners", "a configured authenticator in every chain")
  if (new Set(listeners.map(({ listener }) => listener)).size < listeners.length) refuse("auth.listeners", "each listener once")
}
