/**
 * Kafka's Java client fetches its own tokens from oidc-provider, and renews them on its connections.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { clientSecret, OidcProvider } from "../../support/OidcProvider.js"
import { runTool, startEffectMq } from "./KafkaPeer.js"

it("a producer outlives its tokens on the same connection", async () => {
  const provider = await OidcProvider.start(undefined, { seconds: 15 })
  onTestFinished(() => provider.stop())
  const { port, stop } = await startEffectMq(provider.settings)
  onTestFinished(stop)
  const folder = mkdtempSync(join(tmpdir(), "effectmq-tokens-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const endpoint = `${provider.issuer}/token`
  const properties = [
    `bootstrap.servers=127.0.0.1:${port}`,
    "security.protocol=SASL_PLAINTEXT",
    "sasl.mechanism=OAUTHBEARER",
    "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
    "sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
    `sasl.oauthbearer.token.endpoint.url=${endpoint}`,
    "sasl.oauthbearer.client.credentials.client.id=sensor",
    `sasl.oauthbearer.client.credentials.client.secret=${clientSecret}`,
    "sasl.oauthbearer.header.urlencode=true",
    "sasl.login.refresh.window.factor=0.5"
  ]
  const file = join(folder, "client.properties")
  writeFileSync(file, properties.join("\n"))
  const load = ["--topic", "line", "--num-records", "300", "--throughput", "10", "--record-size", "10"]
  const allowed = `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${endpoint}`
  const output = await runTool(allowed, [
    "org.apache.kafka.tools.ProducerPerformance",
    ...load,
    "--command-config",
    file,
    "--print-metrics"
  ])
  const metric = (name: string) => Number(new RegExp(`producer-metrics:${name}:\\S+\\s+: ([\\d.]+)`).exec(output)?.[1])
  expect(metric("successful-reauthentication-total")).toBeGreaterThan(1)
  expect(["record-send-total", "record-error-total", "record-retry-total", "failed-reauthentication-total"].map(metric)).toEqual([
    300, 0, 0, 0
  ])
})
