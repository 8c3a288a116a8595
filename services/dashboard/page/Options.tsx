/**
 * The options of a connector or a mirror as a list of labelled values. The admin API has already hidden the secrets.
 */
import { Fragment } from "preact"
import { visible } from "./text.js"

/** Other options are labelled with the words of their key. */
const labels = new Map(
  Object.entries({
    attemptsMax: "most attempts",
    bytesPerSecondMax: "bytes per second and node",
    ca: "authority",
    copiesAcls: "copies ACLs",
    isPaused: "paused",
    sasl: "login"
  })
)

const labelOf = (key: string): string =>
  labels.get(key) ??
  key.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`).replace(/\b(iam|s3|tls|url)\b/g, (word) => word.toUpperCase())

/** The keys below these options are chosen by users, and are shown as they are. */
const tables: ReadonlySet<string> = new Set(["columns", "extensions", "headers"])

const textOf = (value: unknown): string => {
  if (Array.isArray(value)) return value.join(", ") || "none"
  if (typeof value === "boolean" || typeof value === "object") return value === false ? "no" : "yes"
  return String(value)
}

const rowsOf = (options: object, prefix = ""): ReadonlyArray<readonly [label: string, text: string]> =>
  Object.entries(options).flatMap(([key, value]) => {
    const label = prefix + labelOf(key)
    if (tables.has(key)) return [[label, textOf(Object.entries(value).map((pair) => pair.join(": ")))] as const]
    const hasParts = typeof value === "object" && !Array.isArray(value) && Object.keys(value).length > 0
    return hasParts ? rowsOf(value, `${label} `) : [[label, textOf(value)] as const]
  })

export const Options = ({ of }: { readonly of: object }) => (
  <section class="card facts options" aria-label="Options">
    <h2>Options</h2>
    <dl>
      {rowsOf(of).map(([label, text]) => (
        <Fragment key={label}>
          <dt>{label.charAt(0).toUpperCase() + label.slice(1)}</dt>
          <dd>{text.startsWith("-----BEGIN") ? "a certificate" : visible(text)}</dd>
        </Fragment>
      ))}
    </dl>
  </section>
)
