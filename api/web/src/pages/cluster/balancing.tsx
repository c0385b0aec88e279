// Balancing: its policy, the proposed moves, the load of the hosts, and past moves (docs/admin/scheduling.md).
import { useState } from "preact/hooks";
import { post } from "../../api/api";
import { may } from "../../api/rights";
import { reload, useResource } from "../../api/store";
import type { BalanceHost, BalanceReport, CtlPlanned } from "../../api/types";
import { clock, count } from "../../components/format";
import { loaded, Loaded, Loading } from "../../components/loading";
import { ActionButton, Bar, Command, DomainLinks, State, Table } from "../../components/parts";
import { throwRefusals } from "../../components/refusals";
import { command } from "../domains/actions";
import { LoadHistory } from "./loadhistory";
import { saveSettings, SettingsForm, useSettings } from "./settingsform";
import "./balancing.css";

const PATH = "cluster/balance";
const REFRESH_MS = 5000;
const HOSTS_SHOWN = 8;

type Plan = CtlPlanned & { balance: BalanceReport };

const titleOf = (report: BalanceReport, policy: string) => report.policies.find((one) => one.policy === policy)?.title;

function Policy({ report, chosen, choose }: { report: BalanceReport; chosen: string; choose: (to: string) => void }) {
  const label = chosen === "off" ? "Switch balancing off" : `Switch to “${titleOf(report, chosen)}”`;
  return (
    <section class="panel" aria-label="Policy">
      <h2>Policy</h2>
      <fieldset class="choice policies">
        <legend>Select a policy to see what it would do.</legend>
        {report.policies.map(({ policy, title, text }) => (
          <label key={policy}>
            <input
              type="radio"
              name="policy"
              value={policy}
              checked={policy === chosen}
              onChange={() => choose(policy)}
            />
            <span>
              <b>{title}</b>
              {policy === report.policy && <span class="state good">in use</span>}
            </span>
            <span class="muted">{text}</span>
          </label>
        ))}
      </fieldset>
      {chosen !== report.policy && (
        <div class="actions">
          <ActionButton
            offered={may("cluster")}
            kind="primary"
            title={label}
            command={command("balance", "set", chosen)}
            run={() => saveSettings({ balance: chosen }).then(() => reload(PATH))}
          >
            {label}
          </ActionButton>
          <span class="muted">This is only a preview: the cluster still uses “{titleOf(report, report.policy)}”.</span>
        </div>
      )}
    </section>
  );
}

function ProposedMoves({ plan: { steps, balance }, path }: { plan: Plan; path: string }) {
  const policy = balance.planned_policy;
  const preview = policy !== balance.policy;
  const option = preview ? ["--policy", policy] : [];
  const apply = () =>
    post<Plan>(`${PATH}/apply`, { policy, steps: steps.map(({ domain, to }) => ({ domain, to })) })
      .then((started) => throwRefusals(started.steps))
      .finally(() => reload(path));
  return (
    <section class="panel" aria-label="Proposed moves">
      <header class="title">
        <h2>Proposed moves {preview && <small>preview of “{titleOf(balance, policy)}”</small>}</h2>
        <div class="actions">
          <ActionButton
            offered={may("hosts") && steps.length > 0}
            disabled={!!balance.blocker}
            kind={preview ? undefined : "primary"}
            title={`Start ${count(steps.filter((step) => !step.after).length, "move")}`}
            command={command("balance", "apply", ...option)}
            run={apply}
          >
            Apply now
          </ActionButton>
        </div>
      </header>
      <p role="status">{balance.summary}</p>
      {steps.length > 0 && (
        <Table columns={["Domain", "Move", "Reason", "Effect"]}>
          {steps.map(({ domain, from, to, after, reason, effect }) => (
            <tr data-move={domain}>
              <th scope="row">
                <DomainLinks names={[domain]} />
              </th>
              <td>
                {from} → {to} {after > 0 && <small>in a later round, after {steps[after - 1]!.domain}</small>}
              </td>
              <td>{reason}</td>
              <td class="lines">{effect.replace("; ", "\n")}</td>
            </tr>
          ))}
        </Table>
      )}
      <Command text={command("balance", "status", ...option)} />
    </section>
  );
}

