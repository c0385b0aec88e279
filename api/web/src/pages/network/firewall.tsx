// The guests' firewall: its rule sets with their counters, tests of connections, and refusals (docs/admin/firewall.md).
import { signal } from "@preact/signals";
import { useEffect, useState } from "preact/hooks";
import { command, splitList } from "../domains/actions";
import { pathOf, post } from "../../api/api";
import { ruleOf, takesPorts, argsOfRule } from "./firewallrule";
import { DialogButton, useFields, type Field, type Values } from "../../components/form";
import { clock, count } from "../../components/format";
import { Command, DomainLinks, Table } from "../../components/parts";
import { may } from "../../api/rights";
import { events, useResource } from "../../api/store";
import { loaded, Loading } from "../../components/loading";
import type { CtlFirewallFlows, CtlFirewallTested, FirewallDomainFlow, FirewallSetStatus } from "../../api/types";

const AGAIN_MS = 10_000;
const TYPING_MS = 300;
const FLOWS_SHOWN = 100;

/** The last dry run, until the next change. */
const tried = signal<{ line: string; found: CtlFirewallFlows } | undefined>(undefined);

/** Repeats the test now and then, because labels change without events. query: null while it is incomplete. */
function useConnectionTest(query: object | null): { value?: CtlFirewallTested; problem?: string } {
  const [reply, setReply] = useState<{ key?: string; value?: CtlFirewallTested; problem?: string }>({});
  const key = JSON.stringify(query);
  const change = events.value.filter((event) => event.kind.startsWith("firewall-")).pop();
  useEffect(() => {
    let stale = false;
    let timer = 0;
    async function read() {
      if (!document.hidden)
        await post<CtlFirewallTested>("firewall/test", query!).then(
          (value) => stale || setReply({ key, value }),
          (error) => stale || setReply({ key, problem: error.message }),
        );
      if (!stale) timer = window.setTimeout(read, AGAIN_MS);
    }
    if (query !== null) timer = window.setTimeout(read, TYPING_MS);
    return () => ((stale = true), clearTimeout(timer));
  }, [key, change]);
  return reply.key === key ? reply : {};
}

function Remarks({ texts, problem }: { texts?: string[]; problem?: string }) {
  return (
    <>
      {problem && <p class="state bad">{problem}</p>}
      {texts?.map((text) => (
        <p class="muted">Note: {text}.</p>
      ))}
    </>
  );
}

// ---- changes

interface ChangeProps {
  label: string;
  opener?: string;
  title: string;
  text?: string;
  fields?: Field[];
  danger?: boolean;
  plain?: boolean;
  /** What follows `clusterctl fw`. */
  args: (draft: Values) => string[];
  request: (draft: Values) => [method: string, path: string, body?: object];
}

const dryField: Field = { name: "dry", type: "checkbox", label: "Only try it on the connections of the last hour" };

/** A change of a rule set, or its dry run. */
function Change({ text, fields = [], args, request, ...rest }: ChangeProps) {
  const line = (draft: Values) => command("fw", ...args(draft), ...(draft.dry ? ["--dry-run"] : []));

  async function run(draft: Values) {
    const [method, path, body] = request(draft);
    const found = await post<CtlFirewallFlows>(draft.dry ? `${path}?dry_run=true` : path, body, method);
    tried.value = draft.dry ? { line: line(draft), found } : undefined;
    if (draft.dry) scrollTo(0, 0);
  }

  return (
    <DialogButton
      {...rest}
      offered={may("cluster")}
      text={text ? () => text : undefined}
      fields={[...fields, dryField]}
      command={line}
      run={run}
    />
  );
}

const ruleFields: Field[] = [
  {
    name: "direction",
    label: "Connections",
    options: [
      ["in", "To the domains that use the set"],
      ["out", "From them; then only such rules allow any"],
      ["infra", "Exception: from them to the hosts or their servers"],
      ["spoof", "Exception: they may send from addresses of hosts or servers"],
    ],
  },
  {
    name: "protocol",
    label: "Protocol",
    options: [
      ["tcp", "TCP"],
      ["udp", "UDP"],
      ["sctp", "SCTP"],
      ["icmp", "ICMP"],
      ["other", "Another IP protocol"],
      ["any", "Any"],
      ["none", "None: allow nothing"],
    ],
  },
  {
    name: "number",
    label: "Its number: 47 is GRE, 50 ESP, 112 VRRP",
    example: "112",
    when: ({ protocol }) => protocol === "other",
  },
  { name: "ports", label: "Port or range; empty: all", example: "443", optional: true, when: takesPorts },
  {
    name: "peer",
    label: "The other side: any, a subnet, a domain, or @ and a label",
    example: "@tier=app",
    when: ({ protocol }) => protocol !== "none",
  },
  { name: "comment", label: "Comment", optional: true },
];

