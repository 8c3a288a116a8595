/**
 * Connectors with their lag; one of them with its charts, options and errors.
 */
import type { ConnectorView } from "@effectmq/schemas/admin/Rules"
import { LagCharts } from "../LagCharts.js"
import { useLive } from "../live.js"
import { Options } from "../Options.js"
import { ItemHead, Name, NameLink, Problem, Table } from "../ui.js"
import { ConnectorForm } from "./ConnectorForm.js"
import { DeadLetters } from "./DeadLetters.js"
import { Errors, figure, jobColumns } from "./status.js"

export const Connectors = ({ item }: { readonly item: string }) => {
  const connectors = useLive<ReadonlyArray<ConnectorView>>(["connectors"])
  const shown = connectors.data?.filter(({ name }) => item === "" || name === item)
  const one = item === "" ? undefined : shown?.[0]
  const { buttons, state } = jobColumns<ConnectorView>("connector", ({ options }) => options.isPaused === true, connectors.reload)
  return (
    <>
      {item === "" ? null : <ItemHead place="connectors" all="All connectors" name={item} />}
      <Problem of={connectors} />
      <Table<ConnectorView>
        label="Connectors"
        items={shown}
        id={({ name }) => name}
        none={
          item === ""
            ? "No connectors. A connector sends messages to a webhook, another broker, PostgreSQL or Parquet files."
            : "Connector not found."
        }
        columns={[
          { head: "Name", cell: ({ name }) => <NameLink place="connectors" name={name} /> },
          { head: "Type", cell: ({ options }) => options.type },
          state,
          { head: "Source", cell: ({ source }) => <Name text={source} /> },
          { head: "Target", cell: ({ target }) => <Name text={target} /> },
          figure("Sent", "sent"),
          figure("Failed", "failed"),
          figure("Lag", "lag"),
          buttons
        ]}
      />
      {item === "" ? <ConnectorForm done={connectors.reload} /> : null}
      {one === undefined ? null : (
        <>
          <ConnectorForm edited={one} done={connectors.reload} />
          <div class="charts">
            <LagCharts of="connectors" name={one.name} />
            <Options of={one.options} />
          </div>
          <Errors status={one.status} />
          <DeadLetters connector={one} />
        </>
      )}
    </>
  )
}