function Share({ name, now, after }: { name: string; now: number; after: number }) {
  return (
    <>
      <dt>{name}</dt>
      <dd>
        <Bar share={now / 100} label={`${name} now`} />
        {after !== now && <Bar share={after / 100} label={`${name} after the moves`} />}
      </dd>
      <dd>
        {after !== now && `${now} → `}
        {after} %
      </dd>
    </>
  );
}

/** Of many hosts, returns the busiest and the idlest ones, in the same order. */
function extremes(hosts: BalanceHost[]): BalanceHost[] {
  const middle = [...hosts].sort((a, b) => a.cpu_percent - b.cpu_percent).slice(HOSTS_SHOWN / 2, -HOSTS_SHOWN / 2);
  return hosts.filter((host) => !middle.includes(host));
}

function HostLoads({ plan }: { plan: Plan }) {
  const { hosts } = plan.balance;
  const shown = extremes(hosts);
  return (
    <div class="two">
      <section class="panel" aria-label="Load of the hosts">
        <h2>Load now{plan.steps.length > 0 && ", and after the moves"}</h2>
        <ul class="host-loads">
          {shown.map((host) => (
            <li key={host.host} data-load={host.host}>
              <span>
                <b>{host.host}</b>{" "}
                <small>
                  {host.domains !== host.domains_after && `${host.domains} → `}
                  {count(host.domains_after, "domain")}
                  {host.note && `; ${host.note}`}
                </small>
              </span>
              <dl>
                <Share name="CPU" now={host.cpu_percent} after={host.cpu_percent_after} />
                <Share name="Memory" now={host.memory_percent} after={host.memory_percent_after} />
              </dl>
            </li>
          ))}
        </ul>
        <p class="muted">
          CPU: the average of 10 minutes. Memory: allocated to domains.{" "}
          {shown.length < hosts.length && (
            <>
              These are the busiest and the idlest of <a href="#/hosts">{hosts.length} hosts</a>.
            </>
          )}
        </p>
      </section>
      <LoadHistory hosts={shown.map(({ host }) => host)} />
    </div>
  );
}

function PastMoves({ history }: BalanceReport) {
  return (
    <section class="panel" aria-label="Past moves">
      <h2>Past moves</h2>
      {history.length === 0 ? (
        <p class="muted">Balancing has moved no domain recently.</p>
      ) : (
        <Table columns={["Time", "Domain", "Move", "Reason", "Started", "Result"]}>
          {history.map(({ task, time_ms, domain, from, to, reason, automatic, state, error }) => (
            <tr key={task} data-moved={domain}>
              <td class="muted">{clock(time_ms)}</td>
              <th scope="row">
                <DomainLinks names={[domain]} />
              </th>
              <td>
                {from} → {to}
              </td>
              <td>{reason}</td>
              <td>{automatic ? "automatically" : "by hand"}</td>
              <td>
                <State state={state} /> {error}
              </td>
            </tr>
          ))}
        </Table>
      )}
      <Command text={command("balance", "history")} />
    </section>
  );
}

export function BalancingPage() {
  const [chosen, choose] = useState("");
  const current = useResource<Plan>(PATH, REFRESH_MS);
  const path = chosen && loaded(current) && chosen !== current.balance.policy ? `${PATH}?policy=${chosen}` : PATH;
  const plan = useResource<Plan>(path, REFRESH_MS);
  const settings = useSettings();
  if (!loaded(current)) return <Loading reply={current} title="Balancing" />;
  const report = current.balance;
  return (
    <>
      <header class="title">
        <h1>Balancing</h1>
        <p class="muted" role="status">
          {report.status}
        </p>
      </header>
      <Policy report={report} chosen={chosen || report.policy} choose={choose} />
      <Loaded reply={plan}>{(shown) => <ProposedMoves plan={shown} path={path} />}</Loaded>
      <HostLoads plan={loaded(plan) ? plan : current} />
      <PastMoves {...report} />
      <Loaded reply={settings}>
        {(all) => <SettingsForm title="Tuning" settings={all.filter(({ name }) => name.startsWith("balance-"))} />}
      </Loaded>
    </>
  );
}
