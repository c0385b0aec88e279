// Projects with what they are given, their usage and their quotas (docs/admin/projects.md).
import { command } from "../domains/actions";
import { pathOf, post, targetProject } from "../../api/api";
import { DialogButton, type Field, type Values } from "../../components/form";
import { bytes, GIB } from "../../components/format";
import { Bar, DomainLinks, Table } from "../../components/parts";
import { may } from "../../api/rights";
import { domains, useList } from "../../api/store";
import { loaded, Loading } from "../../components/loading";
import type { Project, QuotaUsage } from "../../api/types";

const LISTS = ["pools", "networks", "repositories", "templates"] as const;

/** unit: in which the form takes a size. */
const RESOURCES: Record<string, { title: string; unit?: "G" | "K" }> = {
  vcpus: { title: "vCPUs" },
  memory: { title: "Memory", unit: "G" },
  storage: { title: "Storage", unit: "G" },
  domains: { title: "Domains" },
  volumes: { title: "Volumes" },
  snapshots: { title: "Snapshots" },
  backups: { title: "Backups" },
  "user-data": { title: "User-data", unit: "K" },
};

const scaleOf = (resource: string) => ({ G: GIB, K: 1024, "": 1 })[RESOURCES[resource]?.unit ?? ""];
const namesOf = (text = "") => text.split(/[\s,]+/).filter(Boolean);

function fieldsOf(project?: Project): Field[] {
  return [
    { name: "name", label: "Name", initial: project?.name },
    ...LISTS.map((name) => ({
      name,
      label: `May use these ${name}`,
      optional: true,
      initial: project?.[name].join(", "),
    })),
    ...Object.entries(RESOURCES).map(([name, { title, unit }]) => {
      const quota = project?.quotas.find(({ resource }) => resource === name);
      return {
        name,
        label: unit ? `${title} (${unit}iB)` : title,
        optional: true,
        example: "no quota",
        pattern: unit ? "[0-9]+([.][0-9]+)?" : "[0-9]+",
        initial: quota && String(quota.limit / scaleOf(name)),
      };
    }),
  ];
}

const limitOf = (draft: Values, resource: string) => Math.round(Number(draft[resource]) * scaleOf(resource));

function optionValue(draft: Values, key: string): string {
  if (!draft[key] || !RESOURCES[key]) return namesOf(draft[key]).join(",") || "none";
  return draft[key].includes(".") ? String(limitOf(draft, key)) : draft[key] + (RESOURCES[key].unit ?? "");
}

/** Without a project it creates one. */
function EditProject({ project }: { project?: Project }) {
  const fields = fieldsOf(project);
  const options = (draft: Values) =>
    fields
      .filter(({ name, initial = "" }) => draft[name] !== initial && (project || name !== "name"))
      .flatMap(({ name }) => [`--${name}`, optionValue(draft, name)]);
  const body = (draft: Values) => ({
    id: project?.id,
    name: draft.name,
    ...Object.fromEntries(LISTS.map((list) => [list, namesOf(draft[list])])),
    quotas: Object.keys(RESOURCES)
      .filter((resource) => draft[resource])
      .map((resource) => ({ resource, limit: limitOf(draft, resource) })),
  });
  return (
    <DialogButton
      offered={may("cluster")}
      plain={!!project}
      label={project ? "Save" : "Create"}
      opener={project ? "Edit" : "New project"}
      title={project ? `Edit project ${project.name}` : "Create a project"}
      fields={fields}
      command={(draft) =>
        command("project", project ? "set" : "create", project?.name ?? (draft.name || "NAME"), ...options(draft))
      }
      run={(draft) => post("projects", { project: body(draft), change: !!project })}
    />
  );
}

function Assign({ projects }: { projects: Project[] }) {
  return (
    <DialogButton
      offered={may("cluster") && projects.length > 0}
      label="Assign"
      title="Move a domain or volume to a project"
      text={() => "A domain takes its volumes, snapshots and backups along, and keeps running."}
      fields={[
        { name: "object", label: "Domain, or POOL/VOLUME" },
        {
          name: "project",
          label: "Project",
          optional: true,
          options: [...projects.map(({ name }) => [name]), ["", "None"]],
        },
      ]}
      command={({ object, project }) => command("project", "assign", project || "none", object || "DOMAIN")}
      run={({ object, project }) =>
        post("project-assignments", { project, [object!.includes("/") ? "volume" : "domain"]: object })
      }
    />
  );
}

function UsageRow({ resource, used, limit, unlimited }: QuotaUsage) {
  const amount = RESOURCES[resource]?.unit ? bytes : String;
  return (
    <tr data-resource={resource}>
      <th scope="row">{RESOURCES[resource]?.title ?? resource}</th>
      <td>{amount(used)}</td>
      <td>{unlimited ? <span class="muted">unlimited</span> : amount(limit)}</td>
      <td>{!unlimited && <Bar share={limit ? used / limit : 1} label={`${amount(used)} of ${amount(limit)}`} />}</td>
    </tr>
  );
}

function ProjectPanel({ project }: { project: Project }) {
  const { name } = project;
  const given = LISTS.filter((list) => project[list].length).map((list) => `${list} ${project[list].join(", ")}`);
  return (
    <section class="panel" aria-label={`Project ${name}`} data-project={name}>
      <header class="title">
        <h2>{name}</h2>
        <div class="actions">
          <EditProject project={project} />
          <DialogButton
            offered={may("cluster")}
            plain
            danger
            label="Delete"
            title={`Delete project ${name}`}
            text={() => "It has to be empty. The roles on it are revoked."}
            command={() => command("project", "delete", name)}
            run={() => post(pathOf("projects", name), {}, "DELETE")}
          />
        </div>
      </header>
      <p class="muted">May use {given.join("; ") || "nothing yet"}.</p>
      <Table columns={["Resource", "Used", "Quota", "Share"]}>
        {project.usage.map((usage) => (
          <UsageRow key={usage.resource} {...usage} />
        ))}
      </Table>
      <DomainLinks names={domains.value.filter((domain) => domain.project === name).map((domain) => domain.name)} />
    </section>
  );
}

/** Lets a user who has a choice say which project gets new domains and volumes. */
export function TargetProject({ projects }: { projects: Project[] }) {
  const own = projects.filter(({ name: project }) => may("create", { project }) || may("storage", { project }));
  if (own.length < (may("create") ? 1 : 2)) return null;
  return (
    <label>
      Project of new domains and volumes{" "}
      <select
        name="target-project"
        value={targetProject.value}
        onChange={(event) => (targetProject.value = event.currentTarget.value)}
      >
        <option value="">{may("create") ? "None" : "Choose one"}</option>
        {own.map(({ name }) => (
          <option value={name}>{name}</option>
        ))}
      </select>
    </label>
  );
}

export function ProjectsPage() {
  const projects = useList<Project>("projects");
  if (!loaded(projects)) return <Loading reply={projects} title="Projects" />;
  return (
    <>
      <header class="title">
        <h1>Projects</h1>
        <div class="actions">
          <Assign projects={projects} />
          <EditProject />
        </div>
      </header>
      {projects.map((project) => (
        <ProjectPanel key={project.id} project={project} />
      ))}
      {projects.length === 0 && (
        <p class="empty">None. A project gives a team its own domains and volumes, within quotas.</p>
      )}
    </>
  );
}
