/**
 * Another path to `effectmq/admin/ServerSettings`, beside the `Server` that takes these settings.
 */
export * from "@effectmq/admin/ServerSettings"
