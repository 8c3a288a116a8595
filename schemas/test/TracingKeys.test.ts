import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { resolve } from "../src/config/Settings.js"

const base = { OTEL_EXPORTER_OTLP_ENDPOINT: "http://collector:4318/" }
const url = "http://collector:4318/v1/traces"

it.each([
  [{}, url, 0.001],
  [{ OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: "https://other/spans" }, "https://other/spans", 0.001],
  [{ OTEL_TRACES_SAMPLER: "parentbased_traceidratio", OTEL_TRACES_SAMPLER_ARG: "0.25" }, url, 0.25],
  [{ OTEL_TRACES_SAMPLER: "always_on" }, url, 1],
  [{ OTEL_TRACES_SAMPLER: "always_off" }, undefined, 0],
  [{ OTEL_TRACES_SAMPLER: "traceidratio", OTEL_TRACES_SAMPLER_ARG: "many" }, url, 0.001],
  [{ OTEL_SDK_DISABLED: "TRUE" }, undefined, 0.001],
  [{ OTEL_TRACES_EXPORTER: "none" }, undefined, 0.001],
  [{ OTEL_EXPORTER_OTLP_PROTOCOL: "grpc" }, undefined, 0.001],
  [{ OTEL_EXPORTER_OTLP_ENDPOINT: "collector:4317" }, undefined, 0.001],
  [{ EFFECTMQ_TRACING_URL: "http://own/", OTEL_SDK_DISABLED: "true" }, "http://own/", 0.001]
])("the variables %j", (more, wantedUrl, ratio) => {
  const { settings } = Result.getOrThrow(resolve({ environment: { ...base, ...more } }))
  expect([settings["tracing.url"], settings["tracing.sampleRatio"]]).toEqual([wantedUrl, ratio])
})

it.each(["file:///spans", "http://user:secret@collector/", "collector"])("tracing.url=%s is refused", (value) => {
  expect(Result.isFailure(resolve({ flags: [`tracing.url=${value}`] }))).toBe(true)
})
