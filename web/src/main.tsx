// The frame around all pages, and the choice of the page.
import { signal } from "@preact/signals";
import { render, type ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import "./console.css";
import { AccountPage, NoRole } from "./account";
import { AuditPage } from "./audit";
import { BackupsPage } from "./backupspage";
import { ClusterPage } from "./cluster";
import { Console } from "./console";
import { CreatePage } from "./create";
import { DomainPage } from "./domain";
import { DomainsPage } from "./domains";
import { FirewallPage } from "./firewall";
import { FirstUser } from "./firstuser";
import { HostsPage } from "./hosts";
import { LoginPage } from "./login";
import { MaintenancePage } from "./maintenance";
import { moving } from "./move";
import { NetworksPage } from "./networks";
import { NotificationsPage } from "./notifications";
import { Outage } from "./outage";
import { CommandLine, dropFailures, Notes } from "./parts";
import { hasRole, may, mayInAPool, me } from "./rights";
import { RulesPage } from "./rules";
import { Screen } from "./screen";
import { SecondFactors } from "./secondfactors";
import { StoragePage } from "./storage";
import { begin, connected, logout, seesCluster, session } from "./store";
import { TasksPage } from "./tasks";
import { flipTheme, setTheme } from "./theme";
import { TimelinePage } from "./timeline";
import { UsersPage } from "./users";
import { WhatIfPage } from "./whatif";

const route = signal(location.hash);

addEventListener("hashchange", () => {
  route.value = location.hash;
  moving.value = null;
  dropFailures();
  scrollTo(0, 0);
  document.querySelector<HTMLElement>("main")?.focus({ preventScroll: true });
});

interface PageProps {
  find?: string;
}

const pages: {
  path: string;
  title?: string;
  page: (props: PageProps) => ComponentChildren;
  /** It shows nothing to users whose roles are only on some domains or pools. */
  ofCluster?: boolean;
  /** Whether the user has the rights that all of the page needs. */
  offered?: () => boolean;
}[] = [
  { path: "", title: "Cluster", page: ClusterPage },
  { path: "domains", title: "Domains", page: DomainsPage },
  { path: "hosts", title: "Hosts", page: HostsPage, ofCluster: true },
  { path: "storage", title: "Storage", page: StoragePage },
  { path: "networks", title: "Networks", page: NetworksPage, ofCluster: true },
  { path: "firewall", title: "Firewall", page: FirewallPage, ofCluster: true },
  { path: "rules", title: "Rules", page: RulesPage, ofCluster: true },
  { path: "backups", title: "Backups", page: BackupsPage },
  { path: "notifications", title: "Notifications", page: NotificationsPage, ofCluster: true },
  { path: "maintenance", title: "Maintenance", page: MaintenancePage, ofCluster: true },
  { path: "whatif", title: "What if", page: WhatIfPage, ofCluster: true },
  { path: "users", title: "Users", page: UsersPage, offered: () => may("access") },
  { path: "tasks", title: "Tasks", page: TasksPage },
  { path: "timeline", title: "Timeline", page: TimelinePage },
  { path: "audit", title: "Audit", page: AuditPage, offered: () => may("audit") },
  { path: "create", page: CreatePage, offered: () => mayInAPool("create") },
  { path: "account", page: AccountPage },
  { path: "security", page: SecondFactors },
];

const words = () => route.value.replace(/^#\/?/, "").split("/").map(decodeURIComponent);

/** A window that only contains a domain's console or screen. */
function BareWindow() {
  const [, name = "", what] = words();
  useEffect(() => void (document.title = name), [name]);
  return <main class="window">{what === "screen" ? <Screen domain={name} /> : <Console domain={name} />}</main>;
}

function Page() {
  const [path = "", name = "", tab = ""] = words();
  if (path === "domain" && name) return <DomainPage key={name} name={name} tab={tab} />;
  const found = pages.find((page) => page.path === path) ?? pages[0]!;
  if (found.title && !hasRole.value) return <NoRole />;
  if (found.offered?.() === false)
    return <p class="empty">Your roles do not allow you to use this page. Ask your administrator for another one.</p>;
  if (found.ofCluster && !seesCluster.value)
    return (
      <p class="empty">The page {found.title} needs a role on the whole cluster. Ask your administrator for one.</p>
    );
  return <found.page key={route.value} find={name} />;
}

function Frame() {
  const [path] = words();
  const current = path === "domain" || path === "create" ? "domains" : path;
  return (
    <>
      <a
        class="skip"
        href="#main"
        onClick={(event) => (event.preventDefault(), document.querySelector("main")?.focus())}
      >
        Skip to content
      </a>
      <header class="top">
        <a class="brand" href="#/">
          <img src="icon.svg" alt="" width="20" height="20" />
          <span>{session.value!.cluster_name}</span>
        </a>
        <nav aria-label="Pages">
          {pages
            .filter((page) => page.title && (seesCluster.value || !page.ofCluster))
            .filter((page) => hasRole.value && page.offered?.() !== false)
            .map((page) => (
              <a href={`#/${page.path}`} aria-current={page.path === current ? "page" : undefined}>
                {page.title}
              </a>
            ))}
        </nav>
        <button class="plain" onClick={flipTheme} aria-label="Switch between light and dark">
          ◐
        </button>
        <a class="user" href="#/account" title="Your account">
          {me.value!.user.name}
        </a>
        <button class="plain" onClick={logout}>
          Log out
        </button>
      </header>
      {!connected.value && <Outage />}
      <main tabIndex={-1} class={connected.value ? "" : "old"}>
        <Page />
      </main>
      <Notes />
      <CommandLine />
    </>
  );
}

function App() {
  if (session.value === undefined) return null;
  if (session.value === null)
    return (
      <>
        <FirstUser />
        <LoginPage />
      </>
    );
  return words()[0] === "window" ? <BareWindow /> : <Frame />;
}

setTheme();
begin();
render(<App />, document.body);
