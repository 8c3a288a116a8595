/**
 * The schema registry: subjects with their versions, and where they are enforced.
 */
import { indentJson } from "@effectmq/schemas/json/ExactJson"
import type { SchemaCheckCount, SchemaVersion, SubjectSummary } from "@effectmq/schemas/admin/Registry"
import type { SchemaBinding } from "@effectmq/schemas/metadata/Registry"
import { useFilter } from "../address.js"
import { call, Refused } from "../api.js"
import { Act, ask } from "../ask.js"
import { useLive } from "../live.js"
import { number, short, visibleLines } from "../text.js"
import {
  actionsColumn,
  Ago,
  ChoiceField,
  Field,
  Form,
  InputField,
  ItemHead,
  More,
  Name,
  NameLink,
  Problem,
  SearchTable,
  Table,
  TextField,
  TextLine,
  useSearch
} from "../ui.js"

const levels = ["BACKWARD", "FORWARD", "FULL"].flatMap((level) => [level, `${level}_TRANSITIVE`]).concat("NONE")

const Bindings = ({ subject }: { readonly subject?: string }) => {
  const bindings = useLive<ReadonlyArray<SchemaBinding>>(["schema-bindings"])
  const checks = useLive<ReadonlyArray<SchemaCheckCount>>(["schema-checks"])
  const countsOf = ({ name, target }: SchemaBinding) =>
    checks.data?.filter((one) => one.target === target && one.name === name) ?? []
  const total = (key: "valid" | "invalid") => (binding: SchemaBinding) =>
    number(countsOf(binding).reduce((sum, one) => sum + one[key], 0))
  const lastError = (binding: SchemaBinding) => {
    const [last] = countsOf(binding)
      .flatMap((one) => one.lastError ?? [])
      .sort((left, right) => right.atMs - left.atMs)
    return last === undefined ? null : (
      <>
        <TextLine text={last.reason} /> <Name text={last.clientId} />, <Ago ms={last.atMs} />
      </>
    )
  }
  return (
    <>
      <h2>Bindings</h2>
      <Problem of={bindings} />
      <Table<SchemaBinding>
        label="Bindings"
        items={bindings.data?.filter((one) => subject === undefined || one.subject === subject)}
        id={(one) => `${one.target}/${one.name}`}
        none="No bindings. Add one on a subject's page to validate messages."
        columns={[
          { head: "Bound", cell: (one) => <Name text={`${one.target} ${one.name}`} /> },
          { head: "Subject", cell: (one) => <NameLink place="schemas" name={one.subject} /> },
          {
            head: "If invalid",
            cell: (one) =>
              one.deadLetterTopic === undefined ? one.onInvalid : <NameLink place="topics" name={one.deadLetterTopic} />
          },
          { head: "Valid", cell: total("valid"), right: true },
          { head: "Invalid", cell: total("invalid"), right: true },
          { head: "Last error", cell: lastError },
          actionsColumn((one) => (
            <Act
              label="Unbind"
              question={`Stop validating messages for the ${one.target} ${short(one.name)}?`}
              act={() => call(["schema-bindings", one.target, one.name], { method: "DELETE" })}
              done={bindings.reload}
            />
          ))
        ]}
      />
      {subject === undefined ? null : (
        <More label="Add a binding">
          <Form
            label="Bind"
            send={async (field) => {
              const onInvalid = field("onInvalid")
              const body = {
                subject,
                onInvalid,
                deadLetterTopic: onInvalid === "dead-letter" ? field("deadLetterTopic") : undefined
              }
              const path = ["schema-bindings", field("target"), field("name")]
              const put = (mustBeNew: boolean) => call(path, { method: "PUT", body, mustBeNew })
              return put(true).then(bindings.reload, (error) => {
                if (!(error instanceof Refused && error.error === "Exists")) throw error
                return ask({
                  label: "Replace",
                  question: `Replace the binding? At present, ${short(error.message)}. Its messages will only be checked against ${short(subject)}.`,
                  act: () => put(false),
                  done: bindings.reload
                })
              })
            }}
          >
            <Field label="To">
              <select name="target">
                <option value="topic">stored topic</option>
                <option value="filter">MQTT filter</option>
                <option value="exchange">AMQP exchange</option>
              </select>
            </Field>
            <InputField label="Name or filter" name="name" required autocomplete="off" />
            <ChoiceField label="If invalid" name="onInvalid" choices={["refuse", "dead-letter", "count"]} />
            <InputField label="Dead-letter topic" name="deadLetterTopic" autocomplete="off" />
          </Form>
        </More>
      )}
    </>
  )
}

