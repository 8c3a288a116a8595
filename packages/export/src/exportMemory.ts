/**
 * How much of the memory budget the exports of a process may take.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"

/** An export reads one group while others wait, are copied to the encoder's thread, and are sent. */
const groupsPerExport = 8

/** The records that are encoded at once. */
export const groupBytes = (): number => processMemory.capped(4 * 1024 * 1024, 1 / 128)

export const affordableExports = (): number =>
  processMemory.isAmple ? Number.POSITIVE_INFINITY : Math.floor(processMemory.workingBytes / 4 / (groupsPerExport * groupBytes()))

/** The end of a Parquet file copies its footer about four times. */
export const footerBytesMax = (): number | undefined => (processMemory.isAmple ? undefined : processMemory.workingBytes / 16)
