// The frame around all pages, and the choice of the page.
import { signal } from "@preact/signals";
import { render } from "preact";
import { useEffect } from "preact/hooks";
import "./console.css";
import { Confirmation } from "./components/confirm";
import { FirstUser } from "./pages/access/firstuser";
import { LoginPage } from "./pages/access/login";
import { MoveDialog, moving } from "./pages/domains/move";
import { Outage } from "./components/outage";
import { CommandLine, dropFailures, Notes } from "./components/parts";
import { hasRole, me } from "./api/rights";
import type { Project } from "./api/types";
import { targetProject } from "./api/api";
import { begin, connected, domainByName, enrolling, logout, seesCluster, session, useList } from "./api/store";
import { flipTheme, setTheme } from "./components/theme";
import { lazy } from "./components/lazy";
import { loaded } from "./api/reply";
import { groups, mayOpen, pages } from "./frame/pages";

const route = signal(location.hash);

addEventListener("hashchange", () => {
  route.value = location.hash;
  moving.value = null;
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
  if (!found.withoutRole && !hasRole.value) return <NoRole />;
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
  const reply = useList<Project>("projects");
  const projects = loaded(reply) ? reply : [];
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
          {groups
            .flatMap((group) => group.pages)
            .filter(mayOpen)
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
      <MoveDialog />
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
