/**
 * The fields that RabbitMQ sends and EffectMQ does not, by path. docs/reference/rabbitmq-http-api.md describes them.
 */

/** They describe the Erlang runtime or RabbitMQ's own storage. */
export const ofErlang =
  /^(erlang_|crypto_lib|gc_|io_|mnesia_|msg_store_|queue_index_|proc_|ra_open|metrics_gc|reductions|garbage_collection|context_switches|run_queue|net_ticktime|cached_segments|pending_raft|storage_version|open_files)|_(ram|paged_out)$/

const words = (text: string) => text.trim().split(/\s+/)

const ofQueues = words(`
  consumer_capacity consumer_utilisation deliveries incoming idle_since memory head_message_timestamp publishers
  exclusive_consumer_tag single_active_consumer_tag message_bytes message_bytes_persistent message_bytes_unacknowledged message_bytes_dlx
  messages_persistent messages_dlx messages_ready_high messages_ready_normal messages_ready_returned`)

export const absentFields: Readonly<Record<string, ReadonlyArray<string>>> = {
  overview: ["sample_retention_policies"],
  nodes: words(`
    os_pid fd_total fd_used disk_free_limit processors auth_mechanisms applications contexts log_files db_dir config_files enabled_plugins
    being_drained cluster_links mem_used sockets_used disk_free`),
  "vhosts/%2F": [],
  connections: words(`
    peer_cert_issuer peer_cert_validity recv_cnt send_cnt send_pend ssl_cipher ssl_hash ssl_key_exchange ssl_protocol`),
  channels: words("acks_uncommitted messages_uncommitted messages_unconfirmed idle_since message_stats"),
  // The consumer that is compared reads a classic queue, which has no timeout here.
  consumers: ["active", "activity_status", "consumer_timeout"],
  "queues/%2F/celery": ofQueues,
  "queues/%2F/replicated": ofQueues,
  "exchanges/%2F/amq.direct": words("incoming outgoing message_stats user_who_performed_action"),
  "bindings/%2F": [],
  "users/guest": ["password_hash", "hashing_algorithm"],
  whoami: ["is_internal_user"],
  "permissions/%2F/guest": [],
  "feature-flags": words("require_level experiment_level callbacks provided_by"),
  definitions: ["explanation"]
}