/** Without a set the user names one. */
function AddRule({ set }: { set?: string }) {
  const nameOf = (draft: Values) => set ?? draft.set!;
  return (
    <Change
      label="Add"
      opener={set ? "Add rule" : "New rule"}
      title={set ? `Add a rule to set ${set}` : "Add a rule"}
      fields={set ? ruleFields : [{ name: "set", label: "Rule set; a new name creates one" }, ...ruleFields]}
      args={(draft) => ["add", nameOf(draft) || "SET", ...argsOfRule(draft)]}
      request={(draft) => ["POST", pathOf("rule-sets", nameOf(draft), "rules"), { rule: ruleOf(draft) }]}
    />
  );
}

function SetActions({ set: { name, who } }: { set: FirewallSetStatus }) {
  const use = (verb: string) => ({
    args: (draft: Values) => [verb, name, "--for", splitList(draft.who!).join(",") || "WHO"],
    request: (draft: Values): [string, string, object] => [
      "POST",
      pathOf("rule-sets", name, verb),
      { who: splitList(draft.who!) },
    ],
  });
  return (
    <div class="actions">
      <AddRule set={name} />
      <Change
        label="Use"
        title={`Use rule set ${name}`}
        text="These domains then accept only the connections that a rule allows, unless all rules are exceptions."
        fields={[{ name: "who", label: "Domains, @ and a label, or @all", example: "db1 @tier=db" }]}
        {...use("use")}
      />
      {who.length > 0 ? (
        <Change
          danger
          label="Stop using"
          title={`Stop using rule set ${name}`}
          text="A domain that uses no set accepts all connections."
          fields={[{ name: "who", label: "For", options: who.map((token) => [token]) }]}
          {...use("unuse")}
        />
      ) : (
        <Change
          danger
          label="Delete"
          title={`Delete rule set ${name}`}
          args={() => ["delete", name]}
          request={() => ["DELETE", pathOf("rule-sets", name)]}
        />
      )}
    </div>
  );
}

// ---- the parts of the page

function SetPanel({ set }: { set: FirewallSetStatus }) {
  const { name, who, rules } = set;
  const lastOut = (text: string) => text.startsWith("out") && rules.filter((r) => r.text.startsWith("out")).length < 2;
  return (
    <section class="panel" aria-label={`Rule set ${name}`} data-set={name}>
      <header class="title">
        <h2>{name}</h2>
        <SetActions set={set} />
      </header>
      {who.length > 0 ? (
        <p>
          Used for {who.join(", ")}: {count(set.domain_count, "domain")} <DomainLinks names={set.domains} />
          <br />
          <span class="muted">
            Refused: {count(set.refused_in, "frame")} in, {count(set.refused_out, "frame")} out
          </span>
        </p>
      ) : (
        <p class="muted">Not in use.</p>
      )}
      <Table columns={["Allows", "Connections", "Comment", ""]}>
        {rules.map(({ id, text, connections, comment }) => (
          <tr key={id}>
            <th scope="row">{text}</th>
            <td>{connections}</td>
            <td>{comment}</td>
            <td class="actions">
              <Change
                plain
                danger
                label="Remove"
                title={`Remove the rule ${text}`}
                text={
                  lastOut(text)
                    ? "Without this rule the set no longer limits outgoing connections."
                    : "Connections that only this rule allows are cut."
                }
                args={() => ["remove", name, ...text.split(" ")]}
                request={() => ["DELETE", pathOf("rule-sets", name, "rules", String(id))]}
              />
            </td>
          </tr>
        ))}
      </Table>
    </section>
  );
}

