/**
 * Node ids and data folders of a node that runs in several processes (`effectmq start --processes N`).
 */
import { basename } from "node:path"
import type { Settings } from "@effectmq/schemas/config/Settings"

/** Between the numbers of a node's processes: a node's own number is smaller. */
export const processStep = 100_000

const folderPattern = /^process-(\d+)$/

export const processFolder = (index: number): string => `process-${index}`

/** For the second and later processes of a node, the id of that node. Otherwise undefined. */
export const parentNodeOf = ({ "data.dir": dataDir, "node.id": nodeId }: Settings): number | undefined =>
  nodeId > processStep && folderPattern.test(basename(dataDir)) ? nodeId % processStep : undefined

/** How many processes have data, by the names in the data directory. */
export const processesIn = (inDataDir: ReadonlyArray<string>): number =>
  Math.max(1, ...inDataDir.map((name) => Number(folderPattern.exec(name)?.[1] ?? 1)))
