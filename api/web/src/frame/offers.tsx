// The actions that the search, the checklist and the problems share. Each leads to a dialog that a page has, too.
import { pathOf } from "../api/api";
import { may } from "../api/rights";
import { reload, useList } from "../api/store";
import type { Domain, Repository } from "../api/types";
import { lazy } from "../components/lazy";
import { loaded, Loading } from "../components/loading";
import { dialogOffer, formOffer, linkOffer, type Offer } from "../components/offer";
import { Dialog } from "../components/parts";
import { actions, entryOf, possible, RunAction, type Action } from "../pages/domains/domainactions";
import { JoinDialog } from "../pages/hosts/addhost";
import { addLink } from "../pages/hosts/links";
import { runSelftest } from "../pages/hosts/selftest";
import { addPool } from "../pages/storage/addpool";
import { mayOpen, pageAt } from "./pages";

const AddRepository = lazy(() => import("../pages/backups/repositories"), "AddDialog");
const PlanDialog = lazy(() => import("../pages/backups/backupspage"), "PlanDialog");

/** find: the second segment of the address. */
export function pageOffer(path: string, find = ""): Offer {
  const page = pageAt(path);
  return linkOffer(`Open ${find || page.title}`, `#/${find ? pathOf(path, find) : path}`, mayOpen(page));
}

/** By the names of the actions. */
export function domainActions(domain: Domain): Record<string, Offer> {
  return Object.fromEntries(actions.map((action) => [action.name, domainOffer(action, domain)]));
}

export const domainOffer = (action: Action, domain: Domain): Offer => ({
  ...dialogOffer("", possible(action, domain), (close) => (
    <RunAction action={action} domain={domain} onClose={close} />
  )),
  ...entryOf(action, domain),
});

/** A plan needs a repository first. */
function BackupSetup({ onClose }: { onClose: () => void }) {
  const repositories = useList<Repository>("repositories");
  if (!loaded(repositories))
    return (
      <Dialog title="Set up backups" onClose={onClose}>
        <Loading reply={repositories} />
      </Dialog>
    );
  if (repositories.length > 0) return <PlanDialog repositories={repositories} onClose={onClose} />;
  return <AddRepository onClose={onClose} onAdded={() => reload("repositories")} />;
}

/** The keys are those of the checklist's steps. */
export const clusterActions = () => ({
  hosts: dialogOffer("Add a host", may("access"), (close) => <JoinDialog onClose={close} />),
  link: formOffer(addLink()),
  pool: formOffer({ ...addPool, offered: may("cluster") }, "Add a pool"),
  backup: dialogOffer("Set up backups", may("cluster"), (close) => <BackupSetup onClose={close} />),
  selftest: formOffer(runSelftest()),
});
