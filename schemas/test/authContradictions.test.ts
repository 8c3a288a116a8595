/** Settings of identity providers that would be unsafe or do nothing are refused. */
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { resolve } from "../src/config/Settings.js"

const token = ["auth.token.issuer=https://id.example.com", "auth.token.audience=broker"]

const refusedKeys = (flags: ReadonlyArray<string>) =>
  Result.match(resolve({ environment: {}, flags }), {
    onSuccess: () => [],
    onFailure: ({ problems }) => problems.map(({ key }) => key)
  })

it.each([
  [token, []],
  [["auth.token.issuer=https://id.example.com"], ["auth.token.issuer"]],
  [["auth.token.issuer=http://id.example.com", "auth.token.audience=broker"], ["auth.token.issuer"]],
  [[...token, "auth.token.jwksUrl=http://127.0.0.1.example.com/keys"], ["auth.token.jwksUrl"]],
  [[...token, "auth.token.algorithms=HS256"], ["auth.token.algorithms"]],
  [[...token, "auth.token.dashboard.clientId=dashboard"], []],
  [[...token, "auth.token.dashboard.clientId=broker"], ["auth.token.dashboard.clientId"]],
  [["auth.token.rolesClaim=roles"], ["auth.token.rolesClaim"]],
  [["auth.ldap.urls=ldap.example.com", "auth.ldap.userBase=dc=example"], ["auth.ldap.urls"]],
  [["auth.chain=ldap"], ["auth.chain"]],
  [['auth.listeners=[{"listener": "kafka.ws", "chain": ["users"]}]'], ["auth.listeners"]]
])("%j", (flags, keys) => {
  expect(refusedKeys(flags)).toEqual(keys)
})
