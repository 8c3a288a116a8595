/** Routing counts its work together with the queues. */
export * from "@effectmq/queues/Work"
