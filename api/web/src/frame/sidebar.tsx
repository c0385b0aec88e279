// The side bar: the pages in their groups, and the hosts with their domains.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { pageOf, pathOf } from "../api/api";
import { domainByName, domains, hosts, places, seesCluster } from "../api/store";
import type { Domain } from "../api/types";
import { count } from "../components/format";
import { State } from "../components/parts";
import { foremost, isNotUp, listOf } from "./inventory";
import { groups, mayOpen } from "./pages";
import { segments } from "./route";

const HOSTS = 8;
const DOMAINS = 12;

/** Returns the name in the address of a domain's or a host's page. */
const nameAt = (path: "domain" | "hosts") => (segments.value[0] === path && segments.value[1]) || "";

function Link({ href, current, children }: { href: string; current?: boolean; children: ComponentChildren }) {
  return (
    <a href={href} aria-current={current ? "page" : undefined}>
      {children}
    </a>
  );
}

function More({ n, href }: { n: number; href: string }) {
  return n > 0 ? (
    <li class="more">
      <a href={href}>and {n} more</a>
    </li>
  ) : null;
}

function Leaves({ list, search }: { list: Domain[]; search: string }) {
  const current = nameAt("domain");
  return (
    <ul class="tree">
      {foremost(list, DOMAINS, ({ name }) => name === current, isNotUp).map(({ name, state }) => (
        <li key={name}>
          <Link href={pageOf(name)} current={name === current}>
            <State state={state} quiet />
            <span class="name">{name}</span>
          </Link>
        </li>
      ))}
      <More n={list.length - DOMAINS} href={listOf(search)} />
    </ul>
  );
}

/** visited: the page is about this host or one of its domains. That opens the branch, unless the user has chosen. */
function Branch({ name, state, visited }: { name: string; state: string; visited: boolean }) {
  const [open = visited, setOpen] = useState<boolean>();
  const list = places.value.onHost.get(name) ?? [];
  return (
    <li data-branch={name}>
      <div class="branch">
        <Link href={`#/${pathOf("hosts", name)}`} current={name === nameAt("hosts")}>
          <State state={state} quiet />
          <span class="name">{name}</span>
        </Link>
        {list.length > 0 && (
          <button
            class="plain"
            aria-label={`Domains on ${name}: ${list.length}`}
            aria-expanded={open}
            onClick={() => setOpen(!open)}
          >
            {list.length}
          </button>
        )}
      </div>
      {open && <Leaves list={list} search={`host:${name}`} />}
    </li>
  );
}

function Hosts() {
  const stopped = places.value.stopped.filter(({ state }) => state === "stopped").length;
  const visited = nameAt("hosts") || domainByName.value.get(nameAt("domain"))?.host;
  return (
    <ul class="tree">
      {foremost(hosts.value, HOSTS, ({ name }) => name === visited, isNotUp).map(({ name, state }) => (
        <Branch key={name} name={name} state={state} visited={name === visited} />
      ))}
      <More n={hosts.value.length - HOSTS} href="#/hosts" />
      {stopped > 0 && (
        <li class="more">
          <a href={listOf("state:stopped")}>{count(stopped, "stopped domain")}</a>
        </li>
      )}
    </ul>
  );
}

/** Returns the path of the page to mark; none if the tree has the mark. */
function currentPath() {
  const [path] = segments.value;
  if (path === "domain") return seesCluster.value && !domainByName.value.get(nameAt(path))?.host && "domains";
  return path === "create" ? "domains" : !nameAt("hosts") && path;
}

export function Sidebar({ hasProjects }: { hasProjects: boolean }) {
  const current = currentPath();
  return (
    <nav class="pages" aria-label="Pages">
      {groups.map(({ title, pages }) => {
        const shown = pages.filter((page) => mayOpen(page) && (page.path !== "projects" || hasProjects));
        return (
          shown.length > 0 && (
            <div key={title}>
              {title && <p aria-hidden="true">{title}</p>}
              <ul aria-label={title || undefined}>
                {shown.map(({ path, title }) => (
                  <li key={path} data-page={path}>
                    <Link href={`#/${path}`} current={path === current}>
                      {title}
                    </Link>
                    {path === "hosts" && <Hosts />}
                    {path === "domains" && !seesCluster.value && <Leaves list={domains.value} search="" />}
                  </li>
                ))}
              </ul>
            </div>
          )
        );
      })}
    </nav>
  );
}
