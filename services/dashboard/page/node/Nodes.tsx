/**
 * The nodes of the cluster: who leads, who is silent, who is behind; and who is to lead, or to go.
 */
import type { GroupStatus } from "@effectmq/schemas/admin/ShardGroups"
import type { ClusterNode, ClusterStatus } from "@effectmq/schemas/admin/Cluster"
import { nodeStateOf, troubleOf } from "@effectmq/schemas/admin/nodeState"
import { call } from "../api.js"
import { Act } from "../ask.js"
import { silence, useLive } from "../live.js"
import { number, short, visible } from "../text.js"
import { actionsColumn, Form, InputField, More, Problem, State, Table } from "../ui.js"

const NodeState = ({ of: node }: { readonly of: ClusterNode }) => (
  <>
    <State
      text={nodeStateOf(node)}
      is={troubleOf(node) !== undefined ? "unwell" : node.drain === undefined ? "well" : "notable"}
    />
    <div class="pair quiet">{visible(node.report?.fault ?? node.probation?.reason ?? "")}</div>
  </>
)

interface NodeActProps {
  readonly node: ClusterNode
  readonly done: () => void
}

const DrainNode = ({ node: { drain, nodeId }, done }: NodeActProps) => (
  <Act
    label={drain === undefined ? "Drain" : "End drain"}
    question={
      drain === undefined
        ? `Drain node ${nodeId}? Its shard groups move to other nodes, and their clients reconnect. It gets none until you end the drain.`
        : `End the drain of node ${nodeId}? It can then be given shard groups again.`
    }
    act={() => call(["cluster", "drain"], { method: "POST", body: { nodeId, cancel: drain !== undefined } })}
    done={done}
  />
)

/** If data would be lost, the broker refuses, and a second question names that data. */
const RemoveNode = ({ node: { fenced, nodeId }, done }: NodeActProps) => (
  <Act
    label="Remove"
    question={`Remove node ${nodeId} from the cluster? It stops serving clients and will not rejoin by itself.${fenced ? "" : " Its data is moved to other nodes first."}`}
    act={(query) => call(["cluster", "nodes", String(nodeId)], { method: "DELETE", query: { loss: "refuse", ...query } })}
    done={done}
  />
)

export const NodeTable = ({ of, acts }: { readonly of: ClusterStatus | undefined; readonly acts?: () => void }) => (
  <Table<ClusterNode>
    label="Nodes"
    items={of?.nodes}
    id={(node) => node.nodeId}
    none="This node has not joined its cluster yet."
    columns={[
      {
        head: "Node",
        cell: (node) => `${node.nodeId} ${short(node.name)}${node.nodeId === of?.askedNodeId ? " (this one)" : ""}`
      },
      { head: "Role", cell: (node) => (node.nodeId === of?.leaderId ? "leader" : node.part) },
      { head: "State", cell: (node) => (silence.value === undefined ? <NodeState of={node} /> : "unknown") },
      { head: "Lag", cell: (node) => (node.lag === undefined ? "–" : number(node.lag)), right: true },
      { head: "Version", cell: (node) => visible(node.version) },
      { head: "Address", cell: (node) => node.address || "–" },
      ...(acts === undefined || of === undefined || of.nodes.length < 2
        ? []
        : [
            actionsColumn((node: ClusterNode) => (
              <div class="acts">
                {node.part !== "voter" || node.nodeId === of.leaderId || troubleOf(node) !== undefined ? null : (
                  <Act
                    label="Make leader"
                    question={`Make node ${node.nodeId} the leader? Metadata changes pause briefly.`}
                    act={() => call(["cluster", "leader"], { method: "POST", body: { nodeId: node.nodeId } })}
                    done={acts}
                  />
                )}
                {of.groups === undefined ? null : <DrainNode node={node} done={acts} />}
                <RemoveNode node={node} done={acts} />
              </div>
            ))
          ])
    ]}
  />
)

const groupStateOf = ({ lastKnown, problem, state }: GroupStatus): string => {
  if (lastKnown !== undefined) return `unknown (${lastKnown.state} ${Math.floor(lastKnown.ageMs / 1000)} s ago)`
  return problem === undefined ? state : `${state}: ${visible(problem)}`
}

const standings = { online: "well", moving: "notable", recovering: "unwell", degraded: "unwell", offline: "unwell" } as const

export const GroupState = ({ of: group }: { readonly of: GroupStatus | undefined }) =>
  group === undefined ? null : <State text={groupStateOf(group)} is={standings[group.state]} />

const GroupTable = () => (
  <Table<GroupStatus>
    label="Shard groups"
    items={useLive<ReadonlyArray<GroupStatus>>(["cluster", "groups"]).data}
    id={(group) => group.groupId}
    none="No shard groups yet."
    columns={[
      { head: "Shard group", cell: ({ groupId }) => String(groupId) },
      { head: "State", cell: (group) => <GroupState of={group} /> },
      { head: "Owner", cell: ({ owner, primary }) => `node ${owner}${owner === primary ? "" : `, via node ${primary}`}` },
      { head: "Epoch", cell: ({ epoch }) => number(epoch), right: true },
      { head: "Replicas", cell: ({ replicas, sharesHost }) => `${replicas.join(", ")}${sharesHost ? " (share a host)" : ""}` },
      { head: "In sync", cell: ({ inSync }) => inSync.join(", ") },
      { head: "Partitions", cell: ({ partitions }) => number(partitions), right: true },
      {
        head: "Lag (bytes)",
        cell: ({ followers, replicas }) =>
          followers.length < replicas.length - 1 || followers.some(({ lagBytes }) => lagBytes === undefined)
            ? "unknown"
            : number(Math.max(0, ...followers.map(({ lagBytes = 0 }) => lagBytes))),
        right: true
      }
    ]}
  />
)

export const Nodes = () => {
  const cluster = useLive<ClusterStatus>(["cluster"])
  const now = cluster.data
  return (
    <>
      <Problem of={cluster} />
      {now?.stale === true ? (
        <Problem of="No quorum: this data may be stale, and changes fail until a majority of nodes is back." />
      ) : null}
      <NodeTable of={now} acts={cluster.reload} />
      {now?.groups === undefined ? null : <GroupTable />}
      <More label="Add a node">
        <p class="quiet">
          Start it with the setting cluster.join first: see <code>effectmq cluster --help</code>.
        </p>
        <Form
          label="Add node"
          send={async (field) => {
            const body = { nodeId: Number(field("nodeId")), address: field("address"), voter: field("voter") === "on" }
            await call(["cluster", "nodes"], { method: "POST", body })
            cluster.reload()
          }}
        >
          <InputField label="Node id" name="nodeId" type="number" min="1" required />
          <InputField label="Address" name="address" required placeholder="10.0.0.4:9645" autocomplete="off" />
          <label class="check">
            <input name="voter" type="checkbox" defaultChecked /> Voter
          </label>
        </Form>
      </More>
    </>
  )
}
