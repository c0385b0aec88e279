// Live updates: which domains run an outdated QEMU, and how each gets the installed one (docs/admin/live-update.md).
import { useState } from "preact/hooks";
import { pathOf, post } from "../../api/api";
import { may } from "../../api/rights";
import { domains, hosts, tasks, useResponse } from "../../api/store";
import type { CtlPlanned, Host, PlanUpdate } from "../../api/types";
import { useAction, useFields } from "../../components/form";
import { clock, count, duration } from "../../components/format";
import { loaded, Loaded } from "../../components/loading";
import { Button, Command, Dialog, DomainLinks, Refusal, State, Table } from "../../components/parts";
import { throwRefusals } from "../../components/refusals";
import { SettingsForm, useSettings } from "../cluster/settingsform";
import { command } from "../domains/actions";

const UPDATES_SHOWN = 20;
const METHODS: Record<PlanUpdate["method"], string> = {
  current: "not needed",
  in_place: "in place",
  migration: "by a migration to",
  busy: "not now",
  impossible: "impossible",
};

function UpdateDialog({ host: { name: host, probing }, onClose }: { host: Host; onClose: () => void }) {
  const [values, inputs] = useFields([
    { name: "in_place", type: "checkbox", label: "Only in place: migrate no domain" },
    { name: "all", type: "checkbox", label: "Also domains that have the installed QEMU already" },
  ]);
  const body = { in_place: !!values.in_place, force: !!values.all };
  const path = pathOf("hosts", host, "live-update");
  // After an installation the host first has to probe its new QEMU.
  const plan = useResponse(
    () => (probing ? undefined : post<CtlPlanned>(`${path}?dry_run=true`, body)),
    [probing, ...Object.values(body)],
  );
  const possible = loaded(plan) && plan.updates.some(({ method }) => method === "in_place" || method === "migration");
  const title = `Update the domains of ${host}`;
  const line = command(
    "live-update",
    "--host",
    host,
    ...(body.in_place ? ["--in-place"] : []),
    ...(body.force ? ["--force"] : []),
  );
  const { busy, refusal, perform } = useAction(onClose);

  function submit(event: Event) {
    event.preventDefault();
    perform(title, line, async () => throwRefusals((await post<CtlPlanned>(path, body)).updates));
  }

  return (
    <Dialog wide title={title} onClose={onClose}>
      <form onSubmit={submit}>
        {inputs}
        <Loaded reply={plan}>
          {({ updates }) => (
            <Table columns={["Domain", "Runs in", "Update"]}>
              {updates.map(({ domain, running_qemu, method, destination, reason }) => (
                <tr key={domain}>
                  <th scope="row">{domain}</th>
                  <td>QEMU {running_qemu}</td>
                  <td>
                    {METHODS[method]} {destination} <p class="muted">{reason}</p>
                  </td>
                </tr>
              ))}
            </Table>
          )}
        </Loaded>
        <Refusal text={refusal} />
        <Command text={line} />
        <footer>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" kind="primary" disabled={busy || !possible}>
            Update
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}

function HostRow({ host }: { host: Host }) {
  const [open, setOpen] = useState(false);
  const running = domains.value.filter((domain) => domain.host === host.name && domain.run);
  const outdated = running.filter((domain) => domain.conditions.some(({ type }) => type === "qemu-outdated"));
  const online = host.state === "online";
  return (
    <tr data-qemu={host.name}>
      <th scope="row">{host.name}</th>
      <td>QEMU {host.qemu_version}</td>
      <td>
        {!online ? (
          <State state={host.state} />
        ) : outdated.length > 0 ? (
          <p>
            <span class="state busy">
              {outdated.length} of {running.length} outdated:
            </span>{" "}
            <DomainLinks names={outdated.map(({ name }) => name)} />
          </p>
        ) : running.length > 0 ? (
          <span class="state good">{count(running.length, "domain")} up to date</span>
        ) : (
          <span class="state idle">no running domains</span>
        )}
      </td>
      <td class="actions">
        <Button offered={may("migrate") && online && running.length > 0} onClick={() => setOpen(true)}>
          Update…
        </Button>
        {open && <UpdateDialog host={host} onClose={() => setOpen(false)} />}
      </td>
    </tr>
  );
}

function RecentUpdates() {
  const updates = tasks.value
    .filter(({ kind }) => kind === "live_update")
    .slice(-UPDATES_SHOWN)
    .reverse();
  if (updates.length === 0) return null;
  return (
    <section class="panel" aria-label="Recent updates">
      <h2>Recent updates in place</h2>
      <Table columns={["Time", "Domain", "QEMU", "Result"]}>
        {updates.map(({ id, created_ms, domain, old_qemu, new_qemu, state, reason, figures }) => (
          <tr key={id} data-updated={domain}>
            <td class="muted">{clock(created_ms)}</td>
            <th scope="row">
              <DomainLinks names={[domain]} />
            </th>
            <td>
              {old_qemu} {new_qemu && `→ ${new_qemu}`}
            </td>
            <td>
              <State state={state} />{" "}
              <small>{state === "done" && figures ? `downtime ${duration(figures.downtime_ms)}` : reason}</small>
            </td>
          </tr>
        ))}
      </Table>
    </section>
  );
}

export function LiveUpdatePage() {
  return (
    <>
      <header class="title">
        <h1>Live update</h1>
      </header>
      <p class="muted">
        After you upgrade QEMU on a host, running domains still use the old one. A live update gives them the new one
        without a restart: in place if they have shared memory, or else by a migration.{" "}
        <a href="#/maintenance">Maintenance</a> does this for all hosts in turn.
      </p>
      <section class="panel" aria-label="QEMU of the hosts">
        <Table columns={["Host", "Installed", "Domains", ""]}>
          {hosts.value.map((host) => (
            <HostRow key={host.name} host={host} />
          ))}
        </Table>
      </section>
      <RecentUpdates />
      <Loaded reply={useSettings()}>
        {(all) => <SettingsForm title="Shared memory" settings={all.filter(({ name }) => name === "live-update")} />}
      </Loaded>
    </>
  );
}
