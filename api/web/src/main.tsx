// The frame around all pages, and the choice of the page.
import { render } from "preact";
import { useEffect } from "preact/hooks";
import "./console.css";
import { Confirmation } from "./components/confirm";
import { FirstUser } from "./pages/access/firstuser";
import { LoginPage } from "./pages/access/login";
import { MoveDialog, moving } from "./pages/domains/move";
import { Outage } from "./components/outage";
import { CommandLine, dropFailures, Notes } from "./components/parts";
import { hasRole } from "./api/rights";
import type { Project } from "./api/types";
import { targetProject } from "./api/api";
import { begin, connected, domainByName, enrolling, overview, seesCluster, session, useList } from "./api/store";
import { setTheme } from "./components/theme";
import { lazy } from "./components/lazy";
import { loaded } from "./api/reply";
import { opened, OpenedDialog } from "./components/offer";
import { Header } from "./frame/header";
import { pageAt } from "./frame/pages";
import { route, segments } from "./frame/route";
import { DomainContextMenu } from "./frame/contextmenu";
import { Sidebar } from "./frame/sidebar";
import { ErrorBoundary } from "./components/boundary";

function closeDialogs() {
  opened.value = undefined;
  moving.value = null;
}

addEventListener("hashchange", () => {
  closeDialogs();
  dropFailures();
  scrollTo(0, 0);
  document.querySelector<HTMLElement>("main")?.focus({ preventScroll: true });
});

const Console = lazy(() => import("./pages/domains/console"), "Console");
const Display = lazy(() => import("./pages/domains/display"), "Display");
const DomainPage = lazy(() => import("./pages/domains/domain"), "DomainPage");
const Enrollment = lazy(() => import("./pages/access/secondfactors"), "Enrollment");
const NoRole = lazy(() => import("./pages/access/account"), "NoRole");
const TargetProject = lazy(() => import("./pages/access/projects"), "TargetProject");

/** A window that only contains a domain's console or display. */
function BareWindow() {
  const [, name = "", what] = segments.value;
  useEffect(() => void (document.title = name), [name]);
  return <main class="window">{what === "display" ? <Display domain={name} /> : <Console domain={name} />}</main>;
}

function Page() {
  const [path = "", name = "", tab = ""] = segments.value;
  if (path === "domain" && name) return <DomainPage key={name} name={name} tab={tab} />;
  const found = pageAt(path);
  if (!found.withoutRole && !hasRole.value) return <NoRole />;
  if (found.offered?.() === false)
    return <p class="empty">Your roles do not allow you to use this page. Ask your administrator for another one.</p>;
  if (found.ofCluster && !seesCluster.value)
    return (
      <p class="empty">The page {found.title} needs a role on the whole cluster. Ask your administrator for one.</p>
    );
  return <found.page key={route.value} find={name} />;
}

/** Names the browser's tab. */
function Title() {
  const [path, name] = segments.value;
  const problems = overview.value?.problem_count;
  const page = (["domain", "hosts"].includes(path!) && name) || pageAt(path).title;
  useEffect(() => {
    document.title = `${problems ? `(${problems}) ` : ""}${page} · ${session.value?.cluster_name}`;
    return () => void (document.title = "Gantry");
  }, [page, problems]);
  return null;
}

function Frame() {
  const [path, name = ""] = segments.value;
  // New disks of a domain go to its project. Any other choice ends with its page.
  const project = (path === "domain" && domainByName.value.get(name)?.project) || "";
  useEffect(() => void (targetProject.value = project), [path, project]);
  const reply = useList<Project>("projects");
  const projects = loaded(reply) ? reply : [];
  useEffect(() => closeDialogs, []); // the next user must not find them
  return (
    <>
      <a
        class="skip"
        href="#main"
        onClick={(event) => (event.preventDefault(), document.querySelector("main")?.focus())}
      >
        Skip to content
      </a>
      <Title />
      <Header>
        <Sidebar hasProjects={projects.length > 0} />
      </Header>
      <div class="content">
        {!connected.value && <Outage />}
        <main id="main" tabIndex={-1} class={connected.value ? "" : "old"}>
          {["create", "storage"].includes(path!) && <TargetProject projects={projects} />}
          <ErrorBoundary>
            <Page />
          </ErrorBoundary>
        </main>
      </div>
      <OpenedDialog />
      <MoveDialog />
      <DomainContextMenu />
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
  return segments.value[0] === "window" ? <BareWindow /> : <Frame />;
}

setTheme();
begin();
render(
  <ErrorBoundary>
    <App />
  </ErrorBoundary>,
  document.body,
);
