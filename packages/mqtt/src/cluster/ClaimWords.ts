/**
 * Moved to `@effectmq/schemas/rpc/ClientClaims`.
 */
export * from "@effectmq/schemas/rpc/ClientClaims"
