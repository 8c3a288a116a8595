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

const row = (name: string): string => {
  const key = keyNamed(name)
  if (key === undefined) throw new Error(`no key ${name}`)
  const fallback = key.fallback === undefined ? "unset" : `\`${JSON.stringify(key.fallback)}\``
  const unit = key.unit === "" ? "" : `, ${key.unit}`
  const changes = atStartReason(name) === undefined ? "dynamic" : "at start"
  return `| \`${name}\` | ${cell(fallback)} | ${cell(key.expected)}${unit} | ${changes} | ${cell(key.doc)} |`
}

export const documentation = (): string => {
  const lines = [
    "# Configuration",
    "",
    "All settings of a broker. `effectmq config document` prints this page for your version.",
    "",
    "A key can be set in five places; the first that has it wins:",
    "",
    "1. the metadata of the cluster: `effectmq config set log.level debug` changes all nodes while they run. This works for keys that are `dynamic` in the",
    "   tables below. The others are read when a node starts",
    "2. a flag: `effectmq start --set mqtt.tcp.port=21883` (may be repeated)",
    "3. an environment variable: `EFFECTMQ_MQTT_TCP_PORT=21883`. The name is the key in capitals, with `_` for every dot and",
    `   before every inner capital: \`mqtt.session.expirySecondsMax\` is \`${environmentNameOf("mqtt.session.expirySecondsMax")}\``,
    "4. the file named by `--config` or `EFFECTMQ_CONFIG`, YAML or JSON, with nested or dotted keys:",
    "",
    "   ```yaml",
    "   mqtt:",
    "     tcp.port: 21883",
    "     rewrite:",
    "       - { action: publish, source: x/#, regex: ^x/(.+)$, dest: y/$1 }",
    "   ```",
    "",
    "5. its default",
    "",
    "The file must be UTF-8; JSON may have comments. In flags and variables, lists and objects are written as JSON. A broker with an unknown key or a wrong value does not start; the error names the key, the value,",
    "its source and what was expected.",
    "",
    "- `effectmq config show` prints every key with its value and where it came from.",
    "- `effectmq config validate` checks the configuration without a start. It also finds unreadable files, unusable certificates, addresses that this machine does not have, and two listeners on one port.",
    "",
    "## Changing a running cluster",
    "",
    "```",
    "effectmq config set limits.client.messagesPerSecond 1000",
    "effectmq config show --running limits.client.messagesPerSecond",
    "effectmq config unset limits.client.messagesPerSecond",
    "```",
    "",
    "- A change applies on every node at once, on nodes that join later, and after a restart.",
    "- It wins over flags, variables and files, so all nodes have the same value. `config show --running` shows the value that it overrides.",
    "- `config unset` returns each node to the value that it was started with.",
    "- Rates, rules, limits and thresholds apply from the next message on. What CONNACK told a client applies to its next connection: packet size, QoS, receive",
    "  maximum, topic aliases, keep alive, available features.",
    "- A lower limit removes nothing that is stored. Nothing more is accepted until there is room.",
    "- A node ignores keys of a newer version, and values that contradict its own file, variables and flags. The log and `config show --running` say so.",
    "",
    "## After an edit of the file",
    "",
    "`kill -HUP PID` (`systemctl reload effectmq`) makes a running node read its file and certificates again. Dynamic keys apply at once; the log names the keys",
    "that need a restart. A file with a mistake changes nothing. Renewed certificates are found within 30 seconds even without the signal."
  ]
  for (const [prefix, title] of sections) {
    lines.push("", `## ${title}`, "", "| key | default | value | changes | |", "| --- | --- | --- | --- | --- |")
    lines.push(...keyNames.filter((name) => name.startsWith(prefix)).map(row))
  }
  lines.push("", "## Variables of the command line", "", "| variable | |", "| --- | --- |")
  lines.push(...Object.entries(reservedEnvironmentNames).map(([name, doc]) => `| \`${name}\` | ${cell(doc)} |`))
  return `${lines.join("\n")}\n`
}
