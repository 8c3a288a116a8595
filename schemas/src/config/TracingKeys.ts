/**
 * Keys of tracing, and the variables of OpenTelemetry that stand in for them.
 */
import * as Schema from "effect/Schema"
import { decimal, type Key, optionalText } from "./Key.js"

/** Without a user and a password: the key is shown to everybody who reads the configuration. */
const isCollectorUrl = (text: string): boolean => /^https?:\/\/[^/@\s]+(\/\S*)?$/.test(text) && URL.canParse(text)

const url: Key<string | undefined> = {
  ...optionalText({
    doc: "URL to which spans are sent as OTLP over HTTP, such as `http://localhost:4318/v1/traces`. Tracing is off without it. It can also be set with `OTEL_EXPORTER_OTLP_ENDPOINT`."
  }),
  schema: Schema.UndefinedOr(Schema.String.check(Schema.makeFilter(isCollectorUrl))),
  expected: "a URL with http or https, without a password"
}

export const tracingKeys = {
  "tracing.url": url,
  "tracing.sampleRatio": decimal({
    fallback: 0.001,
    min: 0,
    max: 1,
    doc: "Fraction of the messages, admin calls and metadata commands without a `traceparent` that are traced. It can also be set with `OTEL_TRACES_SAMPLER`."
  })
}

export interface OtelSetting {
  readonly key: keyof typeof tracingKeys
  readonly variable: string
  readonly value: string | number
}

/** They may be set for other programs of the machine, so what does not fit is ignored, as OpenTelemetry's specification says. */
export const otelSettings = (environment: Readonly<Record<string, string | undefined>>): ReadonlyArray<OtelSetting> => {
  const read = (name: string) => environment[`OTEL_${name}`]?.trim() || undefined
  const sampler = read("TRACES_SAMPLER")?.toLowerCase()
  const exporters = (read("TRACES_EXPORTER")?.toLowerCase() ?? "otlp").split(/\s*,\s*/)
  const protocol = read("EXPORTER_OTLP_TRACES_PROTOCOL") ?? read("EXPORTER_OTLP_PROTOCOL")
  const isOff =
    read("SDK_DISABLED")?.toLowerCase() === "true" ||
    !exporters.includes("otlp") ||
    sampler === "always_off" ||
    protocol === "grpc"
  const whole = read("EXPORTER_OTLP_TRACES_ENDPOINT")
  const endpoint = whole ?? read("EXPORTER_OTLP_ENDPOINT")?.replace(/\/*$/, "/v1/traces")
  const found: Array<OtelSetting> = []
  if (!isOff && endpoint !== undefined && isCollectorUrl(endpoint)) {
    found.push({
      key: "tracing.url",
      variable: `OTEL_EXPORTER_OTLP_${whole === undefined ? "" : "TRACES_"}ENDPOINT`,
      value: endpoint
    })
  }
  const kind = sampler?.replace(/^parentbased_/, "")
  const ratio =
    kind === "always_on" ? 1 : kind === "always_off" ? 0 : kind === "traceidratio" ? Number(read("TRACES_SAMPLER_ARG") ?? 1) : -1
  if (ratio >= 0 && ratio <= 1) found.push({ key: "tracing.sampleRatio", variable: "OTEL_TRACES_SAMPLER", value: ratio })
  return found
}
