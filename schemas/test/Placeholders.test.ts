import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { judgeChange } from "../src/config/DynamicSettings.js"
import { environmentNameOf, type KeyName, resolve, type SettingsInput } from "../src/config/Settings.js"

const environment = { TOKEN: "3f9c", PORT: "1999", EMPTY: "", ODD: "${TOKEN}" }

const inputsBySource = {
  file: (key: string, text: string): SettingsInput => ({ file: { path: "c", content: { [key]: text } }, environment }),
  environment: (key: string, text: string): SettingsInput => ({
    environment: { ...environment, [environmentNameOf(key)]: text }
  }),
  flag: (key: string, text: string): SettingsInput => ({ flags: [`${key}=${text}`], environment })
}

describe.each(Object.entries(inputsBySource))("a placeholder in the %s", (_, inputOf) => {
  it.each<[KeyName, string, unknown]>([
    ["admin.token", "${TOKEN}", "3f9c"],
    ["admin.token", "a-${env:TOKEN}-b", "a-3f9c-b"],
    ["admin.token", "${TOKEN:?set it}", "3f9c"],
    ["admin.token", "${ODD}", "${TOKEN}"],
    ["admin.token", "$${TOKEN}", "${TOKEN}"],
    ["admin.token", "pa$$word$", "pa$$word$"],
    ["node.name", "${EMPTY:-spare}", "spare"],
    ["mqtt.tcp.port", "${PORT}", 1999],
    ["connectors.secrets.variables", "A,${TOKEN}", ["A", "3f9c"]]
  ])("%s: %s is resolved", (key, text, value) => {
    expect(Result.getOrThrow(resolve(inputOf(key, text))).settings[key]).toEqual(value)
  })

  it.each([
    ["${MISSING_VARIABLE_OF_MINE}", "variable MISSING_VARIABLE_OF_MINE to be set"],
    ["${EMPTY}", "variable EMPTY to be set"],
    ["${constructor}", "variable constructor to be set"],
    ...["${file:/run/secrets/cluster}", "$THE_CLUSTER_SECRET", "$(THE_CLUSTER_SECRET)", "%THE_CLUSTER_SECRET%"].map((text) => [
      text,
      "of the form"
    ]),
    ...["{{ vault_cluster_secret }}", "${{ secrets.CLUSTER }}", "!secret cluster_secret"].map((text) => [text, "of the form"])
  ])("%s is refused", (text, reason) => {
    const { message } = Result.getOrThrow(Result.flip(resolve(inputOf("cluster.secret", text))))
    expect(message).toContain(reason)
    expect(message).toContain('cluster.secret = "********"')
  })

  it("keeps the fields of a login's template", () => {
    const input = inputOf("auth.http.userBody", '{"user": "${username}", "key": "${TOKEN}"}')
    const flags = [...(input.flags ?? []), "auth.http.format=emqx", "auth.http.userUrl=http://localhost/", "auth.chain=http"]
    const { settings } = Result.getOrThrow(resolve({ ...input, flags }))
    expect(settings["auth.http.userBody"]).toBe('{"user": "${username}", "key": "3f9c"}')
  })
})

it("refuses a placeholder in a dynamic setting", () => {
  const change = judgeChange(Result.getOrThrow(resolve({})), [], () => [], "mqtt.advertised.host", "${HOST}")
  expect(Result.getOrThrow(Result.flip(change))).toMatchObject({
    message: expect.stringContaining("not resolved in this source")
  })
})
