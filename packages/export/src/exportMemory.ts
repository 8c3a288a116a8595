/**
 * How much of the memory budget the exports of a process may take.
 */
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"

/** An export reads one group while others wait, are copied to the encoder's thread, and are sent. */
const groupsPerExport = 8

/** The records that are encoded at once. */
export const groupBytes = ({ of }: Budget): number => of.rowGroup.capped(4 * 1024 * 1024)

export const affordableExports = (budget: Budget): number => budget.of.exports.countOf(groupsPerExport * groupBytes(budget))

/** The end of a Parquet file copies its footer about four times. */
export const footerBytesMax = ({ of }: Budget): number => of.parquetFooter.bytesMax
