/** Programs may still import these schemas as `Queries` of this package. */
export * from "@effectmq/schemas/admin/Queries"
