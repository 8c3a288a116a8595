/**
 * RabbitMQ's tools tell nodes apart by their names, so each node but the first adds its id to the default name.
 */
import type { Settings } from "@effectmq/schemas/config/Settings"

export const rabbitNodeName = ({ name, nodeId }: { readonly name: string; readonly nodeId: number }): string =>
  name === "effectmq" && nodeId !== 1 ? `${name}@node-${nodeId}` : name

export const ownRabbitNodeName = (settings: Settings): string =>
  rabbitNodeName({ name: settings["node.name"], nodeId: settings["node.id"] })
