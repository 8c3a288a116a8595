/**
 * DescribeCluster: the brokers of the cluster.
 */
import { apiWith } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, int16, int32, int8, nullable, optional, since, string } from "../codec/Field.js"
import { clusterOperations, notAsked } from "../access/authorizedOperations.js"

const table = new ApiTable({
  key: 60,
  name: "DescribeCluster",
  versions: [0, 2],
  flexibleSince: 0,
  request: {
    includeClusterAuthorizedOperations: bool,
    endpointType: since(1, optional(int8, 1)),
    includeFencedBrokers: since(2, bool)
  },
  response: {
    throttleTimeMs: optional(int32),
    errorCode: int16,
    errorMessage: optional(nullable(string), null),
    endpointType: since(1, int8),
    clusterId: string,
    controllerId: int32,
    brokers: array({
      brokerId: int32,
      host: string,
      port: int32,
      rack: optional(nullable(string), null),
      isFenced: since(2, optional(bool))
    }),
    clusterAuthorizedOperations: int32
  }
})

const brokerEndpoints = 1
const controllerEndpoints = 2

const refusalOf = (endpointType: number): number =>
  endpointType === controllerEndpoints ? ErrorCode.mismatchedEndpointType : ErrorCode.unsupportedEndpointType

export const describeCluster = apiWith(
  table,
  Broker,
  ({ endpointType, includeClusterAuthorizedOperations, includeFencedBrokers }, call, { brokers, clusterId, nodeId }) => {
    const isKnown = endpointType === brokerEndpoints
    const found = brokers(call.session).filter(({ isFenced }) => includeFencedBrokers || !isFenced)
    return {
      errorCode: isKnown ? ErrorCode.none : refusalOf(endpointType),
      errorMessage: isKnown ? null : "only the broker endpoint type is supported",
      endpointType,
      clusterId: clusterId(),
      controllerId: nodeId,
      brokers: isKnown ? found.map(({ nodeId, ...address }) => ({ brokerId: nodeId, ...address })) : [],
      clusterAuthorizedOperations: includeClusterAuthorizedOperations ? clusterOperations(call.client) : notAsked
    }
  }
)
