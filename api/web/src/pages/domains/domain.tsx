// The page of a domain: its actions and its tabs.
import { useState } from "preact/hooks";
import { pageOf, pathOf } from "../../api/api";
import { may, type Right } from "../../api/rights";
import { domainByName, refresh, useResource, useResponse } from "../../api/store";
import type { Domain, DomainInFull } from "../../api/types";
import { Conditions } from "../../components/conditions";
import { loaded, Loaded } from "../../components/loading";
import { Menu, Popup, type MenuItem, type Point } from "../../components/menu";
import { Button, State } from "../../components/parts";
import { Usage } from "../../components/usage";
import { DomainBackups } from "../backups/domainbackups";
import { command } from "./actions";
import { Console } from "./console";
import { Display } from "./display";
import { actions, entryOf, possible, RunAction, type Action } from "./domainactions";
import { Overview } from "./overview";
import { hasDisplay, NoDisplay } from "./preview";
import "./domain.css";

const REFRESH_MS = 5000; // no event tells that the addresses or the load of a guest have changed

/** No state allows two of these. */
const MAIN_ACTIONS = ["start", "unpause", "shutdown"];

function Actions({ domain }: { domain: Domain }) {
  const [chosen, setChosen] = useState<Action>();
  const offered = actions.filter((action) => possible(action, domain));
  const main = offered.find((action) => MAIN_ACTIONS.includes(action.name));
  const others = offered.filter((action) => action !== main);
  const items: MenuItem[] = others.map((action) => ({ ...entryOf(action, domain), onSelect: () => setChosen(action) }));
  if (main?.name === "shutdown" && may("create", { domain: domain.name }))
    items.push({ label: "To delete it, shut it down first…", group: "hint", onSelect: () => setChosen(main) });
  return (
    <div class="actions" role="toolbar" aria-label={`Actions for ${domain.name}`}>
      {main && (
        <Button kind="primary" command={entryOf(main, domain).command} onClick={() => setChosen(main)}>
          {entryOf(main, domain).label}
        </Button>
      )}
      <Menu label="Actions" items={items} />
      {chosen && <RunAction action={chosen} domain={domain} onClose={() => setChosen(undefined)} />}
    </div>
  );
}

/** The context menu of a link to the domain, and then the action that the user has chosen in it. */
export function DomainMenu({ domain, at, onClose }: { domain: Domain; at: Point; onClose: () => void }) {
  const [chosen, setChosen] = useState<Action>();
  if (chosen) return <RunAction action={chosen} domain={domain} onClose={onClose} />;
  const items = [
    { label: "Open in new tab", onSelect: () => (window.open(pageOf(domain.name)), onClose()) },
    ...actions
      .filter((action) => possible(action, domain))
      .map((action) => ({ ...entryOf(action, domain), onSelect: () => setChosen(action) })),
  ];
  return (
    <section aria-label="Context menu">
      <Popup label={`Actions for ${domain.name}`} items={items} at={at} onCancel={onClose} />
    </section>
  );
}

const tabs: { path: string; title: string; right?: Right }[] = [
  { path: "", title: "Overview" },
  { path: "usage", title: "Usage" },
  { path: "console", title: "Serial console", right: "console" },
  { path: "display", title: "Display", right: "console" },
  { path: "backups", title: "Backups", right: "snapshot" },
];

function Tab({ tab, domain }: { tab: string; domain: DomainInFull }) {
  const { name } = domain;
  if (tab === "console") return <Console domain={name} />;
  if (tab === "usage") return <Usage path={pathOf("domains", name)} name={name} command={command("top", name)} />;
  if (tab === "backups") return <DomainBackups domain={domain} />;
  if (tab === "display") return hasDisplay(domain) ? <Display domain={name} /> : <NoDisplay domain={domain} />;
  return <Overview domain={domain} />;
}

export function DomainPage({ name, tab: wanted = "" }: { name: string; tab?: string }) {
  const domain = domainByName.value.get(name);
  const details = useResource<DomainInFull>(pathOf("domains", name), REFRESH_MS);
  // The list may not have a new domain yet.
  const listed = useResponse(() => (domain ? undefined : refresh().then(() => true)), [!domain]);
  if (!domain) return <Loaded reply={listed}>{() => <p class="empty">Domain {name} does not exist.</p>}</Loaded>;
  const offered = tabs.filter(({ right }) => !right || may(right, { domain: name }));
  const tab = offered.some(({ path }) => path === wanted) ? wanted : "";
  return (
    <>
      <header class="title">
        <h1>{name}</h1>
        <State state={domain.state} />
        {domain.host && <span class="muted">on {domain.host}</span>}
        <Actions domain={loaded(details) ? { ...domain, spec: details.spec } : domain} />
      </header>
      {domain.reason && <p class="muted">{domain.reason}</p>}
      <Conditions panel list={domain.conditions} />
      <nav class="tabs" aria-label={`Views of ${name}`}>
        {offered.map((part) => (
          <a href={pageOf(name, part.path)} aria-current={part.path === tab ? "page" : undefined}>
            {part.title}
          </a>
        ))}
      </nav>
      <Loaded reply={details}>{(full) => <Tab tab={tab} domain={full} />}</Loaded>
    </>
  );
}
