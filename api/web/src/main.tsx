// The frame around all pages, and the choice of the page.
import { signal } from "@preact/signals";
import { render, type ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import "./console.css";
import { AccountPage, NoRole } from "./pages/access/account";
import { AuditPage } from "./pages/access/audit";
import { BackupsPage } from "./pages/backups/backupspage";
import { ClusterPage } from "./pages/cluster/cluster";
import { Confirmation } from "./components/confirm";
import { Console } from "./pages/domains/console";
import { CreatePage } from "./pages/domains/create";
import { DomainPage } from "./pages/domains/domain";
import { DomainsPage } from "./pages/domains/domains";
import { FirewallPage } from "./pages/network/firewall";
import { FirstUser } from "./pages/access/firstuser";
import { HostsPage } from "./pages/hosts/hosts";
import { LoginPage } from "./pages/access/login";
import { MaintenancePage } from "./pages/hosts/maintenance";
import { moving } from "./pages/domains/move";
import { NetworksPage } from "./pages/network/networks";
import { CertificatesPage } from "./pages/cluster/certificates";
import { NotificationsPage } from "./pages/cluster/notifications";
import { Outage } from "./components/outage";
import { CommandLine, dropFailures, Notes } from "./components/parts";
import { hasRole, may, mayInAPool, me } from "./api/rights";
import { ProjectsPage, TargetProject } from "./pages/access/projects";
import type { Project } from "./api/types";
import { RulesPage } from "./pages/cluster/rules";
import { Display } from "./pages/domains/display";
import { Enrollment, SecondFactors } from "./pages/access/secondfactors";
import { SettingsPage } from "./pages/cluster/settings";
import { StoragePage } from "./pages/storage/storage";
import { targetProject } from "./api/api";
import { begin, connected, domainByName, enrolling, logout, seesCluster, session, useList } from "./api/store";
import { TasksPage } from "./pages/cluster/tasks";
import { flipTheme, setTheme } from "./components/theme";
import { TimelinePage } from "./pages/cluster/timeline";
import { UsersPage } from "./pages/access/users";
import { WhatIfPage } from "./pages/cluster/whatif";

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
  { path: "settings", title: "Settings", page: SettingsPage, ofCluster: true },
  { path: "certificates", title: "Certificates", page: CertificatesPage, ofCluster: true },
  { path: "users", title: "Users", page: UsersPage, offered: () => may("access") },
  { path: "projects", title: "Projects", page: ProjectsPage },
  { path: "tasks", title: "Tasks", page: TasksPage },
  { path: "timeline", title: "Timeline", page: TimelinePage },
  { path: "audit", title: "Audit", page: AuditPage, offered: () => may("audit") },
  { path: "create", page: CreatePage, offered: () => mayInAPool("create") },
  { path: "account", page: AccountPage },
  { path: "security", page: SecondFactors },
];

const segments = () => route.value.replace(/^#\/?/, "").split("/").map(decodeURIComponent);

/** A window that only contains a domain's console or display. */
function BareWindow() {
  const [, name = "", what] = segments();
  useEffect(() => void (document.title = name), [name]);
  return <main class="window">{what === "display" ? <Display domain={name} /> : <Console domain={name} />}</main>;
}

function Page() {
  const [path = "", name = "", tab = ""] = segments();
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
  const [path, name = ""] = segments();
  // New disks of a domain go to its project. Any other choice ends with its page.
  const project = (path === "domain" && domainByName.value.get(name)?.project) || "";
  useEffect(() => void (targetProject.value = project), [path, project]);
  const projects = useList<Project>("projects");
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
            .filter((page) => page.path !== "projects" || projects.length > 0)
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
        {["create", "storage"].includes(path!) && <TargetProject projects={projects} />}
        <Page />
      </main>
      <Confirmation />
      <Notes />
      <CommandLine />
    </>
  );
}

function App() {
  if (enrolling.value) return <Enrollment />;
  if (session.value === undefined) return null;
  if (session.value === null)
    return (
      <>
        <FirstUser />
        <LoginPage />
      </>
    );
  return segments()[0] === "window" ? <BareWindow /> : <Frame />;
}

setTheme();
begin();
render(<App />, document.body);