function FlowTable({ flows, dry }: { flows: FirewallDomainFlow[]; dry?: boolean }) {
  if (flows.length === 0) return null;
  return (
    <>
      <Table columns={["Domain", "Service", "Other side", "Count", "Last", "Verdict"]}>
        {flows.slice(0, FLOWS_SHOWN).map((flow) => (
          <tr data-flow={flow.domain}>
            <th scope="row">
              <DomainLinks names={[flow.domain]} />
            </th>
            <td>
              {flow.direction} {flow.service}
            </td>
            <td>
              {flow.peer_domain} <span class="muted">{flow.peer_ip || flow.peer_mac}</span>
            </td>
            <td>{flow.count}</td>
            <td>{clock(flow.last_ms)}</td>
            <td>
              <span class={`state ${flow.refused ? "bad" : "good"}`}>
                {dry && "would be "}
                {flow.refused ? "refused" : "allowed"}
                {flow.spoofed && ": it posed as this side"}
              </span>
            </td>
          </tr>
        ))}
      </Table>
      {flows.length > FLOWS_SHOWN && <p class="muted">The command lists {flows.length - FLOWS_SHOWN} older ones.</p>}
    </>
  );
}

function DryRun({ line, found }: { line: string; found: CtlFirewallFlows }) {
  return (
    <section class="panel" aria-label="Dry run">
      <h2>Dry run</h2>
      <p role="status">
        {found.since_ms > 0
          ? `Of ${count(found.judged, "flow")} seen since ${clock(found.since_ms)}, ${found.flows.length} would change.`
          : "The hosts have seen no flows yet."}{" "}
        Nothing was changed.
      </p>
      <FlowTable flows={found.flows} dry />
      <Remarks texts={found.notes} />
      <Command text={line} />
    </section>
  );
}

const testFields: Field[] = [
  { name: "source", label: "From a domain or address", example: "web1" },
  { name: "target", label: "To", example: "db1" },
  { name: "service", label: "TCP port, udp/PORT, icmp or ip/NUMBER", example: "5432" },
];

function TestPanel() {
  const [{ source, target, service }, inputs] = useFields(testFields);
  const query = source && target && service ? { from: source, to: target, service } : null;
  const { value, problem } = useConnectionTest(query);
  return (
    <section class="panel audit" aria-label="Test a connection">
      <h2>Test a connection</h2>
      <div class="filters">{inputs}</div>
      <div role="status">
        {value?.verdicts.map(({ domain, direction, allowed, why }) => (
          <p>
            <span class={`state ${allowed ? "good" : "bad"}`}>
              {domain}, {direction}: {why}
            </span>
          </p>
        ))}
        <Remarks texts={value?.notes} problem={problem} />
      </div>
      <Command text={command("fw", "test", source || "FROM", `${target || "TO"}:${service || "PORT"}`)} />
    </section>
  );
}

function LogPanel() {
  const value = useResource<CtlFirewallFlows>("firewall/log", AGAIN_MS);
  if (!loaded(value)) return <Loading reply={value} />;
  return (
    <section class="panel" aria-label="Refusals">
      <h2>Refused in the last hour</h2>
      <FlowTable flows={value.flows} />
      {value.flows.length === 0 && <p class="muted">Nothing.</p>}
      <Remarks texts={value.notes} />
      <Command text={command("fw", "log")} />
    </section>
  );
}

export function FirewallPage() {
  const value = useResource<{ sets: FirewallSetStatus[]; unprotected: number; notes: string[] }>("firewall", AGAIN_MS);
  useEffect(() => () => void (tried.value = undefined), []);
  if (!loaded(value)) return <Loading reply={value} title="Firewall" />;
  return (
    <>
      <header class="title">
        <h1>Firewall</h1>
        <div class="actions">
          <AddRule />
        </div>
      </header>
      {tried.value && <DryRun {...tried.value} />}
      {value.sets.map((set) => (
        <SetPanel key={set.name} set={set} />
      ))}
      {value.sets.length === 0 && <p class="empty">There is no rule set. All domains accept all connections.</p>}
      {!!value.sets.length && value.unprotected > 0 && (
        <p class="muted">Without a set, and open to all connections: {count(value.unprotected, "domain")}.</p>
      )}
      <Remarks texts={value.notes} />
      <TestPanel />
      {!!value.sets.length && <LogPanel />}
    </>
  );
}
