// The rules for the placement of domains, and whether each is kept (docs/admin/scheduling.md).
import { useEffect, useState } from "preact/hooks";
import { command, splitList } from "../domains/actions";
import { pathOf, post } from "../../api/api";
import { DialogButton, type Field, type Values } from "../../components/form";
import { Command, DomainLinks, State, Table } from "../../components/parts";
import { may } from "../../api/rights";
import { domains, hosts, useList } from "../../api/store";
import { loaded, Loaded, Loading, type Reply } from "../../components/loading";
import type { PlanBreach, Rule } from "../../api/types";

const KINDS: Record<string, string> = {
  apart: "On different hosts",
  together: "On the same host",
  hosts: "Only on these hosts",
  "not-hosts": "Not on these hosts",
};

const namesHosts = ({ kind }: Values) => kind!.endsWith("hosts");

const fields: Field[] = [
  { name: "name", label: "Name" },
  { name: "who", label: "Domains, or @ and a label", example: "db1 db2 @tier=db" },
  { name: "kind", label: "Where they run", options: Object.entries(KINDS) },
  { name: "hosts", label: "Hosts", example: "hostA hostB", when: namesHosts },
  {
    name: "across",
    label: "Hosts with the same value of this label count as one",
    example: "rack",
    optional: true,
    when: ({ kind }) => kind === "apart",
  },
  { name: "soft", type: "checkbox", label: "Only a preference: it rules out no host" },
];

const ruleOf = (draft: Values): Rule => ({
  name: draft.name!,
  kind: draft.kind as Rule["kind"],
  soft: !!draft.soft,
  who: splitList(draft.who!),
  hosts: namesHosts(draft) ? splitList(draft.hosts!) : [],
  across: draft.kind === "apart" ? draft.across! : "",
});

function commandOf({ name, kind, soft, who, hosts, across }: Rule): string {
  const args = hosts.length > 0 ? [...hosts, "--for", who.join(",")] : who;
  const options = [...(across ? ["--across", across] : []), ...(soft ? ["--soft"] : [])];
  return command("rule", "create", name || "NAME", kind, ...args, ...options);
}

/** Returns the rules that are broken now. */
function useBreaches(rules: Rule[]): Reply<PlanBreach[]> {
  const [known, setKnown] = useState<{ rules: Rule[]; breaches: Reply<PlanBreach[]> }>();
  useEffect(() => {
    let stale = false;
    post<{ breaches: PlanBreach[] }>("cluster/plan", { query: "rules" }).then(
      ({ breaches }) => stale || setKnown({ rules, breaches }),
      (problem) => stale || setKnown({ rules, breaches: problem }),
    );
    return () => void (stale = true);
  }, [rules, domains.value, hosts.value.map((host) => host.labels).join()]);
  return known?.rules === rules ? known.breaches : undefined;
}

function RuleRow({ rule, breaches }: { rule: Rule; breaches?: PlanBreach[] }) {
  const breach = breaches?.find((one) => one.rule === rule.name);
  return (
    <tr data-rule={rule.name}>
      <th scope="row">{rule.name}</th>
      <td>
        <DomainLinks names={rule.who} />
      </td>
      <td>
        {KINDS[rule.kind] ?? rule.kind}
        {rule.hosts.length > 0 && `: ${rule.hosts.join(", ")}`}
        {rule.across && `, across ${rule.across}`} {rule.soft && <span class="muted">if possible</span>}
      </td>
      <td>
        {breach ? (
          <p class={`state ${rule.soft ? "busy" : "bad"}`}>broken: {breach.why}</p>
        ) : (
          <State state={breaches ? "ok" : "unknown"} />
        )}
      </td>
      <td class="actions">
        <DialogButton
          offered={may("cluster")}
          plain
          danger
          label="Delete"
          title={`Delete rule ${rule.name}`}
          command={() => command("rule", "delete", rule.name)}
          run={() => post(pathOf("rules", rule.name), {}, "DELETE")}
        />
      </td>
    </tr>
  );
}

export function RulesPage() {
  return (
    <Loaded reply={useList<Rule>("rules")} title="Placement rules">
      {(rules) => <Rules rules={rules} />}
    </Loaded>
  );
}

function Rules({ rules }: { rules: Rule[] }) {
  const breaches = useBreaches(rules);
  return (
    <>
      <header class="title">
        <h1>Placement rules</h1>
        <div class="actions">
          <DialogButton
            offered={may("cluster")}
            label="Add"
            opener="New rule"
            title="Add a rule"
            text={() => "A rule applies whenever the cluster chooses a host for a domain."}
            fields={fields}
            command={(draft) => commandOf(ruleOf(draft))}
            run={(draft) => post("rules", { rule: { ...ruleOf(draft), kind: draft.kind!.replace("-", "_") } })}
          />
        </div>
      </header>
      <section class="panel" aria-label="Rules">
        <Table columns={["Rule", "Domains", "Where they run", "State", ""]}>
          {rules.map((rule) => (
            <RuleRow key={rule.name} rule={rule} breaches={loaded(breaches) ? breaches : undefined} />
          ))}
        </Table>
        <Loading reply={breaches} text="Checking the rules…" />
        {rules.length === 0 && <p class="muted">None. Each domain can run on any host that has what it needs.</p>}
        <Command text={command("rule", "check")} />
      </section>
    </>
  );
}
