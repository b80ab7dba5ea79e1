// The jobs that apply documents, and the steps of one.
import { call, may } from "../api";
import { filter, type Query, useLoad } from "../hooks";
import { number } from "../numbers";
import { Card, Loaded, Page, Select, Status, Table } from "../ui";

const JobStatus = ({ of }: { of: string }) => <Status of={of} label={of === "refused" ? "rejected" : of} />;

export function Jobs({ query }: { query: Query }) {
  const state = useLoad(() => call("Documents.ListJobs"), [], 2);
  const isOpen = (job: string) => job === query.job && may("Documents.Job");
  return (
    <Page
      title="Jobs"
      lead="A job applies documents to all affected shards. The newest job is listed first."
      actions={
        <Select
          label="Status"
          name="state"
          value={query.state}
          of={[["", "any"], "running", "done", ["refused", "rejected"]]}
        />
      }
    >
      <Card>
        <Loaded state={state}>
          {({ jobs }) => (
            <Table
              label="Jobs"
              rows={jobs.filter((own) => !query.state || own.state === query.state)}
              empty="No jobs found."
              below={({ job }) => isOpen(job) && <Steps job={job} />}
              columns={[
                {
                  name: "Job",
                  as: "prose",
                  cell: ({ job }) =>
                    may("Documents.Job") ? (
                      <button
                        class="disclose"
                        title={job}
                        aria-expanded={isOpen(job)}
                        onClick={() => filter({ job: isOpen(job) ? "" : job })}
                      >
                        {job.slice(0, 24)}
                      </button>
                    ) : (
                      job.slice(0, 24)
                    ),
                },
                { name: "Status", cell: (own) => <JobStatus of={own.state} /> },
                { name: "Documents", as: "wide", cell: (own) => `${number(own.documents)}: ${own.kinds.join(", ")}` },
                { name: "Steps", as: "number", cell: (own) => `${number(own.done)} of ${number(own.steps)}` },
                { name: "Latest step", as: "prose wide", cell: (own) => own.detail },
              ]}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function Steps({ job }: { job: string }) {
  const state = useLoad(() => call("Documents.Job", { job }), [job], 2);
  return (
    <Loaded state={state}>
      {({ steps }) => (
        <Table
          label="Steps"
          rows={steps}
          least={12}
          columns={[
            { name: "Step", as: "prose", cell: (own) => own.name + (own.shard ? `, shard ${own.shard}` : "") },
            { name: "Status", cell: (own) => <JobStatus of={own.state} /> },
            { name: "Detail", as: "prose", cell: (own) => own.detail },
          ]}
        />
      )}
    </Loaded>
  );
}
