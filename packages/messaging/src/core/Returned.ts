/** Now in `@effectmq/queues`; kept here for those who import it from here. */
export * from "@effectmq/queues/core/Returned"
