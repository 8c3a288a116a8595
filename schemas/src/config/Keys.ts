/**
 * The table of configuration keys. A key that nothing reads may not stand here: the tidy tests look for it in the source.
 */
import { adminKeys } from "./AdminKeys.js"
import { alarmKeys } from "./AlarmKeys.js"
import { amqpKeys } from "./AmqpKeys.js"
import { authKeys } from "./AuthKeys.js"
import { auditKeys } from "./AuditKeys.js"
import { clusterKeys } from "./ClusterKeys.js"
import { connectorKeys } from "./ConnectorKeys.js"
import { encryptionKeys } from "./EncryptionKeys.js"
import { kafkaGroupKeys } from "./KafkaGroupKeys.js"
import { kafkaKeys } from "./KafkaKeys.js"
import { kafkaTransactionKeys } from "./KafkaTransactionKeys.js"
import { limitKeys } from "./LimitKeys.js"
import { mqttFeatureKeys } from "./MqttFeatureKeys.js"
import { mqttLogKeys } from "./MqttLogKeys.js"
import { mqttKeys } from "./MqttKeys.js"
import { nodeKeys } from "./NodeKeys.js"
import { registryKeys } from "./RegistryKeys.js"
import { rocketMqKeys } from "./RocketMqKeys.js"
import { s3Keys } from "./S3Keys.js"
import { tierKeys } from "./TierKeys.js"
import { tracingKeys } from "./TracingKeys.js"

export const keys = {
  ...nodeKeys,
  ...authKeys,
  ...s3Keys,
  ...tierKeys,
  ...encryptionKeys,
  ...auditKeys,
  ...adminKeys,
  ...clusterKeys,
  ...mqttKeys,
  ...mqttLogKeys,
  ...mqttFeatureKeys,
  ...kafkaKeys,
  ...kafkaGroupKeys,
  ...kafkaTransactionKeys,
  ...amqpKeys,
  ...rocketMqKeys,
  ...registryKeys,
  ...connectorKeys,
  ...limitKeys,
  ...tracingKeys,
  ...alarmKeys
}
