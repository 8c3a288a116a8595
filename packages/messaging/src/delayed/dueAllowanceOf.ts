/**
 * Bounds the waiting messages that one store is publishing. Storing a message copies it.
 *
 * A store may hold as much as is still free in the share of all stores. If that is used up, it may still hold a few messages, and beyond twice
 * the share one message.
 */
import { Allowance } from "@effectmq/runtime/memory/Allowance"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"

const guaranteedBytes = 128 * 1024

export const dueAllowanceOf = ({ of: { dueMessages } }: Budget): Allowance =>
  new Allowance(
    () => Math.max(dueMessages.freeBytes, dueMessages.bytes < 2 * dueMessages.bytesMax ? guaranteedBytes : 1),
    dueMessages
  )