const Register = ({ of, done }: { readonly of?: SubjectSummary; readonly done: () => void }) => (
  <More label={of === undefined ? "Add a subject" : "Add a version"}>
    <Form
      label="Register"
      send={async (field) => {
        const body = { type: of?.type ?? field("type"), schema: field("schema") }
        await call(["schemas", of?.subject ?? field("subject"), "versions"], {
          method: "POST",
          body,
          mustBeNew: of === undefined
        })
        done()
      }}
    >
      {of === undefined ? (
        <>
          <InputField label="Subject" name="subject" required placeholder="orders-value" autocomplete="off" />
          <Field label="Type">
            <select name="type">
              <option value="JSON">JSON Schema</option>
              <option value="AVRO">Avro</option>
              <option value="PROTOBUF">Protobuf</option>
            </select>
          </Field>
        </>
      ) : null}
      <TextField label="Schema" name="schema" required rows={6} cols={50} spellcheck={false} />
    </Form>
  </More>
)

const textOf = ({ schema, type }: SchemaVersion): string => visibleLines(type === "PROTOBUF" ? schema : indentJson(schema))

interface DeleteSchemaProps {
  readonly label: string
  readonly what: string
  readonly path: ReadonlyArray<string>
  /** It is soft-deleted already. */
  readonly isDeleted: boolean
  readonly done: () => void
}

const DeleteSchema = ({ done, isDeleted, label, path, what }: DeleteSchemaProps) => (
  <Act
    label={isDeleted ? `${label} permanently` : label}
    question={`Delete ${what}? ${isDeleted ? "Records that use its ids can no longer be decoded." : "Its ids can still be read."}`}
    act={(consent) => call(path, { method: "DELETE", query: { permanent: String(isDeleted), ...consent } })}
    done={done}
  />
)

const OneSubject = ({ subject }: { readonly subject: string }) => {
  const summary = useLive<SubjectSummary>(["schemas", subject])
  const [chosen, choose] = useFilter("version")
  const { data } = summary
  const versions = [...(data?.versions ?? []), ...(data?.deletedVersions ?? [])].sort((left, right) => right - left)
  const version = versions.find((one) => String(one) === chosen) ?? data?.versions.at(-1) ?? versions[0]
  const shown = useLive<SchemaVersion>(version === undefined ? undefined : ["schemas", subject, "versions", String(version)])
  return (
    <>
      <ItemHead place="schemas" all="All subjects" name={subject}>
        {data && (
          <DeleteSchema
            label="Delete subject"
            what={`the subject ${short(subject)} with all its versions`}
            path={["schemas", subject]}
            isDeleted={data.versions.length === 0}
            done={() => location.assign("#/schemas")}
          />
        )}
      </ItemHead>
      <Problem of={summary} />
      {data === undefined ? null : (
        <>
          <div class="row">
            <Field label="Version">
              <select value={String(version)} onChange={(event) => choose(event.currentTarget.value)}>
                {versions.map((one) => (
                  <option key={one} value={one}>
                    {data.deletedVersions.includes(one) ? `${one}, deleted` : one}
                  </option>
                ))}
              </select>
            </Field>
            <DeleteSchema
              label="Delete version"
              what={`version ${version} of ${short(subject)}`}
              path={["schemas", subject, "versions", String(version)]}
              isDeleted={data.deletedVersions.some((one) => one === version)}
              done={summary.reload}
            />
          </div>
          <p class="quiet">
            {data.type}, id {shown.data?.id ?? "…"}, compatibility {data.compatibility}, mode {data.mode}
          </p>
          {shown.data === undefined ? null : <pre>{textOf(shown.data)}</pre>}
          <Register of={data} done={summary.reload} />
          <More label="Change the compatibility">
            <Form
              key={data.compatibility}
              label="Save"
              send={(field) =>
                call(["schema-config"], { method: "PATCH", body: { subject, compatibility: field("level") } }).then(
                  summary.reload
                )
              }
            >
              <ChoiceField label="Compatibility" name="level" choices={levels} chosen={data.compatibility} />
            </Form>
          </More>
          <Bindings subject={subject} />
        </>
      )}
    </>
  )
}

const AllSubjects = () => {
  const search = useSearch()
  const subjects = useLive<ReadonlyArray<SubjectSummary>>(["schemas"], search.query)
  return (
    <>
      <SearchTable<SubjectSummary>
        label="Subjects"
        searchLabel="Subject contains"
        search={search}
        list={subjects}
        id={(one) => one.subject}
        none="No subjects."
        columns={[
          { head: "Subject", cell: (one) => <NameLink place="schemas" name={one.subject} /> },
          { head: "Type", cell: (one) => one.type },
          { head: "Latest version", cell: (one) => one.versions.at(-1) ?? "deleted", right: true },
          { head: "Id", cell: (one) => one.id, right: true },
          { head: "Compatibility", cell: (one) => one.compatibility }
        ]}
      />
      <Register done={subjects.reload} />
      <Bindings />
    </>
  )
}

export const Schemas = ({ item }: { readonly item: string }) => (item === "" ? <AllSubjects /> : <OneSubject subject={item} />)
