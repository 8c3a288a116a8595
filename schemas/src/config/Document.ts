/**
 * The page docs/reference/configuration.md, made from the table of keys.
 */
import { atStartReason } from "./AtStart.js"
import { protocolTitles } from "./ListenerKeys.js"
import { environmentNameOf, keyNames, keyNamed, reservedEnvironmentNames } from "./Settings.js"

const cell = (text: string): string => text.replace(/\|/g, "\\|").replace(/\n/g, " ")

const sections: ReadonlyArray<readonly [prefix: string, title: string]> = [
  ["node.", "Node"],
  ["cluster.", "Cluster"],
  ["data.", "Data"],
  ["storage.", "Storage"],
  ["encryption.", "Encryption at rest"],
  ...Object.entries(protocolTitles).map(([name, title]) => [`${name}.`, title] as const),
  ["registry.", "Schema registry"],
  ["connectors.", "Connectors"],
  ["limits.", "Limits"],
  ["alarms.", "Alarms"],
  ["auth.", "Authentication and authorization"],
  ["audit.", "Audit"],
  ["admin.", "Admin API"],
  ["metrics.", "Metrics"],
  ["tracing.", "Tracing"],
  ["sys.", "$SYS topics"],
  ["log.", "Logs"]
]

/** The error messages spell the expected values out. In a table, that would repeat the same words on every row. */
const valuesOf = (expected: string, unit: string): string =>
  `${expected} ${unit}`
    .replace(/^a whole number from |^one of /, "")
    .replace(` to ${Number.MAX_SAFE_INTEGER}`, " or more")
    .replace("a non-empty string", "text")
    .replace("a list of strings, or a comma-separated string", "list")
    .trim()

const row = (name: string): string => {
  const key = keyNamed(name)
  if (key === undefined) throw new Error(`no key ${name}`)
  const fallback = key.fallback === undefined ? "unset" : `\`${JSON.stringify(key.fallback)}\``
  const when = atStartReason(name) === undefined ? "dynamic" : "at start"
  return `| \`${name}\` | ${cell(fallback)} | ${cell(valuesOf(key.expected, key.unit))} | ${when} | ${cell(key.doc)} |`
}

export const documentation = (): string => {
  const lines = [
    "# Configuration",
    "",
    "This page lists all settings of a broker. `effectmq config document` prints it for the version that you have installed.",
    "",
    "The value of a key comes from the first of these six sources that sets it:",
    "",
    "1. The cluster's metadata. For example, `effectmq config set log.level debug` changes all nodes without a restart. This works for the keys that are marked `dynamic` in the",
    "   tables below. The other keys are read when a node starts.",
    "2. A flag, such as `effectmq start --set mqtt.tcp.port=21883`. You can repeat `--set`.",
    "3. An environment variable, such as `EFFECTMQ_MQTT_TCP_PORT=21883`. The name is the key in upper case, with `_` for every dot and",
    `   before every capital letter. For example, \`mqtt.session.expirySecondsMax\` becomes \`${environmentNameOf("mqtt.session.expirySecondsMax")}\`.`,
    "4. The YAML or JSON file named by `--config` or `EFFECTMQ_CONFIG`. Its keys can be nested or dotted:",
    "",
    "   ```yaml",
    "   mqtt:",
    "     tcp.port: 21883",
    "     rewrite:",
    "       - { action: publish, source: x/#, regex: ^x/(.+)$, dest: y/$1 }",
    "   ```",
    "",
    "5. The `settings` of [your own parts](../how-to/own-parts.md), in the module named by `--parts` or `EFFECTMQ_PARTS`.",
    "6. The key's default.",
    "",
    "The file must be encoded in UTF-8, and a JSON file can contain comments. In flags and environment variables, write lists and objects as JSON.",
    "A size or a duration can have [a unit](cli.md#durations-sizes-and-times), as in `1GiB` or `7d`. A number without a unit has the unit that the tables state.",
    "A value can name environment variables as `${NAME}`, `${env:NAME}` or `${NAME:-DEFAULT}`, and `$${` stands for the characters `${`. A variable that is unset or empty is an error, and so are YAML tags such as `!secret`, and secrets such as `$NAME` or `{{ name }}`. A dynamic value cannot have placeholders.",
    "If a key is unknown or a value is invalid, the broker does not start. The error names the key, the value, its source and the expected values.",
    "In the file, a key without a value has its default. A security setting that is empty is an error in every source: this applies to the keys of authentication, the admin API, auditing, encryption, TLS, proxies, flapping, tenants and credentials, and to the address and the switch of each listener. The file may name such a key without a value only if the environment or a flag sets it.",
    "",
    "- `effectmq config show` prints every key with its value and the source of that value. With `--running`, it asks a running node.",
    "- `effectmq config validate` checks the configuration without starting the broker. It also finds unreadable files, unusable certificates, addresses that do not belong to this machine, and two listeners on one port.",
    "",
    "In the tables, a range means whole numbers, a text must not be empty, and a list of strings can also be one string with commas. A name in square brackets is the equivalent setting of Apache Kafka, RabbitMQ or RocketMQ.",
    "",
    "## Changing a running cluster",
    "",
    "```",
    "effectmq config set limits.client.messagesPerSecond 1000",
    "effectmq config show --running limits.client.messagesPerSecond",
    "effectmq config unset limits.client.messagesPerSecond",
    "```",
    "",
    "- A change applies immediately on every node. It also applies on nodes that join later, and it survives restarts.",
    "- The new value overrides flags, environment variables and files, so all nodes use the same value. `config show --running` also shows the overridden value.",
    "- `config unset` returns each node to the value that it was started with.",
    "- Rates, rules, limits and thresholds apply from the next message. Values that an MQTT client received in its CONNACK change only at its next connection. These are the maximum packet size,",
    "  the maximum QoS, the receive maximum, the number of topic aliases, the keep-alive interval and the available features.",
    "- Lowering a limit does not delete stored data. The broker accepts no more until usage is below the new limit.",
    "- A node ignores keys from a newer version, and values that conflict with its own file, environment variables and flags. It reports them in its log and in `config show --running`.",
    "",
    "## After an edit of the file",
    "",
    "To make a running node reload its configuration file and certificates, run `kill -HUP PID` or `systemctl reload effectmq`. Dynamic keys apply immediately, and the node logs the keys",
    "that need a restart. If the file has an error, nothing changes. The node also picks up renewed certificates within 30 seconds without the signal."
  ]
  for (const [prefix, title] of sections) {
    lines.push("", `## ${title}`, "", "| Key | Default | Values | Changes | Description |", "| --- | --- | --- | --- | --- |")
    lines.push(...keyNames.filter((name) => name.startsWith(prefix)).map(row))
  }
  lines.push("", "## Variables of the command line", "", "| Variable | Description |", "| --- | --- |")
  lines.push(...Object.entries(reservedEnvironmentNames).map(([name, doc]) => `| \`${name}\` | ${cell(doc)} |`))
  return `${lines.join("\n")}\n`
}
