/**
 * Describes the source and the target of a connector. Two sites recognise the same connector by the text of its target, so that text must
 * stay the same between releases.
 */
import type { ConnectorView } from "@effectmq/schemas/admin/Rules"
import type { ConnectorOptions, ShovelEnd } from "@effectmq/schemas/metadata/Connector"

const endInWords = ({ exchange, queue, url }: ShovelEnd): string =>
  `${queue === undefined ? `exchange ${exchange ?? "of the message"}` : `queue ${queue}`}${url === undefined ? "" : ` at ${url}`}`

export const connectorInWords = (options: ConnectorOptions): Pick<ConnectorView, "source" | "target"> => {
  const source = options.topic !== undefined ? `topic ${options.topic}` : (options.filter ?? "rules")
  switch (options.type) {
    case "webhook":
      return { source, target: options.url }
    case "parquet":
      if (options.iceberg !== undefined) return { source, target: `table ${options.iceberg.table} at ${options.iceberg.catalog}` }
      if (options.azure !== undefined) return { source, target: `az://${options.azure.container}/${options.azure.prefix ?? ""}` }
      return { source, target: options.folder ?? `s3://${options.s3?.bucket}/${options.s3?.prefix ?? ""}` }
    case "postgres":
      return { source, target: `table ${options.table} at ${options.url}` }
    case "kafka": {
      const remote = `topic ${options.remoteTopic} at ${options.url}`
      return options.intoTopic === undefined
        ? { source, target: remote }
        : { source: remote, target: `topic ${options.intoTopic}` }
    }
    case "shovel":
      return { source: options.from === undefined ? source : endInWords(options.from), target: endInWords(options.to) }
    case "mqtt": {
      const remote = (options.subscribe ?? []).map((filter) => `remote ${filter}`)
      return {
        source: [...(remote.length === 0 || options.filter !== undefined ? [source] : []), ...remote].join(", "),
        target: options.url
      }
    }
  }
}
