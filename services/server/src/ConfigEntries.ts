/** The import path of 0.5.0. The command line reaches the admin package through it. */
export * from "@effectmq/admin/config/ConfigEntries"
