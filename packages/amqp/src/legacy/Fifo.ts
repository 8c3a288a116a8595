/** Common to all protocols now; kept here for those who import it from here. */
export * from "@effectmq/queues/core/Fifo"
