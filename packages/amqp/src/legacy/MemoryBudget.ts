/** The import path of 0.5.0. */
export * from "@effectmq/queues/MemoryBudget"
