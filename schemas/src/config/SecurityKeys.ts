/**
 * The keys that decide who can reach the broker, who may do what, and how data is protected.
 */
const securityKeys = [
  /^(auth|admin|audit|encryption|connectors\.secrets)\./,
  /\.(tls|proxy|flapping)\./,
  /\.(tcp|ws|wss|quic|http|rpc|prometheus)\.(enabled|host)$/,
  /\.(tenant|tenantInUsername|anonymous|secret)$/,
  /^storage\.s3\.(accessKeyId|secretAccessKey|credentialsFile|credentialsProfile|caFile)$/
]

/** Such a key may not be given without a value. That usually comes from a template whose variable was not set, and the default is often more open. */
export const isSecurityKey = (name: string): boolean => securityKeys.some((pattern) => pattern.test(name))
